package family

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/nn"
)

func init() { register("gemma3_text", gemma3) }

// gemma3Period is the distance between blocks with full attention in the published models.
const gemma3Period = 6

// gemma3 describes the text models of Gemma 3 (Gemma Team 2025). They normalize before and after each sublayer, and most of their blocks
// attend to a sliding window.
func gemma3(d *directory, n *network) {
	c := d.config
	c.harmless("attention_dropout", "cache_implementation")
	c.only("use_bidirectional_attention", false)
	c.only("attn_logit_softcapping", nil)
	c.only("final_logit_softcapping", nil)
	n.exportAs("Gemma3ForCausalLM")
	n.Head, n.Length, n.Width = Language, c.size("max_position_embeddings", 131072), c.size("hidden_size", 2304)
	n.norms = norms{epsilon: c.number("rms_norm_eps", 1e-6, minEpsilon, 1), rms: true, zeroCentered: true}
	heads, bias := c.size("num_attention_heads", 8), get(c, "attention_bias", false)
	groups, dim := c.keyHeads(heads, 4, 256)
	scalar := c.number("query_pre_attn_scalar", 256, 1, maxSize)
	queryScale := math.Sqrt(float64(dim) / scalar)
	units, activation := c.size("intermediate_size", 9216), c.activation("hidden_activation", "gelu_pytorch_tanh")
	parameters, pattern := c.section("rope_parameters"), c.size("sliding_window_pattern", gemma3Period)
	windows := map[string]int{slidingAttention: c.size("sliding_window", 4096)}
	ropes := map[string]nn.RotaryEmbedding{
		fullAttention:    n.typedRotary(c, parameters, fullAttention, "rope_theta", 1e6, c.section("rope_scaling")),
		slidingAttention: n.typedRotary(c, parameters, slidingAttention, "rope_local_base_freq", 1e4, nil),
	}

	base := n.base("model.")
	tokens := n.embeddings(base+"embed_tokens", c.size("vocab_size", 262208))
	n.add(nn.NewRescaling(float64(float32(math.Sqrt(float64(n.Width))))))
	types := c.layerTypes(slidingAttention, c.count("num_hidden_layers", 26), pattern-1, pattern)
	for i, kind := range types {
		b, x := n.block(blockName(i), fmt.Sprintf("%slayers.%d.", base, i)), blockInput

		h := b.norm(x, "self_attention_layer_norm", "input_layernorm")
		q := b.projection(h, "query", "self_attn.q_proj", bias, heads, dim)
		q = b.rotary(b.norm(q, "query_norm", "self_attn.q_norm"), ropes[kind])
		q = b.scale(q, "query_scale", queryScale)
		k := b.projection(h, "key", "self_attn.k_proj", bias, groups, dim)
		k = b.rotary(b.norm(k, "key_norm", "self_attn.k_norm"), ropes[kind])
		v := b.projection(h, "value", "self_attn.v_proj", bias, groups, dim)
		h = b.attention(nn.DotProductAttention{UseCausalMask: true, Window: windows[kind]}, q, k, v)
		h = b.projection(h, "attention_output", "self_attn.o_proj", bias, n.Width)
		x = b.residual(x, b.norm(h, "attention_output_norm", "post_attention_layernorm"))

		h = b.norm(x, "feedforward_layer_norm", "pre_feedforward_layernorm")
		h = b.gated(h, "mlp.gate_proj", "mlp.up_proj", "mlp.down_proj", false, units, activation)
		b.residual(x, b.norm(h, "feedforward_output_norm", "post_feedforward_layernorm"))
	}
	n.addNorm(base+"norm", "output_norm")
	n.languageHead(d, tokens.InputDim, get(c, "tie_word_embeddings", true))

	shared := nn.NewTransformerDecoder(units, heads).TransformerBlock
	shared.NumKeyValueHeads, shared.KeyDim = groups, dim
	shared.Activation, shared.UseBias = activation, bias
	shared.Rotary, shared.RotaryScaling = ropes[fullAttention].MaxWavelength, ropes[fullAttention].Scaling
	n.gemma3Architecture(len(types), shared, scalar)
	n.gguf.slideWindows(types, windows[slidingAttention], ropes[slidingAttention].MaxWavelength)
}

// gemma3Architecture describes the model to llama.cpp. Attention scores are divided by the square root of scalar.
func (n *network) gemma3Architecture(blocks int, b nn.TransformerBlock, scalar float64) {
	modules := maps.Clone(llamaModules)
	modules["post_attention_layernorm"] = "post_attention_norm"
	modules["pre_feedforward_layernorm"] = "ffn_norm"
	modules["post_feedforward_layernorm"] = "post_ffw_norm"
	a := n.runsAs("gemma3", blocks, b, modules)
	if b.RotaryScaling.Factor == 0 { // Ollama assumes the factor 8 for a long context, unless the file states one
		a.settings["rope.scaling.type"], a.settings["rope.scaling.factor"] = "linear", 1.0
	}
	a.require(b.Activation == "gelu_tanh", "the hidden_activation gelu_pytorch_tanh")
	a.require(!b.UseBias, "attention_bias: false")

	// GGUF has no key for the scalar. Readers assume that of the published models, and the norm of the queries makes up for another one.
	assumed := gemma3Scalar(blocks, n.Width, b.NumHeads, b.KeyDim)
	a.adjust = func(t *gguf.Tensor) {
		if !strings.HasSuffix(t.Name, "_norm.weight") {
			return
		}
		factor := float32(1)
		if strings.Contains(t.Name, ".attn_q_norm.") {
			factor = float32(math.Sqrt(float64(assumed) / scalar))
		}
		rewrite(t, func(dst, src []float32) {
			for i, v := range src {
				dst[i] = (1 + v) * factor // the norms of llama.cpp are not zero-centered
			}
		})
	}
}

// gemma3Scalar returns the query_pre_attn_scalar of the published model with some sizes.
func gemma3Scalar(blocks, width, heads, headDim int) int {
	const blocksOf27B = 62
	if blocks == blocksOf27B {
		return width / heads
	}
	return headDim
}

// slideWindows describes the blocks with a sliding window, given the layer types.
func (a *architecture) slideWindows(types []string, window int, wavelength float64) {
	a.settings["attention.sliding_window"] = window
	a.settings["rope.freq_base_swa"] = wavelength
	a.settings["rope.local.freq_base"] = wavelength // for Ollama
	if slices.Equal(types, periodicTypes(slidingAttention, len(types), gemma3Period-1, gemma3Period)) {
		return
	}
	period := cmp.Or(slices.Index(types, fullAttention)+1, len(types)+1)
	a.settings["attention.sliding_window_pattern"] = period
	a.require(slices.Equal(types, periodicTypes(slidingAttention, len(types), period-1, period)), "layer_types that repeat")
	a.warnings = append(a.warnings, "warning: Ollama assumes full attention in every sixth block, unlike this model (run it with llama.cpp)")
}

// gemma3 derives the settings of a GGUF file.
func (c *ggufConfig) gemma3() {
	c.gemma3OfOllama()
	c.rotaryDecoder("gemma3_text")
	c.file.layoutOf = func(e gguf.Entry) (l ggufLayout) {
		if strings.HasSuffix(e.Name, "_norm.weight") {
			l.value = zeroCentered
		}
		return l
	}
	if limit := gguf.Get(c.Fields, softCap, 0.0); limit != 0 {
		c.Reject(softCap, "%v is not supported (Google's Gemma 3 has no soft cap: "+
			"use the original model, or a GGUF file that llama.cpp has converted from it)", limit)
	}
	c.only("attn_logit_softcapping", 0.0)
	c.set(map[string]any{
		"rope_theta":            gguf.Get(c.Fields, "rope.freq_base", 1e6),
		"rope_local_base_freq":  gguf.Get(c.Fields, "rope.freq_base_swa", 1e4),
		"sliding_window":        c.size("attention.sliding_window"),
		"query_pre_attn_scalar": gemma3Scalar(c.blocks, c.width, c.heads, c.headDim),
	})
	const pattern = "attention.sliding_window_pattern"
	if _, perBlock := c.Metadata[c.Prefix+pattern].([]bool); !perBlock {
		c.values["sliding_window_pattern"] = c.sizeOr(pattern, gemma3Period)
		return
	}
	var types []string
	for _, sliding := range gguf.Need[[]bool](c.Fields, pattern) {
		if sliding {
			types = append(types, slidingAttention)
		} else {
			types = append(types, fullAttention)
		}
	}
	c.values["layer_types"] = types
}

// gemmaTemplate writes chats in the format of Gemma 3, which has no role for a system prompt, but puts it before the first message.
const gemmaTemplate = `{{- bos_token }}
{%- set has_system = messages[0].role == "system" %}
{%- for message in (messages[1:] if has_system else messages) %}
	{%- if message.role not in ["user", "assistant"] %}{{ raise_exception("Gemma 3 has no role " + message.role) }}{% endif %}
	{{- "<start_of_turn>" + ("user" if message.role == "user" else "model") + "\n" }}
	{%- if loop.first and has_system %}{{ messages[0].content + "\n\n" }}{% endif %}
	{{- message.content | trim }}{{ "<end_of_turn>\n" }}
{%- endfor %}
{%- if add_generation_prompt %}{{ "<start_of_turn>model\n" }}{% endif %}`

// hasGemma2Template reports whether a file of Gemma 3 has the chat template of Gemma 2, which rejects system prompts.
// Ollama's conversion writes that into files without a template, but Ollama serves them with system prompts.
func hasGemma2Template(m gguf.Metadata) bool {
	template, _ := m[templateKey].(string)
	return m["general.architecture"] == "gemma3" && strings.Contains(template, "<start_of_turn>") &&
		strings.Contains(template, "System role not supported")
}

// softCap is the key of a limit of the logits. Ollama's first converter wrote that of Gemma 2 for Gemma 3.
const softCap = "final_logit_softcapping"

// softCapDoubt is the warning for a file that [ggufConfig.keptSoftCap] recognizes.
const softCapDoubt = "the soft cap of 30 in the GGUF file is ignored, since Ollama wrote it by mistake and Google's " +
	"Gemma 3 has none (if this model was trained with one, dlnode's results are wrong)"

// keptSoftCap reports whether a header looks like one of Ollama's first converter after Ollama's later conversion. That
// keeps the soft cap and an existing template, and renames the keys by which the converter is recognized.
func (c *ggufConfig) keptSoftCap() bool {
	return gguf.Get(c.Fields, softCap, 0.0) == 30 && c.Has("rope.freq_base_swa") &&
		!c.Has("attention.sliding_window_pattern") && c.Metadata[c.Prefix+"rope.scaling.type"] != "yarn"
}

// gemma3OfOllama rewrites a header from Ollama's own converter as llama.cpp would have written it, with what Ollama has built in.
func (c *ggufConfig) gemma3OfOllama() {
	certain := c.Has("rope.global.freq_base") || hasGemma2Template(c.Metadata)
	if !certain && c.keptSoftCap() {
		c.file.doubts = append(c.file.doubts, softCapDoubt)
	}
	if certain || c.keptSoftCap() {
		delete(c.Metadata, c.Prefix+softCap)
	}
	vision := c.Has("vision.block_count")
	if !vision && !c.Has("rope.local.freq_base") {
		return
	}
	if c.Metadata[templateKey] == nil && !c.Has("rope.freq_base_swa") {
		c.Metadata[templateKey] = gemmaTemplate
	}
	c.rename("rope.global.freq_base", "rope.freq_base")
	c.rename("rope.local.freq_base", "rope.freq_base_swa")
	c.supply("attention.layer_norm_rms_epsilon", 1e-6)
	const longContext = 131072 // tokens; only the published models with a scaled rotation have as many
	long := c.size("context_length") >= longContext && !numerics.ConvertedGemma.In(c.version)
	if (vision || long) && !c.Has("rope.scaling.type") {
		c.supply("rope.scaling.factor", 8.0)
	}
}
