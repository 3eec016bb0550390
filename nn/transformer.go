package nn

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/format/field"
)

// TransformerEncoder is a block of a transformer (Vaswani et al. 2017): self-attention, then two dense layers, each with dropout,
// a residual connection and a normalization. It takes and returns sequences. Names, defaults and tensors are those of Keras
// Hub: NAME/self_attention_layer/query/kernel and so on, NAME/self_attention_layer_norm/gamma,
// NAME/feedforward_intermediate_dense/kernel, NAME/feedforward_output_dense/kernel, NAME/feedforward_layer_norm/gamma.
type TransformerEncoder struct {
	TransformerBlock `yaml:",inline"`
}

// TransformerDecoder is [TransformerEncoder] in which a step attends to itself and those before it only. Its attention is
// called NAME/self_attention. With two inputs, the steps of the first then attend to all of the second, the output of an
// encoder, in a layer NAME/cross_attention.
type TransformerDecoder struct {
	TransformerBlock `yaml:",inline"`
}

// TransformerBlock has the fields of both blocks.
type TransformerBlock struct {
	IntermediateDim   int     `yaml:"intermediate_dim" json:"intermediate_dim"`       // units of the first dense layer; the second has as many as the block's input has values
	NumHeads          int     `yaml:"num_heads" json:"num_heads"`                     // heads of attention, which share the values of a step
	Dropout           float64 `yaml:"dropout" json:"dropout"`                         // share of attention's weights and of each part's output that is dropped, in [0, 1)
	Activation        string  `yaml:"activation" json:"activation"`                   // of the first dense layer, one of [Activations]
	LayerNormEpsilon  float64 `yaml:"layer_norm_epsilon" json:"layer_norm_epsilon"`   // added to the variance
	NormalizeFirst    bool    `yaml:"normalize_first" json:"normalize_first"`         // each part normalizes its input, as in GPT-2, not its sum with the input, as in BERT
	Normalization     string  `yaml:"normalization" json:"normalization"`             // layer_normalization or rms_normalization
	UseBias           bool    `yaml:"use_bias" json:"use_bias"`                       // whether attention, dense layers and normalizations add biases
	NumKeyValueHeads  int     `yaml:"num_key_value_heads" json:"num_key_value_heads"` // as in multi_head_attention
	Rotary            float64 `yaml:"rotary" json:"rotary"`                           // as in multi_head_attention
	KernelInitializer string  `yaml:"kernel_initializer" json:"kernel_initializer"`   // one of [Initializers]
	BiasInitializer   string  `yaml:"bias_initializer" json:"bias_initializer"`       // one of [Initializers]
	Common            `yaml:",inline"`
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
		KernelInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: learning,
	}
}

func (*TransformerEncoder) Kind() string { return "transformer_encoder" }
func (*TransformerDecoder) Kind() string { return "transformer_decoder" }

// Validate implements [LayerSpec].
func (t *TransformerEncoder) Validate() error { return t.validate() }

// Validate implements [LayerSpec].
func (t *TransformerDecoder) Validate() error {
	return errors.Join(t.validate(), field.Check(len(t.Inputs.List()) <= 2, "inputs", t.Inputs, "at most two names: of the block's own sequence and of an encoder's"))
}

func (t *TransformerBlock) validate() error {
	return errors.Join(
		checkUnits("intermediate_dim", t.IntermediateDim),
		t.attention(2).Validate(), // the length of heads depends on the input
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
		a.Rotary = 0 // positions of the two sequences have nothing to do with each other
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

// attend appends self-attention with all that belongs to it.
func (t *TransformerBlock) attend(b *builder, name string, causal bool) error {
	if len(b.shape) != 2 {
		return b.wantSequence()
	}
	if t.keyDim(b) == 0 {
		return fmt.Errorf("got steps of %d values, want at least one for each of num_heads %d", b.shape[1], t.NumHeads)
	}
	a := t.attention(t.keyDim(b))
	a.UseCausalMask = causal
	if err := a.Validate(); err != nil {
		return fmt.Errorf("steps of %d values make heads of %d: %w", b.shape[1], a.KeyDim, err)
	}
	return t.part(b, "self_attention", func() error { return b.inside(name, a) })
}

func (t *TransformerBlock) keyDim(b *builder) int { return b.shape[1] / t.NumHeads }

func (t *TransformerBlock) attention(keyDim int) *MultiHeadAttention {
	a := NewMultiHeadAttention(t.NumHeads, keyDim)
	a.NumKeyValueHeads, a.Rotary, a.Dropout, a.UseBias = t.NumKeyValueHeads, t.Rotary, t.Dropout, t.UseBias
	a.KernelInitializer, a.BiasInitializer = t.KernelInitializer, t.BiasInitializer
	return a
}

// feedForward appends the two dense layers with all that belongs to them.
func (t *TransformerBlock) feedForward(b *builder) error {
	values := b.shape[1]
	return t.part(b, "feedforward", func() error {
		for _, l := range []struct {
			name       string
			units      int
			activation string
		}{{"feedforward_intermediate_dense", t.IntermediateDim, t.Activation}, {"feedforward_output_dense", values, "linear"}} {
			d := NewDense(l.units, l.activation)
			d.UseBias, d.KernelInitializer, d.BiasInitializer = t.UseBias, t.KernelInitializer, t.BiasInitializer
			if err := b.inside(l.name, d); err != nil {
				return err
			}
		}
		return nil
	})
}

// part appends layers whose output is added to their input, with dropout before that, and a normalization before or after all.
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

// inside appends a layer that is part of the one at hand. Its name, and so those of its tensors, begin with that one's.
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
