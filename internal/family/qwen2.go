package family

import "slices"

func init() { register("qwen2", qwen2) }

// qwen2 describes Qwen 2 and Qwen 2.5 (Yang et al. 2024): Llama with biases for queries, keys and values.
func qwen2(d *directory, n *network) {
	c := d.config
	c.only("use_mrope", false)
	rejectSlidingWindow(c)
	n.exportAs("Qwen2ForCausalLM")
	n.Length = c.size("max_position_embeddings", 32768)
	n.llamaBackbone(d, false, true)
	n.gguf.require(n.gguf.block.NumHeads*n.gguf.block.KeyDim == n.Width, "a head_dim of hidden_size / num_attention_heads")
}

// rejectSlidingWindow rejects the settings with which a Qwen model limits attention to a window.
func rejectSlidingWindow(c *settings) {
	c.only("use_sliding_window", false)
	c.harmless("sliding_window", "max_window_layers") // they apply only with use_sliding_window
	if slices.ContainsFunc(get[[]string](c, "layer_types", nil), func(kind string) bool { return kind != "full_attention" }) {
		c.reject("layer_types", "only full_attention")
	}
}
