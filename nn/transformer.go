package nn

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/format/field"
)

// TransformerEncoder is a transformer encoder block (Vaswani et al. 2017): a self-attention sublayer followed by a
// two-layer feed-forward network. Each sublayer uses dropout, a residual connection and normalization.
//
// Its fields, defaults and tensor names follow Keras Hub. A block named NAME has tensors such as:
//
//	NAME/self_attention_layer/query/kernel
//	NAME/self_attention_layer_norm/gamma
//	NAME/feedforward_intermediate_dense/kernel
//	NAME/feedforward_output_dense/kernel
//	NAME/feedforward_layer_norm/gamma
type TransformerEncoder struct {
	TransformerBlock `yaml:",inline"`
}

// TransformerDecoder is a transformer decoder block. It is like [TransformerEncoder], but its self-attention is causal.
// It also applies cross-attention to a second input, such as the output of an encoder. The two attention sublayers are
// named "self_attention" and "cross_attention".
type TransformerDecoder struct {
	TransformerBlock `yaml:",inline"`
}

// TransformerBlock holds the fields of [TransformerEncoder] and [TransformerDecoder].
type TransformerBlock struct {
	IntermediateDim   int     `yaml:"intermediate_dim" json:"intermediate_dim"`       // hidden size of the feed-forward network; its output has the size of the block's input
	NumHeads          int     `yaml:"num_heads" json:"num_heads"`                     // number of attention heads, among which the input features are divided
	Dropout           float64 `yaml:"dropout" json:"dropout"`                         // dropout rate of the attention weights and of each sublayer's output, in [0, 1)
	Activation        string  `yaml:"activation" json:"activation"`                   // activation function of the feed-forward network, one of [Activations]
	LayerNormEpsilon  float64 `yaml:"layer_norm_epsilon" json:"layer_norm_epsilon"`   // small constant added to the variance to avoid division by zero
	NormalizeFirst    bool    `yaml:"normalize_first" json:"normalize_first"`         // whether to normalize the input of each sublayer (pre-norm, as in GPT-2) instead of the residual sum (post-norm, as in BERT)
	Normalization     string  `yaml:"normalization" json:"normalization"`             // type of normalization: layer_normalization or rms_normalization
	UseBias           bool    `yaml:"use_bias" json:"use_bias"`                       // whether the attention, dense and normalization layers use bias vectors
	NumKeyValueHeads  int     `yaml:"num_key_value_heads" json:"num_key_value_heads"` // number of key-value heads, as in [MultiHeadAttention]
	Rotary            float64 `yaml:"rotary" json:"rotary"`                           // maximum wavelength of rotary position embeddings, as in [MultiHeadAttention]
	KernelInitializer string  `yaml:"kernel_initializer" json:"kernel_initializer"`   // initializer of the kernels, one of [Initializers]
	BiasInitializer   string  `yaml:"bias_initializer" json:"bias_initializer"`       // initializer of the biases, one of [Initializers]

	Gated         bool          `yaml:"gated,later,omitempty" json:"gated,omitempty"`                  // whether the feed-forward network is a gated linear unit, as in Llama: the activation applies to a third layer, feedforward_gate_dense, whose output multiplies that of the intermediate layer
	KeyDim        int           `yaml:"key_dim,later,omitempty" json:"key_dim,omitempty"`              // size of each attention head; 0 means the number of input features divided by num_heads
	LayerScale    bool          `yaml:"layer_scale,later,omitempty" json:"layer_scale,omitempty"`      // whether a [LayerScale] layer follows each sublayer, as in DINOv2
	QKVBias       bool          `yaml:"qkv_bias,later,omitempty" json:"qkv_bias,omitempty"`            // as in [MultiHeadAttention]
	RotaryScaling RotaryScaling `yaml:"rotary_scaling,later,omitempty" json:"rotary_scaling,omitzero"` // scaling of the rotary position embeddings, see [RotaryScaling]
	Common        `yaml:",inline"`
}

// NewTransformerEncoder returns an encoder with Keras Hub's defaults.
func NewTransformerEncoder(intermediateDim, heads int) *TransformerEncoder {
	return &TransformerEncoder{newTransformerBlock(intermediateDim, heads)}
}

// NewTransformerDecoder returns a decoder with Keras Hub's defaults.
func NewTransformerDecoder(intermediateDim, heads int) *TransformerDecoder {
	return &TransformerDecoder{newTransformerBlock(intermediateDim, heads)}
}

func newTransformerBlock(intermediateDim, heads int) TransformerBlock {
	return TransformerBlock{
		IntermediateDim: intermediateDim, NumHeads: heads, Activation: "relu", LayerNormEpsilon: 1e-5, Normalization: "layer_normalization", UseBias: true,
		KernelInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*TransformerEncoder) Kind() string { return "transformer_encoder" }
func (*TransformerDecoder) Kind() string { return "transformer_decoder" }

// Validate implements [LayerSpec].
func (t *TransformerEncoder) Validate() error { return t.validate() }

// Validate implements [LayerSpec].
func (t *TransformerDecoder) Validate() error {
	return errors.Join(t.validate(), field.Check(len(t.Inputs.List()) <= 2, "inputs", t.Inputs, "at most two names: the decoder sequence and the encoder sequence"))
}

func (t *TransformerBlock) validate() error {
	return errors.Join(
		checkUnits("intermediate_dim", t.IntermediateDim),
		t.attention(cmp.Or(t.KeyDim, 2)).Validate(), // the default head size depends on the input
		checkActivation("activation", t.Activation),
		field.Check(float32(t.LayerNormEpsilon) > 0 && t.LayerNormEpsilon <= 1, "layer_norm_epsilon", t.LayerNormEpsilon, "above 0 and at most 1"),
		field.OneOf("normalization", t.Normalization, "layer_normalization", "rms_normalization"),
		checkName(t.Name),
	)
}

func (t *TransformerEncoder) add(b *builder) error { return b.compose(t) }
func (t *TransformerDecoder) add(b *builder) error { return b.compose(t) }

// lists omits the layers that only connect others.
func (*TransformerBlock) lists(l LayerSpec) bool {
	switch l.(type) {
	case *Add, *Multiply, *Activation:
		return false
	}
	return true
}

func (t *TransformerEncoder) expand(inputs [][]int) ([]LayerSpec, error) {
	a, err := t.selfAttention(inputs[0])
	if err != nil {
		return nil, err
	}
	var e expansion
	x := t.sublayer(&e, "self_attention", wholeSample, func(string) { e.add("self_attention_layer", a) })
	t.feedForward(&e, x, inputs[0][1])
	return e, nil
}

func (t *TransformerDecoder) expand(inputs [][]int) ([]LayerSpec, error) {
	a, err := t.selfAttention(inputs[0])
	if err != nil {
		return nil, err
	}
	a.UseCausalMask = true
	var e expansion
	x := t.sublayer(&e, "self_attention", wholeSample, func(string) { e.add("self_attention", a) })
	if len(inputs) == 2 {
		cross := t.attention(a.KeyDim)
		cross.Rotary, cross.RotaryScaling = 0, RotaryScaling{} // the positions of the two sequences are unrelated
		x = t.sublayer(&e, "cross_attention", x, func(h string) { e.add("cross_attention", cross, h, blockInput(1)) })
	}
	t.feedForward(&e, x, inputs[0][1])
	return e, nil
}

// selfAttention returns the attention layer for an input shape.
func (t *TransformerBlock) selfAttention(input []int) (*MultiHeadAttention, error) {
	if len(input) != 2 {
		return nil, notASequence(input)
	}
	a := t.attention(cmp.Or(t.KeyDim, input[1]/t.NumHeads))
	if a.KeyDim == 0 {
		return nil, fmt.Errorf("the input has %d features, but needs at least num_heads (%d)", input[1], t.NumHeads)
	}
	if err := a.Validate(); err != nil {
		return nil, fmt.Errorf("%d input features give a head size of %d: %w", input[1], a.KeyDim, err)
	}
	return a, nil
}

func (t *TransformerBlock) attention(keyDim int) *MultiHeadAttention {
	a := NewMultiHeadAttention(t.NumHeads, keyDim)
	a.NumKeyValueHeads, a.Rotary, a.Dropout, a.UseBias = t.NumKeyValueHeads, t.Rotary, t.Dropout, t.UseBias
	a.KernelInitializer, a.BiasInitializer = t.KernelInitializer, t.BiasInitializer
	a.QKVBias, a.RotaryScaling = t.QKVBias, t.RotaryScaling
	return a
}

// feedForward appends the feed-forward sublayer for the layer x with the given number of features. A gate is as in Shazeer 2020.
func (t *TransformerBlock) feedForward(e *expansion, x string, features int) {
	const intermediate = "feedforward_intermediate_dense"
	t.sublayer(e, "feedforward", x, func(h string) {
		if !t.Gated {
			e.add(intermediate, t.dense(t.IntermediateDim, t.Activation))
		} else {
			if h == x { // the gradients of gate and intermediate layer are summed before that of the residual connection is added
				h = e.add("feedforward_input", NewActivation("linear"))
			}
			gate := e.add("feedforward_gate_dense", t.dense(t.IntermediateDim, t.Activation))
			up := e.add(intermediate, t.dense(t.IntermediateDim, "linear"), h)
			e.add("feedforward_multiply", &Multiply{}, gate, up)
		}
		e.add("feedforward_output_dense", t.dense(features, "linear"))
	})
}

// sublayer appends a residual connection around the layers that body appends, with dropout, and with a normalization before or after it.
// x names the last layer so far, and body gets the name of its own input. sublayer returns the name of its last layer.
func (t *TransformerBlock) sublayer(e *expansion, name, x string, body func(h string)) string {
	if t.NormalizeFirst {
		body(e.add(name+"_layer_norm", t.norm()))
	} else {
		body(x)
	}
	if t.LayerScale {
		e.add(name+"_layer_scale", NewLayerScale())
	}
	if t.Dropout > 0 {
		e.add(name+"_dropout", NewDropout(t.Dropout))
	}
	sum := e.add(name+"_add", &Add{}, e.last(), x)
	if t.NormalizeFirst {
		return sum
	}
	return e.add(name+"_layer_norm", t.norm())
}

func (t *TransformerBlock) dense(units int, activation string) *Dense {
	d := NewDense(units, activation)
	d.UseBias, d.KernelInitializer, d.BiasInitializer = t.UseBias, t.KernelInitializer, t.BiasInitializer
	return d
}

func (t *TransformerBlock) norm() LayerSpec {
	if t.Normalization == "rms_normalization" {
		n := NewRMSNormalization()
		n.Epsilon = t.LayerNormEpsilon
		return n
	}
	n := NewLayerNormalization()
	n.Epsilon, n.Center = t.LayerNormEpsilon, t.UseBias
	return n
}
