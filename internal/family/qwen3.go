package family

import "github.com/dlnode/dlnode/nn"

func init() { register("qwen3", qwen3) }

// qwen3 describes the dense models of Qwen3 (Yang et al. 2025): Llama with a normalization of each head of the queries and keys.
func qwen3(d *directory, n *network) {
	c := d.config
	rejectSlidingWindow(c)
	bias := get(c, "attention_bias", false)
	n.exportAs("Qwen3ForCausalLM")
	n.Length = c.size("max_position_embeddings", 32768)
	n.llamaStack(d, stack{headDim: 128}, func(t nn.TransformerBlock, published string) {
		b, x, rope := n.block(t.Name, published), blockInput, nn.RotaryEmbedding{MaxWavelength: t.Rotary, Scaling: t.RotaryScaling}

		h := b.norm(x, "self_attention_layer_norm", "input_layernorm")
		q := b.projection(h, "query", "self_attn.q_proj", bias, t.NumHeads, t.KeyDim)
		q = b.rotary(b.norm(q, "query_norm", "self_attn.q_norm"), rope)
		k := b.projection(h, "key", "self_attn.k_proj", bias, t.NumKeyValueHeads, t.KeyDim)
		k = b.rotary(b.norm(k, "key_norm", "self_attn.k_norm"), rope)
		v := b.projection(h, "value", "self_attn.v_proj", bias, t.NumKeyValueHeads, t.KeyDim)
		h = b.attention(nn.DotProductAttention{UseCausalMask: true}, q, k, v)
		x = b.residual(x, b.projection(h, "attention_output", "self_attn.o_proj", bias, n.Width))

		h = b.norm(x, "feedforward_layer_norm", "post_attention_layernorm")
		b.residual(x, b.gated(h, "mlp.gate_proj", "mlp.up_proj", "mlp.down_proj", false, t.IntermediateDim, t.Activation))
	})
	n.gguf.require(!bias, "attention_bias: false")
}
