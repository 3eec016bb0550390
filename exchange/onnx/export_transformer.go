package onnx

import (
	"cmp"

	"github.com/dlnode/dlnode/nn"
)

func (e *exporter) transformerEncoder(l *nn.TransformerEncoder, at site) (*value, error) {
	b := block{e, &l.TransformerBlock, at.tensors}
	v, err := b.attended("self_attention", "self_attention_layer", false, at.in[0], nil)
	if err != nil {
		return nil, err
	}
	return b.feedForward(v)
}

func (e *exporter) transformerDecoder(l *nn.TransformerDecoder, at site) (*value, error) {
	b := block{e, &l.TransformerBlock, at.tensors}
	v, err := b.attended("self_attention", "self_attention", true, at.in[0], nil)
	if err == nil && len(at.in) == 2 {
		v, err = b.attended("cross_attention", "cross_attention", false, v, at.in[1])
	}
	if err != nil {
		return nil, err
	}
	return b.feedForward(v)
}

// block converts the sublayers of a transformer block. Their tensor names start with its name.
type block struct {
	*exporter
	*nn.TransformerBlock
	name string
}

// part converts a residual branch, with normalization before or after it.
func (b block) part(name string, in *value, layers func(x *value) (*value, error)) (*value, error) {
	x := in
	var err error
	if b.NormalizeFirst {
		if x, err = b.normalize(name, x); err != nil {
			return nil, err
		}
	}
	if x, err = layers(x); err != nil {
		return nil, err
	}
	if b.LayerScale {
		if x, err = b.layerScale(nil, site{tensors: b.name + "/" + name + "_layer_scale", in: []*value{x}}); err != nil {
			return nil, err
		}
	}
	sum := b.join("Sum", []*value{x, in}, in.shape)
	sum.mask = in.mask
	if b.NormalizeFirst {
		return sum, nil
	}
	return b.normalize(name, sum)
}

func (b block) normalize(part string, x *value) (*value, error) {
	at := site{tensors: b.name + "/" + part + "_layer_norm", in: []*value{x}, output: x.shape}
	if b.Normalization == "rms_normalization" {
		return b.rmsNormalization(&nn.RMSNormalization{Epsilon: b.LayerNormEpsilon}, at)
	}
	return b.layerNormalization(&nn.LayerNormalization{Epsilon: b.LayerNormEpsilon}, at)
}

// attended converts cross-attention to other, or self-attention if other is nil.
func (b block) attended(part, layer string, causal bool, in, other *value) (*value, error) {
	return b.part(part, in, func(x *value) (*value, error) {
		a := nn.NewMultiHeadAttention(b.NumHeads, cmp.Or(b.KeyDim, in.shape[1]/b.NumHeads))
		a.NumKeyValueHeads, a.UseCausalMask = b.NumKeyValueHeads, causal
		if other != nil {
			return b.attend(a, b.name+"/"+layer, x, other, other), nil
		}
		a.Rotary, a.RotaryScaling = b.Rotary, b.RotaryScaling
		return b.attend(a, b.name+"/"+layer, x, x, x), nil
	})
}

func (b block) feedForward(in *value) (*value, error) {
	return b.part("feedforward", in, func(x *value) (*value, error) {
		dense := func(x *value, name string, units int, activation string) (*value, error) {
			at := site{tensors: b.name + "/" + name, in: []*value{x}, output: []int{x.shape[0], units}}
			return b.dense(nn.NewDense(units, activation), at)
		}
		const intermediate = "feedforward_intermediate_dense"
		activated := intermediate
		if b.Gated {
			activated = "feedforward_gate_dense"
		}
		y, err := dense(x, activated, b.IntermediateDim, b.Activation)
		if err != nil {
			return nil, err
		}
		if b.Gated {
			linear, err := dense(x, intermediate, b.IntermediateDim, "linear")
			if err != nil {
				return nil, err
			}
			y = b.join("Mul", []*value{y, linear}, y.shape)
		}
		return dense(y, "feedforward_output_dense", in.shape[1], "linear")
	})
}
