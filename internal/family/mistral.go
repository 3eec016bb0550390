package family

import (
	"fmt"

	"github.com/dlnode/dlnode/nn"
)

func init() { register("mistral", mistral) }

// mistral describes Mistral (Jiang et al. 2023): Llama without biases, whose attention may be limited to a sliding window.
func mistral(d *directory, n *network) {
	c := d.config
	window := 0
	if !c.nulls["sliding_window"] {
		window = c.size("sliding_window", 4096)
	}
	n.exportAs("MistralForCausalLM")
	n.Length = c.size("max_position_embeddings", 131072)
	n.llamaStack(d, stack{architecture: "llama", keyHeads: 8}, func(t nn.TransformerBlock, published string) {
		b, x := n.block(t.Name, published), blockInput

		q, k, v := b.rotatedHeads(b.norm(x, "self_attention_layer_norm", "input_layernorm"), t, false)
		h := b.attention(nn.DotProductAttention{UseCausalMask: true, Window: window}, q, k, v)
		x = b.residual(x, b.projection(h, "attention_output", "self_attn.o_proj", false, n.Width))

		h = b.norm(x, "feedforward_layer_norm", "post_attention_layernorm")
		b.residual(x, b.gated(h, "mlp.gate_proj", "mlp.up_proj", "mlp.down_proj", false, t.IntermediateDim, t.Activation))
	})
	a := n.gguf
	a.adjust = a.interleaveHeads
	if window > 0 && window < n.Length {
		a.settings["context_length"] = window
		a.warnings = append(a.warnings, fmt.Sprintf("warning: llama.cpp and Ollama have no sliding window for this model, so the file limits the context to %d tokens", window))
	}
}
