package nn

import (
	"cmp"
	"errors"

	"github.com/dlnode/dlnode/internal/format/field"
)

// MultiHeadAttention implements multi-head scaled dot-product attention (Vaswani et al. 2017). Each head computes
// softmax(q·k/√key_dim)·v. The queries q, keys k and values v are projections of the layer's inputs. The layer accepts one, two or
// three inputs:
//
//	inputs: a           queries, keys and values are computed from a: self-attention
//	inputs: a, b        queries from a, keys and values from b: cross-attention
//	inputs: a, b, c     queries from a, values from b, keys from c, in Keras' order
//
// The output has the shape of the first input. If there are fewer key-value heads than query heads, consecutive query
// heads share a key-value head (grouped-query attention, Ainslie et al. 2023). Masked timesteps receive an attention
// weight of zero.
//
// The projections "query", "key" and "value" each have the tensors "kernel" [features, heads, dim] and "bias" [heads,
// dim], where dim is key_dim or value_dim. The projection "attention_output" has "kernel" [heads, value_dim, features]
// and "bias" [features].
type MultiHeadAttention struct {
	NumHeads          int     `yaml:"num_heads" json:"num_heads"`                     // number of attention (query) heads
	KeyDim            int     `yaml:"key_dim" json:"key_dim"`                         // size of each head for queries and keys
	ValueDim          int     `yaml:"value_dim" json:"value_dim"`                     // size of each head for values; 0 means key_dim
	NumKeyValueHeads  int     `yaml:"num_key_value_heads" json:"num_key_value_heads"` // number of key-value heads, for grouped-query attention; 0 means num_heads
	Dropout           float64 `yaml:"dropout" json:"dropout"`                         // dropout rate of the attention weights, in [0, 1)
	UseBias           bool    `yaml:"use_bias" json:"use_bias"`                       // whether the projections use bias vectors
	UseCausalMask     bool    `yaml:"use_causal_mask" json:"use_causal_mask"`         // whether to apply a causal mask, so that a timestep cannot attend to later ones
	Rotary            float64 `yaml:"rotary" json:"rotary"`                           // maximum wavelength (base) of rotary position embeddings, such as 10000; 0 disables them
	KernelInitializer string  `yaml:"kernel_initializer" json:"kernel_initializer"`   // initializer of the kernels, one of [Initializers]
	BiasInitializer   string  `yaml:"bias_initializer" json:"bias_initializer"`       // initializer of the biases, one of [Initializers]

	KernelRegularizer Regularizer      `yaml:"kernel_regularizer,omitempty" json:"kernel_regularizer,omitzero"` // regularizer of all kernels, see [Regularizer]
	RotaryScaling     RotaryScaling    `yaml:"rotary_scaling,later,omitempty" json:"rotary_scaling,omitzero"`   // scaling of the rotary position embeddings, see [RotaryScaling]
	QKVBias           bool             `yaml:"qkv_bias,later,omitempty" json:"qkv_bias,omitempty"`              // whether the query, key and value projections use bias vectors even if use_bias is false, as in Qwen 2
	Adapted           `yaml:",inline"` // applies to the query and value projections
	Common            `yaml:",inline"`
}

// NewMultiHeadAttention returns a layer with Keras' defaults.
func NewMultiHeadAttention(heads, keyDim int) *MultiHeadAttention {
	return &MultiHeadAttention{
		NumHeads: heads, KeyDim: keyDim, UseBias: true,
		KernelInitializer: "glorot_uniform", BiasInitializer: "zeros", Common: defaultCommon,
	}
}

func (*MultiHeadAttention) Kind() string { return "multi_head_attention" }

// Validate implements [LayerSpec].
func (a *MultiHeadAttention) Validate() error {
	groups := cmp.Or(a.NumKeyValueHeads, a.NumHeads)
	return errors.Join(
		checkUnits("num_heads", a.NumHeads),
		checkUnits("key_dim", a.KeyDim),
		field.Between("value_dim", a.ValueDim, 0, maxUnits),
		field.Check(a.NumHeads < 1 || groups > 0 && a.NumHeads%groups == 0, "num_key_value_heads", a.NumKeyValueHeads, "a divisor of num_heads (%d)", a.NumHeads),
		checkFraction("dropout", a.Dropout),
		field.Check(a.Rotary == 0 || a.Rotary >= 1 && a.Rotary <= 1e12, "rotary", a.Rotary, "0, or a wavelength from 1 to 1e12"),
		field.Check(a.Rotary == 0 || a.KeyDim%2 == 0, "key_dim", a.KeyDim, "an even number when rotary is set"),
		field.Check(a.Rotary > 0 || a.RotaryScaling == RotaryScaling{}, "rotary", a.Rotary, "a wavelength when rotary_scaling is set"),
		field.Within("rotary_scaling", a.RotaryScaling.validate()),
		checkInitializer("kernel_initializer", a.KernelInitializer),
		checkInitializer("bias_initializer", a.BiasInitializer),
		a.KernelRegularizer.validate("kernel_regularizer"),
		a.Adapted.validate("lora_"),
		field.Check(len(a.Inputs.List()) <= 3, "inputs", a.Inputs, "at most three names: query, value and key"),
		checkName(a.Name),
	)
}

func (a *MultiHeadAttention) add(b *builder) error { return b.compose(a) }
func (*MultiHeadAttention) lists(LayerSpec) bool   { return false }

func (a *MultiHeadAttention) expand(inputs [][]int) ([]LayerSpec, error) {
	for _, shape := range inputs {
		if len(shape) != 2 {
			return nil, notASequence(shape)
		}
	}
	var e expansion
	project := func(name string, bias bool, shape []int, from ...string) *Projection {
		p := NewProjection(shape...)
		p.UseBias, p.KernelInitializer, p.BiasInitializer, p.KernelRegularizer = bias, a.KernelInitializer, a.BiasInitializer, a.KernelRegularizer
		e.add(name, p, from...)
		return p
	}
	rotate := func(name string) string {
		if a.Rotary == 0 {
			return name
		}
		return e.add(name+"_rotary", &RotaryEmbedding{MaxWavelength: a.Rotary, Scaling: a.RotaryScaling})
	}
	groups, bias := cmp.Or(a.NumKeyValueHeads, a.NumHeads), a.UseBias || a.QKVBias
	values, keys := blockInput(min(1, len(inputs)-1)), blockInput(len(inputs)-1)

	project("query", bias, []int{a.NumHeads, a.KeyDim}).Adapted = a.Adapted
	q := rotate("query")
	project("key", bias, []int{groups, a.KeyDim}, keys)
	k := rotate("key")
	project("value", bias, []int{groups, cmp.Or(a.ValueDim, a.KeyDim)}, values).Adapted = a.Adapted
	e.add("attention", &DotProductAttention{Dropout: a.Dropout, UseCausalMask: a.UseCausalMask}, q, k, "value")
	project("attention_output", a.UseBias, inputs[0][1:])
	return e, nil
}
