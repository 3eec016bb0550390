package nn

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/format/field"
)

// TransformerEncoder is a transformer encoder block (Vaswani et al. 2017). The block consists of a self-attention sublayer followed
// by a two-layer feed-forward network. Each sublayer uses dropout, a residual connection and normalization. The block takes a
// sequence as input and returns a sequence.
//
// The field names, defaults and tensor names of the encoder block follow Keras Hub. For example, a block named NAME has the
// following tensors:
//
//	NAME/self_attention_layer/query/kernel
//	NAME/self_attention_layer_norm/gamma
//	NAME/feedforward_intermediate_dense/kernel
//	NAME/feedforward_output_dense/kernel
//	NAME/feedforward_layer_norm/gamma
type TransformerEncoder struct {
	TransformerBlock `yaml:",inline"`
}

// TransformerDecoder is a transformer decoder block. It has the same structure as [TransformerEncoder], but its self-attention is
// causal. If the block receives the output of an encoder as a second input, it also applies cross-attention to that input. In a
// block named NAME, the two attention sublayers are named NAME/self_attention and NAME/cross_attention.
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

func (t *TransformerEncoder) add(b *builder) error {
	if err := t.attend(b, "self_attention_layer", false); err != nil {
		return err
	}
	return t.feedForward(b)
}

func (t *TransformerDecoder) add(b *builder) error {
	sources := b.sources
	if len(sources) == 2 {
		b.begin(nil, sources[0])
	}
	if err := t.attend(b, "self_attention", true); err != nil {
		return err
	}
	if len(sources) == 2 {
		a := t.attention(t.keyDim(b))
		a.Rotary, a.RotaryScaling = 0, RotaryScaling{} // the positions of the two sequences are unrelated
		if err := t.part(b, "cross_attention", func() error { return b.inside("cross_attention", &crossLayer{a, sources[1]}) }); err != nil {
			return err
		}
	}
	return t.feedForward(b)
}

// crossLayer is attention to the output of a stage.
type crossLayer struct {
	*MultiHeadAttention
	to int
}

func (c *crossLayer) add(b *builder) error { return b.attend(c.MultiHeadAttention, b.seal(), c.to) }

// attend appends the self-attention sublayer.
func (t *TransformerBlock) attend(b *builder, name string, causal bool) error {
	if len(b.shape) != 2 {
		return b.wantSequence()
	}
	if t.keyDim(b) == 0 {
		return fmt.Errorf("the input has %d features, but needs at least num_heads (%d)", b.shape[1], t.NumHeads)
	}
	a := t.attention(t.keyDim(b))
	a.UseCausalMask = causal
	if err := a.Validate(); err != nil {
		return fmt.Errorf("%d input features give a head size of %d: %w", b.shape[1], a.KeyDim, err)
	}
	return t.part(b, "self_attention", func() error { return b.inside(name, a) })
}

func (t *TransformerBlock) keyDim(b *builder) int { return cmp.Or(t.KeyDim, b.shape[1]/t.NumHeads) }

func (t *TransformerBlock) attention(keyDim int) *MultiHeadAttention {
	a := NewMultiHeadAttention(t.NumHeads, keyDim)
	a.NumKeyValueHeads, a.Rotary, a.Dropout, a.UseBias = t.NumKeyValueHeads, t.Rotary, t.Dropout, t.UseBias
	a.KernelInitializer, a.BiasInitializer = t.KernelInitializer, t.BiasInitializer
	a.QKVBias, a.RotaryScaling = t.QKVBias, t.RotaryScaling
	return a
}

// feedForward appends the feed-forward sublayer.
func (t *TransformerBlock) feedForward(b *builder) error {
	values := b.shape[1]
	return t.part(b, "feedforward", func() error {
		if err := t.intermediate(b); err != nil {
			return err
		}
		return t.dense(b, "feedforward_output_dense", values, "linear")
	})
}

// intermediate appends the hidden layer of the feed-forward network, with its gate if it has one (Shazeer 2020).
func (t *TransformerBlock) intermediate(b *builder) error {
	const name = "feedforward_intermediate_dense"
	if !t.Gated {
		return t.dense(b, name, t.IntermediateDim, t.Activation)
	}
	from := b.seal()
	b.begin(nil, from)
	if err := t.dense(b, "feedforward_gate_dense", t.IntermediateDim, t.Activation); err != nil {
		return err
	}
	gate := b.seal()
	b.begin(nil, from)
	if err := t.dense(b, name, t.IntermediateDim, "linear"); err != nil {
		return err
	}
	return b.combine(multiplying, []int{gate, b.seal()})
}

func (t *TransformerBlock) dense(b *builder, name string, units int, activation string) error {
	d := NewDense(units, activation)
	d.UseBias, d.KernelInitializer, d.BiasInitializer = t.UseBias, t.KernelInitializer, t.BiasInitializer
	return b.inside(name, d)
}

// part appends a sublayer: its layers, dropout, a residual connection, and a normalization before or after them.
func (t *TransformerBlock) part(b *builder, name string, layers func() error) error {
	normalize := func() error { return b.inside(name+"_layer_norm", t.norm()) }
	from := b.seal()
	b.begin(nil, from)
	if t.NormalizeFirst {
		if err := normalize(); err != nil {
			return err
		}
	}
	if err := layers(); err != nil {
		return err
	}
	if t.LayerScale {
		if err := b.inside(name+"_layer_scale", NewLayerScale()); err != nil {
			return err
		}
	}
	if t.Dropout > 0 {
		if err := b.inside(name+"_dropout", NewDropout(t.Dropout)); err != nil {
			return err
		}
	}
	if err := b.combine(adding, []int{b.seal(), from}); err != nil || t.NormalizeFirst {
		return err
	}
	return normalize()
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

// inside appends a layer nested in the current one. Its name and its tensor names are prefixed with the current layer's.
func (b *builder) inside(name string, l LayerSpec) error {
	b.depth++
	defer func() { b.depth-- }()
	full := b.name + "/" + name
	if err := b.layer(0, namedLayer{spec: l, name: full, frozen: b.frozen}); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	delete(b.layerOf, full) // no other layer can take or share it
	return nil
}
