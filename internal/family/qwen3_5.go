package family

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

func init() {
	register("qwen3_5", qwen35WithVision)
	register(qwen35Text, qwen35)
}

const (
	qwen35Text      = "qwen3_5_text"
	linearAttention = "linear_attention" // a value of layer_types
)

// qwen35WithVision describes the text model in the published layout of Qwen3.5. The vision part is dropped, and an export has the layout
// of the text model alone, as in AutoModelForCausalLM.
func qwen35WithVision(d *directory, n *network) {
	c := d.config
	for _, key := range []string{"text_config", "vision_config", "image_token_id", "video_token_id", "vision_start_token_id", "vision_end_token_id"} {
		c.harmless(key)
		n.edits[key] = nil
	}
	text := c.section("text_config")
	for key, value := range text.values {
		c.values[key] = value
		if _, replaced := n.edits[key]; !replaced {
			n.edits[key] = value
		}
	}
	text.values = nil
	rejectQuantized(c)
	n.Type, n.edits["model_type"] = qwen35Text, qwen35Text
	qwen35(d, n)
}

// qwen35 describes the dense text models of Qwen3.5. Most of their blocks are Gated DeltaNets (Yang et al. 2025), and the others have the
// attention of Qwen3 with a gate on its output.
func qwen35(d *directory, n *network) {
	c := d.config
	c.harmless("attention_dropout", "mamba_ssm_dtype", "mtp_num_hidden_layers", "mtp_use_dedicated_embeddings")
	n.edits["mtp_num_hidden_layers"] = nil // the layers for multi-token prediction are dropped
	c.only("attn_output_gate", true)
	c.only("attention_bias", false)
	c.only("mlp_only_layers", []int{})
	c.only("hidden_act", "silu")
	n.exportAs("Qwen3_5ForCausalLM")
	n.Head, n.Length, n.Width = Language, c.size("max_position_embeddings", 32768), c.size("hidden_size", 4096)
	n.norms = norms{epsilon: c.number("rms_norm_eps", 1e-6, minEpsilon, 1), rms: true, zeroCentered: true}
	n.LoraLayers = []string{"query", "value", "query_key_value"}
	n.Projections = []string{"query_key_value", "attention_gate", "time_step", "beta"}
	t := nn.NewTransformerDecoder(c.size("intermediate_size", 12288), c.size("num_attention_heads", 16)).TransformerBlock
	t.NumKeyValueHeads, t.KeyDim = c.keyHeads(t.NumHeads, 4, 256)
	rope, net := partialRotary(c, t.KeyDim), readDeltaNet(c)
	t.Rotary = rope.MaxWavelength
	blocks, period := c.count("num_hidden_layers", 32), c.count("full_attention_interval", 4)
	types := c.layerTypes(linearAttention, blocks, period-1, period)
	if !slices.Contains(types, fullAttention) || !slices.Contains(types, linearAttention) {
		c.reject("layer_types", "both %s and %s", fullAttention, linearAttention)
	}

	base := n.base("model.")
	tokens := n.embeddings(base+"embed_tokens", c.size("vocab_size", 248320))
	for i, kind := range types {
		b, x := n.block(blockName(i), fmt.Sprintf("%slayers.%d.", base, i)), blockInput

		h := b.norm(x, "self_attention_layer_norm", "input_layernorm")
		if kind == linearAttention {
			x = b.residual(x, b.deltaNet(h, net))
		} else {
			x = b.residual(x, b.gatedAttention(h, t, rope))
		}

		h = b.norm(x, "feedforward_layer_norm", "post_attention_layernorm")
		b.residual(x, b.gated(h, "mlp.gate_proj", "mlp.up_proj", "mlp.down_proj", false, t.IntermediateDim, "swish"))
	}
	n.addNorm(base+"norm", "output_norm")
	n.languageHead(d, tokens.InputDim, get(c, "tie_word_embeddings", false))
	n.qwen35Architecture(types, t, rope.Dim, net)
}

// partialRotary reads rotary position embeddings that cover a part of each head.
func partialRotary(c *settings, headDim int) nn.RotaryEmbedding {
	s := c.section("rope_parameters")
	c.only("rope_scaling", nil)
	s.only("rope_type", "default")
	s.harmless("mrope_section", "mrope_interleaved") // the three positions of a token differ only in images
	number := func(key string, fallback, least, most float64) float64 {
		c.harmless(key)
		if !s.has(key) {
			return c.number(key, fallback, least, most)
		}
		return s.number(key, fallback, least, most)
	}
	r := nn.RotaryEmbedding{MaxWavelength: number("rope_theta", 10000, 1, 1e12), Dim: int(float64(headDim) * number("partial_rotary_factor", 0.25, 0, 1))}
	if r.Dim == 0 || r.Dim%2 != 0 {
		s.reject("partial_rotary_factor", "a fraction that leaves an even number of the %d elements of a head", headDim)
	}
	return r
}

// gatedAttention is self-attention whose projection of the queries also computes a gate for the output of each head.
func (b *block) gatedAttention(x string, t nn.TransformerBlock, rope nn.RotaryEmbedding) string {
	both := b.projection(x, "query", "self_attn.q_proj", false, t.NumHeads, 2*t.KeyDim)
	q := b.push(&nn.Slice{Size: t.KeyDim, Place: b.place("query_slice", both)})
	q = b.rotary(b.norm(q, "query_norm", "self_attn.q_norm"), rope)
	k := b.projection(x, "key", "self_attn.k_proj", false, t.NumKeyValueHeads, t.KeyDim)
	k = b.rotary(b.norm(k, "key_norm", "self_attn.k_norm"), rope)
	v := b.projection(x, "value", "self_attn.v_proj", false, t.NumKeyValueHeads, t.KeyDim)
	h := b.attention(nn.DotProductAttention{UseCausalMask: true}, q, k, v)
	gates := b.push(&nn.Slice{Start: t.KeyDim, Size: t.KeyDim, Place: b.place("attention_gate", both)})
	return b.projection(b.gate(h, gates, "sigmoid"), "attention_output", "self_attn.o_proj", false, b.n.Width)
}

// deltaNet holds the sizes of a Gated DeltaNet.
type deltaNet struct{ keyHeads, keyDim, heads, valueDim, kernelSize int }

func readDeltaNet(c *settings) deltaNet {
	net := deltaNet{
		keyHeads: c.size("linear_num_key_heads", 16), keyDim: c.size("linear_key_head_dim", 128),
		heads: c.size("linear_num_value_heads", 32), valueDim: c.size("linear_value_head_dim", 128), kernelSize: c.count("linear_conv_kernel_dim", 4),
	}
	if net.heads%net.keyHeads != 0 {
		c.reject("linear_num_key_heads", "a divisor of linear_num_value_heads (%d)", net.heads)
	}
	return net
}

// deltaNet is the linear attention of a Gated DeltaNet.
func (b *block) deltaNet(x string, net deltaNet) string {
	const module = "linear_attn."
	published, ours := b.published+module, b.spec.Name+"/"

	qkv := b.dense(x, "query_key_value", module+"in_proj_qkv", false, 2*net.keyHeads*net.keyDim+net.heads*net.valueDim, "linear")
	conv := nn.NewCausalConv1D(net.kernelSize)
	conv.Common = b.common("convolution", qkv)
	b.n.tensor(published+"conv1d.weight", []int{2, 1, 0}, ours+"convolution/kernel")
	qkv = b.activation(b.push(conv), "swish")

	// The decay is e^A_log·softplus(in_proj_a(x) + dt_bias).
	step, rate := nn.NewDense(net.heads, "softplus"), nn.NewLayerScale()
	step.Common = b.common("time_step", x)
	b.n.linearWith(published+"in_proj_a", ours+"time_step", false)
	b.n.tensor(published+"dt_bias", nil, ours+"time_step/bias")
	rate.Logarithmic, rate.Common = true, b.common("decay", b.push(step))
	b.n.tensor(published+"A_log", nil, ours+"decay/gamma")
	decay := b.push(rate)

	beta := b.dense(x, "beta", module+"in_proj_b", false, net.heads, "sigmoid")
	h := b.push(&nn.GatedDeltaRule{NumKeyHeads: net.keyHeads, KeyDim: net.keyDim, Place: b.place("delta_rule", qkv, decay, beta)})
	norm := b.n.normalization(published+"norm", ours+"delta_rule_norm", b.common("delta_rule_norm", h)).(*nn.RMSNormalization)
	norm.ZeroCentered = false // unlike all other norms of the model
	h = b.push(norm)
	gates := b.projection(x, "attention_gate", module+"in_proj_z", false, net.heads, net.valueDim)
	return b.projection(b.gate(h, gates, "swish"), "attention_output", module+"out_proj", false, b.n.Width)
}
