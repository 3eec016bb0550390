package family

import (
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/nn"
)

func init() { register("gpt2", gpt2) }

// gpt2 describes GPT-2 (Radford et al. 2019). Its Conv1D modules store their weights as [in, out], like dlnode's kernels.
func gpt2(d *directory, n *network) {
	c := d.config
	c.harmless("n_ctx", "attn_pdrop", "embd_pdrop", "resid_pdrop", "reorder_and_upcast_attn",
		"summary_type", "summary_use_proj", "summary_activation", "summary_proj_to_labels", "summary_first_dropout")
	c.only("scale_attn_weights", true)
	c.only("scale_attn_by_inverse_layer_idx", false)
	c.only("add_cross_attention", false)
	n.exportAs("GPT2LMHeadModel")
	n.Head, n.Length, n.Width = Language, c.size("n_positions", 1024), c.size("n_embd", 768)
	base, block := n.base("transformer."), gpt2Block(c, n.Width)
	block.Dropout = n.dropout
	n.ignore(".attn.bias", ".attn.masked_bias") // the causal mask

	tokens := nn.NewTokenAndPositionEmbedding(c.size("vocab_size", 50257), n.Length, n.Width)
	tokens.Name = "embeddings"
	n.add(tokens)
	n.addDropout()
	n.tensor(base+"wte.weight", nil, "embeddings/token_embedding/embeddings")
	n.tensor(base+"wpe.weight", nil, "embeddings/position_embedding/embeddings")

	blocks := c.count("n_layer", 12)
	for i := range blocks {
		block.Name = blockName(i)
		n.add(&nn.TransformerDecoder{TransformerBlock: block})
		theirs := fmt.Sprintf("%sh.%d.", base, i)
		conv1D := func(published string, ours ...string) {
			var kernels, biases []string
			for _, layer := range ours {
				kernels, biases = append(kernels, block.Name+"/"+layer+"/kernel"), append(biases, block.Name+"/"+layer+"/bias")
			}
			n.tensor(theirs+published+".weight", nil, kernels...)
			n.tensor(theirs+published+".bias", nil, biases...)
		}
		n.norm(theirs+"ln_1", block.Name+"/self_attention_layer_norm")
		conv1D("attn.c_attn", "self_attention/query", "self_attention/key", "self_attention/value")
		conv1D("attn.c_proj", "self_attention/attention_output")
		n.norm(theirs+"ln_2", block.Name+"/feedforward_layer_norm")
		conv1D("mlp.c_fc", "feedforward_intermediate_dense")
		conv1D("mlp.c_proj", "feedforward_output_dense")
	}

	n.norms = norms{epsilon: block.LayerNormEpsilon, bias: true}
	n.addNorm(base+"ln_f", "output_norm")
	n.languageHead(d, tokens.VocabularySize, get(c, "tie_word_embeddings", true))

	a := n.runsAs("gpt2", blocks, block, gpt2Modules)
	a.require(block.Activation == "gelu_tanh", "the activation_function gelu_new")
	a.adjust = adjustGPT2
}

// gpt2Block reads the settings that all blocks share.
func gpt2Block(c *settings, width int) nn.TransformerBlock {
	b := nn.NewTransformerDecoder(c.size("n_inner", 4*width), c.heads("n_head", width)).TransformerBlock
	b.NormalizeFirst, b.Activation = true, c.activation("activation_function", "gelu_new")
	b.LayerNormEpsilon = c.number("layer_norm_epsilon", 1e-5, minEpsilon, 1)
	return b
}

// gpt2Modules holds GGUF's names for the modules of GPT-2.
var gpt2Modules = map[string]string{
	"wte": "token_embd", "wpe": "position_embd", "ln_f": "output_norm", "lm_head": "output",
	"ln_1": "attn_norm", "attn.c_attn": "attn_qkv", "attn.c_proj": "attn_output", "ln_2": "ffn_norm", "mlp.c_fc": "ffn_up", "mlp.c_proj": "ffn_down",
}

// adjustGPT2 transposes the weights of Conv1D modules to [out, in]. llama.cpp keeps position embeddings in float32.
func adjustGPT2(t *gguf.Tensor) {
	t.Exact = t.Name == "position_embd.weight"
	if shape := t.Shape; len(shape) == 2 && strings.HasPrefix(t.Name, "blk.") {
		t.Shape = reorder(shape, linearAxes)
		rewrite(t, func(dst, src []float32) { transpose(dst, src, shape, linearAxes) })
	}
}

// gpt2 derives the settings of a GGUF file.
func (c *ggufConfig) gpt2() {
	c.set(map[string]any{
		"model_type": "gpt2", "n_layer": c.blocks, "n_embd": c.width, "n_head": c.heads, "n_inner": c.size("feed_forward_length"),
		"n_positions": c.size("context_length"), "layer_norm_epsilon": gguf.Need[float64](c.Fields, "attention.layer_norm_epsilon"),
	})
}
