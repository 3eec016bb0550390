package family

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/nn"
)

func init() {
	register("granite", granite)
	register("granitemoehybrid", graniteHybrid)
}

// granite describes the dense models of Granite 3 (Granite Team 2024).
func granite(d *directory, n *network) {
	d.config.only("mlp_bias", false)
	n.exportAs("GraniteForCausalLM")
	n.graniteBackbone(d, "mlp.gate_proj", "mlp.up_proj", "mlp.down_proj")
}

// graniteHybrid describes those models of Granite 4 that have neither Mamba layers nor experts. They compute the same as Granite 3, but
// one tensor holds both input projections of a feedforward network.
func graniteHybrid(d *directory, n *network) {
	c := d.config
	if get(c, "num_local_experts", 8) != 0 {
		c.reject("num_local_experts", "0: a model without experts, such as ibm-granite/granite-4.0-350m")
	}
	types := get[[]string](c, "layer_types", nil)
	if types == nil || slices.ContainsFunc(types, func(kind string) bool { return kind != "attention" && kind != fullAttention }) {
		c.reject("layer_types", "only attention: a model without Mamba layers, such as ibm-granite/granite-4.0-350m")
	}
	c.oneOf("position_embedding_type", "", "rope")
	c.only("normalization_function", "rmsnorm")
	c.harmless("init_method", "num_experts_per_tok", "output_router_logits", "router_aux_loss_coef", "intermediate_size", "time_step_limit")
	for key := range c.values {
		if strings.HasPrefix(key, "mamba_") {
			c.harmless(key)
		}
	}
	n.exportAs("GraniteMoeHybridForCausalLM")
	const input, output = "shared_mlp.input_linear", "shared_mlp.output_linear"
	n.graniteBackbone(d, input, input, output)
	n.gguf.modules = maps.Clone(llamaModules)
	n.gguf.modules[input], n.gguf.modules[output] = "ffn_gate ffn_up", "ffn_down"
}

// graniteBackbone adds Llama's layers with constant factors for the embeddings, the attention scores, the residual branches and the logits.
// gate, up and down name the published modules of a feedforward network.
func (n *network) graniteBackbone(d *directory, gate, up, down string) {
	c := d.config
	factor := func(key string) float64 { return c.number(key, 1, minEpsilon, maxSize) }
	embeddings, scores := factor("embedding_multiplier"), factor("attention_multiplier")
	branches, logits := factor("residual_multiplier"), factor("logits_scaling")
	bias := get(c, "attention_bias", false)
	n.Length = c.size("max_position_embeddings", 2048)
	s := stack{architecture: "granite", embeddingScale: embeddings, outputScale: 1 / logits}
	if gate == up {
		s.units = c.size("shared_intermediate_size", 1024)
	}
	n.llamaStack(d, s, func(t nn.TransformerBlock, published string) {
		b, x := n.block(t.Name, published), blockInput

		q, k, v := b.rotatedHeads(b.norm(x, "self_attention_layer_norm", "input_layernorm"), t, bias)
		q = b.scale(q, "query_scale", scores*math.Sqrt(float64(t.KeyDim))) // attention divides by that root
		h := b.attention(nn.DotProductAttention{UseCausalMask: true}, q, k, v)
		h = b.projection(h, "attention_output", "self_attn.o_proj", bias, n.Width)
		x = b.residual(x, b.scale(h, "attention_scale", branches))

		h = b.norm(x, "feedforward_layer_norm", "post_attention_layernorm")
		h = b.gated(h, gate, up, down, false, t.IntermediateDim, t.Activation)
		b.residual(x, b.scale(h, "feedforward_scale", branches))
	})
	a := n.gguf
	a.adjust = a.interleaveHeads
	a.settings["embedding_scale"], a.settings["attention.scale"] = embeddings, scores
	a.settings["residual_scale"], a.settings["logit_scale"] = branches, logits
}

// granite derives the settings of a GGUF file.
func (c *ggufConfig) granite() {
	c.rotaryDecoder("granite")
	c.file.layoutOf = c.interleavedHeads
	c.only("rope.scaling.finetuned", true) // false turns the rotary embeddings off
	factor := func(key string, fallback float64) float64 { return cmp.Or(gguf.Get(c.Fields, key, 0.0), fallback) }
	c.set(map[string]any{
		"embedding_multiplier": factor("embedding_scale", 1), "attention_multiplier": factor("attention.scale", 1/math.Sqrt(float64(c.headDim))),
		"residual_multiplier": factor("residual_scale", 1), "logits_scaling": factor("logit_scale", 1), "attention_bias": c.file.has("blk.0.attn_q.bias"),
	})
}
