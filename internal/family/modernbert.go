package family

import (
	"fmt"

	"github.com/dlnode/dlnode/nn"
)

func init() { register("modernbert", modernBERT) }

// modernBERT describes ModernBERT (Warner et al. 2024): a pre-norm encoder with rotary position embeddings and gated feedforward networks,
// most of whose blocks attend to a sliding window.
func modernBERT(d *directory, n *network) {
	c := d.config
	c.harmless("attention_dropout", "embedding_dropout", "mlp_dropout", "classifier_dropout", "initializer_cutoff_factor", "cls_token_id",
		"deterministic_flash_attn", "reference_compile", "repad_logits_with_grad", "layer_norm_eps", "position_embedding_type",
		"decoder_bias", "sparse_prediction", "sparse_pred_ignore_index", "tie_word_embeddings")
	c.only("rope_scaling", nil)
	n.Length, n.Width = c.size("max_position_embeddings", 8192), c.size("hidden_size", 768)
	n.norms = norms{epsilon: c.number("norm_eps", 1e-5, minEpsilon, 1), bias: get(c, "norm_bias", false)}
	heads, bias := c.heads("num_attention_heads", n.Width), get(c, "attention_bias", false)
	dim, parameters := n.Width/heads, c.section("rope_parameters")
	units, unitBias, activation := c.size("intermediate_size", 1152), get(c, "mlp_bias", false), c.activation("hidden_activation", "gelu")
	windows := map[string]int{slidingAttention: c.size("local_attention", 128)/2 + 1}
	ropes := map[string]nn.RotaryEmbedding{
		fullAttention:    n.typedRotary(c, parameters, fullAttention, "global_rope_theta", 160000, nil),
		slidingAttention: n.typedRotary(c, parameters, slidingAttention, "local_rope_theta", 10000, nil),
	}

	base := n.base("model.")
	tokens := n.embeddings(base+"embeddings.tok_embeddings", c.size("vocab_size", 50368))
	tokens.MaskZero, tokens.PaddingID = true, n.textInput(d, tokens.InputDim, 0)
	n.addNorm(base+"embeddings.norm", "embeddings_norm")
	n.addDropout()
	for i, kind := range c.layerTypes(slidingAttention, c.count("num_hidden_layers", 22), 0, c.size("global_attn_every_n_layers", 3)) {
		b, x, h := n.block(blockName(i), fmt.Sprintf("%slayers.%d.", base, i)), blockInput, blockInput
		if i > 0 {
			h = b.norm(x, "self_attention_layer_norm", "attn_norm")
		}
		q := b.rotary(b.projection(h, "query", "attn.Wqkv", bias, heads, dim), ropes[kind])
		k := b.rotary(b.projection(h, "key", "attn.Wqkv", bias, heads, dim), ropes[kind])
		h = b.attention(nn.DotProductAttention{Window: windows[kind]}, q, k, b.projection(h, "value", "attn.Wqkv", bias, heads, dim))
		x = b.residual(x, b.projection(h, "attention_output", "attn.Wo", bias, n.Width))

		h = b.norm(x, "feedforward_layer_norm", "mlp_norm")
		b.residual(x, b.gated(h, "mlp.Wi", "mlp.Wi", "mlp.Wo", unitBias, units, activation))
	}
	n.addNorm(base+"final_norm", "output_norm")
	modernBERTHead(c, n)
}

// modernBERTHead adds the layers after the encoder. A classifier starts from the hidden layer of the masked language model's head.
func modernBERTHead(c *settings, n *network) {
	pooling := c.oneOf("classifier_pooling", "cls", "cls", "mean")
	pooler := nn.NewDense(n.Width, c.activation("classifier_activation", "gelu"))
	pooler.Name, pooler.UseBias = "pooler", get(c, "classifier_bias", false)
	if n.Head == Embedding {
		n.exportAs("ModernBertModel")
		n.pool()
		return
	}
	if n.Head == Tagger {
		n.exportAs("ModernBertForTokenClassification")
	} else {
		n.exportAs("ModernBertForSequenceClassification")
		n.pooling = []string{map[string]string{"cls": "first", "mean": "mean"}[pooling]}
		n.pool()
	}
	backbone := len(n.Tensors)
	n.add(pooler)
	n.linearWith("head.dense", pooler.Name, pooler.UseBias)
	n.addNorm("head.norm", "pooler_norm")
	n.HeadLayers = append(n.HeadLayers, pooler.Name, "pooler_norm")
	for i := backbone; i < len(n.Tensors); i++ {
		n.Tensors[i].Head = true
	}
	n.classifier("classifier")
}
