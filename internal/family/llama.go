package family

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/nn"
)

func init() { register("llama", llama) }

// llama describes Llama (Touvron et al. 2023) and the models with its architecture, such as SmolLM2 and TinyLlama.
func llama(d *directory, n *network) {
	c := d.config
	c.harmless("pretraining_tp", "is_llama_config")
	c.only("rope_interleaved", false)
	bias := get(c, "attention_bias", false)
	if get(c, "mlp_bias", false) != bias {
		c.reject("mlp_bias", "the value of attention_bias, %t", bias)
	}
	n.exportAs("LlamaForCausalLM")
	n.Length = c.size("max_position_embeddings", 2048)
	n.llamaBackbone(d, bias, false)
	n.gguf.adjust = n.gguf.interleaveHeads
}

// llamaBackbone adds all layers of a model with Llama's architecture and tensor names.
func (n *network) llamaBackbone(d *directory, bias, qkvBias bool) {
	n.llamaStack(d, stack{}, func(t nn.TransformerBlock, theirs string) {
		t.UseBias, t.QKVBias, t.Dropout = bias, qkvBias, n.dropout
		n.add(&nn.TransformerDecoder{TransformerBlock: t})
		ours := t.Name + "/"
		n.tensor(theirs+"input_layernorm.weight", nil, ours+"self_attention_layer_norm/scale")
		n.linearWith(theirs+"self_attn.q_proj", ours+"self_attention/query", bias || qkvBias)
		n.linearWith(theirs+"self_attn.k_proj", ours+"self_attention/key", bias || qkvBias)
		n.linearWith(theirs+"self_attn.v_proj", ours+"self_attention/value", bias || qkvBias)
		n.linearWith(theirs+"self_attn.o_proj", ours+"self_attention/attention_output", bias)
		n.tensor(theirs+"post_attention_layernorm.weight", nil, ours+"feedforward_layer_norm/scale")
		n.linearWith(theirs+"mlp.gate_proj", ours+"feedforward_gate_dense", bias)
		n.linearWith(theirs+"mlp.up_proj", ours+"feedforward_intermediate_dense", bias)
		n.linearWith(theirs+"mlp.down_proj", ours+"feedforward_output_dense", bias)
	})
}

// stack holds what Llama's descendants vary outside their blocks. The zero value of each field is Llama's choice.
type stack struct {
	architecture      string // llama.cpp's name for the family; by default its model_type
	headDim, keyHeads int    // the defaults of head_dim and num_key_value_heads
	units             int    // hidden size of the feedforward network, in place of intermediate_size

	embeddingScale, outputScale float64 // the factors of the embeddings and of the head's input
}

// llamaStack adds what Llama's descendants have in common: the embeddings, the last normalization and the head. It calls addBlock for each
// block between them, with its name and settings and with the prefix of its published tensors.
func (n *network) llamaStack(d *directory, s stack, addBlock func(t nn.TransformerBlock, published string)) {
	c := d.config
	c.harmless("attention_dropout")
	n.Head, n.Width = Language, c.size("hidden_size", 0)
	base, block := n.base("model."), llamaBlock(c, n.Width, s)
	n.norms = norms{epsilon: block.LayerNormEpsilon, rms: true}
	tokens := n.embeddings(base+"embed_tokens", c.size("vocab_size", 0))
	n.addScale(s.embeddingScale)
	blocks := c.count("num_hidden_layers", 0)
	for i := range blocks {
		block.Name = blockName(i)
		addBlock(block, fmt.Sprintf("%slayers.%d.", base, i))
	}

	n.addNorm(base+"norm", "output_norm")
	n.addScale(s.outputScale)
	n.languageHead(d, tokens.InputDim, get(c, "tie_word_embeddings", false))
	a := n.runsAs(cmp.Or(s.architecture, n.Type), blocks, block, llamaModules)
	a.require(block.Activation == "swish", "the hidden_act silu")
}

// addScale appends a constant factor, unless it is 0 or 1.
func (n *network) addScale(factor float64) {
	if factor != 0 && factor != 1 {
		n.add(nn.NewRescaling(factor))
	}
}

// embeddings appends the token embeddings of a model with rotary position embeddings.
func (n *network) embeddings(published string, vocabulary int) *nn.Embedding {
	tokens := nn.NewEmbedding(vocabulary, n.Width)
	tokens.Name = "embeddings"
	n.add(tokens)
	n.tensor(published+".weight", nil, "embeddings/embeddings")
	n.ignore("rotary_emb.inv_freq")
	return tokens
}

// llamaBlock reads the settings that all blocks share.
func llamaBlock(c *settings, width int, s stack) nn.TransformerBlock {
	if s.units == 0 {
		s.units = c.size("intermediate_size", 0)
	}
	b := nn.NewTransformerDecoder(s.units, c.size("num_attention_heads", 0)).TransformerBlock
	b.Gated, b.NormalizeFirst, b.Normalization = true, true, "rms_normalization"
	b.Activation, b.LayerNormEpsilon = c.activation("hidden_act", "silu"), c.number("rms_norm_eps", 1e-6, minEpsilon, 1)
	b.NumKeyValueHeads, b.KeyDim = c.keyHeads(b.NumHeads, cmp.Or(s.keyHeads, b.NumHeads), cmp.Or(s.headDim, width/b.NumHeads))
	r := rotary(c)
	b.Rotary, b.RotaryScaling = r.MaxWavelength, r.Scaling
	return b
}

// llamaModules holds GGUF's names for the modules of Llama and its descendants.
var llamaModules = map[string]string{
	"embed_tokens": "token_embd", "norm": "output_norm", "lm_head": "output",
	"input_layernorm": "attn_norm", "post_attention_layernorm": "ffn_norm", "self_attn.q_norm": "attn_q_norm", "self_attn.k_norm": "attn_k_norm",
	"self_attn.q_proj": "attn_q", "self_attn.k_proj": "attn_k", "self_attn.v_proj": "attn_v", "self_attn.o_proj": "attn_output",
	"mlp.gate_proj": "ffn_gate", "mlp.up_proj": "ffn_up", "mlp.down_proj": "ffn_down",
}

// interleaveHeads reorders the rows of the query and key projections. The rotary embeddings of transformers pair the two halves of a
// head, whereas those of llama.cpp's Llama pair adjacent elements.
func (a *architecture) interleaveHeads(t *gguf.Tensor) {
	if !isRotated(t.Name) {
		return
	}
	rows, dim := t.Shape[0], a.block.KeyDim
	rewrite(t, func(dst, src []float32) {
		width := len(src) / rows
		for row := range rows {
			from := row - row%dim + uninterleaved(row%dim, dim)
			copy(dst[row*width:], src[from*width:][:width])
		}
	})
}

// isRotated reports whether a tensor of a GGUF file belongs to a query or key projection.
func isRotated(name string) bool {
	return strings.Contains(name, ".attn_q.") || strings.Contains(name, ".attn_k.")
}

// uninterleaved returns the published place of row i of a head in a GGUF file.
func uninterleaved(i, dim int) int { return i%2*dim/2 + i/2 }

// llama derives the settings of a GGUF file of Llama or Mistral.
func (c *ggufConfig) llama() {
	c.rotaryDecoder("llama")
	c.file.layoutOf = c.interleavedHeads
	bias := c.file.has("blk.0.attn_q.bias")
	c.set(map[string]any{"attention_bias": bias, "mlp_bias": bias})
	if e, ok := c.file.entry(divisorsName); ok {
		c.Err = errors.Join(c.Err, c.llama3Scaling(e))
	}
}

// llama3Scaling finds the settings from which frequencyDivisors computes a tensor.
func (c *ggufConfig) llama3Scaling(e gguf.Entry) error {
	const low, high, tolerance = 1, 4, 1e-4 // all published models have these two factors
	if !slices.Equal(e.Shape, []int{c.headDim / 2}) || c.values["rope_scaling"] != nil {
		return fmt.Errorf("%s of shape %v does not fit the other settings of the rotary embeddings", e.Name, e.Shape)
	}
	v := floats.Make(e.Type, e.Shape[0])
	if err := v.Read(e.Part(0, 1)); err != nil {
		return err
	}
	stored := v.As(floats.F32).Float32
	b := nn.TransformerBlock{KeyDim: c.headDim, Rotary: c.values["rope_theta"].(float64)}
	for length := 1; length <= maxSize; length *= 2 {
		b.RotaryScaling = nn.RotaryScaling{Factor: float64(slices.Max(stored)), LowFrequencyFactor: low, HighFrequencyFactor: high, OriginalLength: length}
		computed, err := frequencyDivisors(b).Data()
		if err != nil {
			return err
		}
		if slices.EqualFunc(stored, computed, func(x, y float32) bool { return math.Abs(float64(x/y)-1) < tolerance }) {
			c.values["rope_scaling"] = map[string]any{
				"rope_type": "llama3", "factor": b.RotaryScaling.Factor, "low_freq_factor": low, "high_freq_factor": high, "original_max_position_embeddings": length,
			}
			return nil
		}
	}
	return fmt.Errorf("%s holds another scaling of the rotary embeddings than that of Llama 3, which is not supported", e.Name)
}
