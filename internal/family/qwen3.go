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
	const defaultHeadDim, causal = 128, true
	n.llamaStack(d, defaultHeadDim, func(t nn.TransformerBlock, published string) {
		b, x, epsilon := n.block(t.Name, published), blockInput, t.LayerNormEpsilon

		h := b.rmsNorm(x, "self_attention_layer_norm", "input_layernorm", epsilon)
		q := b.projection(h, "query", "self_attn.q_proj", bias, t.NumHeads, t.KeyDim)
		q = b.rotary(b.rmsNorm(q, "query_norm", "self_attn.q_norm", epsilon), t.Rotary, t.RotaryScaling)
		k := b.projection(h, "key", "self_attn.k_proj", bias, t.NumKeyValueHeads, t.KeyDim)
		k = b.rotary(b.rmsNorm(k, "key_norm", "self_attn.k_norm", epsilon), t.Rotary, t.RotaryScaling)
		v := b.projection(h, "value", "self_attn.v_proj", bias, t.NumKeyValueHeads, t.KeyDim)
		h = b.attention(q, k, v, causal)
		x = b.residual(x, b.projection(h, "attention_output", "self_attn.o_proj", bias, n.Width))

		h = b.rmsNorm(x, "feedforward_layer_norm", "post_attention_layernorm", epsilon)
		gate := b.dense(h, "feedforward_gate_dense", "mlp.gate_proj", false, t.IntermediateDim, t.Activation)
		h = b.multiply(gate, b.dense(h, "feedforward_intermediate_dense", "mlp.up_proj", false, t.IntermediateDim, "linear"))
		b.residual(x, b.dense(h, "feedforward_output_dense", "mlp.down_proj", false, n.Width, "linear"))
	})
}
