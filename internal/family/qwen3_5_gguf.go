package family

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/nn"
)

// deltaNetModules holds GGUF's names for the modules of Qwen3.5 that differ from Llama's.
var deltaNetModules = map[string]string{
	"post_attention_layernorm": "post_attention_norm",
	"linear_attn.in_proj_qkv":  "attn_qkv", "linear_attn.in_proj_z": "attn_gate", "linear_attn.in_proj_a": "ssm_alpha", "linear_attn.in_proj_b": "ssm_beta",
	"linear_attn.conv1d": "ssm_conv1d", "linear_attn.norm": "ssm_norm", "linear_attn.out_proj": "ssm_out",
	"linear_attn.A_log": "ssm_a", "linear_attn.dt_bias": "ssm_dt.bias",
}

// qwen35Architecture describes the model to llama.cpp. Rotary embeddings cover the first rotated elements of a head.
func (n *network) qwen35Architecture(types []string, b nn.TransformerBlock, rotated int, net deltaNet) {
	modules := maps.Clone(llamaModules)
	maps.Copy(modules, deltaNetModules)
	a := n.runsAs("qwen35", len(types), b, modules)
	period, pairs := max(1, slices.Index(types, fullAttention)+1), int32(rotated/2)
	maps.Copy(a.settings, gguf.Metadata{
		"full_attention_interval": period,
		"rope.dimension_count":    rotated,
		"rope.dimension_sections": []int32{(pairs + 2) / 3, (pairs + 1) / 3, pairs / 3, 0}, // the pairs for time, height and width alternate
		"ssm.conv_kernel":         net.kernelSize,
		"ssm.group_count":         net.keyHeads,
		"ssm.state_size":          net.keyDim,
		"ssm.time_step_rank":      net.heads,
		"ssm.inner_size":          net.heads * net.valueDim,
	})
	a.require(slices.Equal(types, periodicTypes(linearAttention, len(types), period-1, period)), "layer_types that repeat")
	a.require(net.keyDim == net.valueDim, "a linear_value_head_dim that equals linear_key_head_dim")
	a.adjust, a.adjustsInputs = net.adjust, "linear_attn.out_proj"
}

// adjust converts a tensor to the layout of llama.cpp.
func (net deltaNet) adjust(t *gguf.Tensor) {
	values := net.heads * net.valueDim
	switch lastName(t.Name) {
	case "attn_norm", "post_attention_norm", "attn_q_norm", "attn_k_norm", "output_norm":
		rewrite(t, func(dst, src []float32) {
			for i, v := range src {
				dst[i] = 1 + v // the norms of llama.cpp are not zero-centered
			}
		})
	case "ssm_a":
		rewrite(t, func(dst, src []float32) {
			kernel.Exp(dst, src)
			kernel.Scale(dst, dst, -1)
		})
		net.tileHeads(t, net.heads, 1)
	case "bias": // of ssm_dt
		net.tileHeads(t, net.heads, 1)
	case "ssm_alpha", "ssm_beta":
		net.tileHeads(t, net.heads*t.Shape[1], t.Shape[1])
	case "ssm_conv1d":
		t.Shape, t.Exact = []int{t.Shape[0], net.kernelSize}, true
		fallthrough
	case "attn_qkv", "attn_gate":
		net.tileHeads(t, t.Shape[0]*t.Shape[1], net.valueDim*t.Shape[1])
	case "ssm_out":
		net.tileHeads(t, values, net.valueDim)
	}
}

// tileHeads reorders the value heads at the end of each span of a tensor. A head has size elements. In transformers,
// the value heads that share a key head are adjacent, whereas llama.cpp cycles through the key heads.
func (net deltaNet) tileHeads(t *gguf.Tensor, span, size int) {
	rewrite(t, func(dst, src []float32) {
		copy(dst, src)
		for first := span - net.heads*size; first < len(src); first += span {
			for head := range net.heads {
				copy(dst[first+head*size:], src[first+net.untiled(head)*size:][:size])
			}
		}
	})
}

// untiled returns the published place of a value head of llama.cpp.
func (net deltaNet) untiled(head int) int {
	return head%net.keyHeads*(net.heads/net.keyHeads) + head/net.keyHeads
}

// lastName returns the last part of a tensor's name, apart from .weight.
func lastName(name string) string {
	name = strings.TrimSuffix(name, ".weight")
	return name[strings.LastIndexByte(name, '.')+1:]
}

// qwen35 translates the GGUF metadata of a Qwen3.5 model into config.json settings, and sets how its tensors are converted.
func (c *ggufConfig) qwen35() {
	c.qwen35OfOllama()
	c.dropDraftBlocks()
	c.rotaryDecoder(qwen35Text)
	gguf.Get[[]int32](c.Fields, "rope.dimension_sections", nil) // the three positions of a token differ only in images
	net := deltaNet{keyHeads: c.size("ssm.group_count"), keyDim: c.size("ssm.state_size"), heads: c.size("ssm.time_step_rank"), kernelSize: c.size("ssm.conv_kernel")}
	net.valueDim = net.keyDim
	c.only("ssm.inner_size", net.heads*net.valueDim)
	c.set(map[string]any{
		"full_attention_interval": c.sizeOr("full_attention_interval", 4), "partial_rotary_factor": float64(c.size("rope.dimension_count")) / float64(c.headDim),
		"linear_num_key_heads": net.keyHeads, "linear_key_head_dim": net.keyDim, "linear_num_value_heads": net.heads,
		"linear_value_head_dim": net.valueDim, "linear_conv_kernel_dim": net.kernelSize,
	})
	c.recurrentLayers()
	c.file.layoutOf = net.layoutOf
}

// recurrentLayers reads which blocks have linear attention, if the file lists them. The list overrides full_attention_interval, and
// also covers the blocks for multi-token prediction.
func (c *ggufConfig) recurrentLayers() {
	const key = "attention.recurrent_layers"
	if !c.Has(key) {
		return
	}
	recurrent := gguf.Need[[]bool](c.Fields, key)
	if all := c.size("block_count"); len(recurrent) != all {
		c.Reject(key, "got %d values for %d blocks", len(recurrent), all)
		return
	}
	types := slices.Repeat([]string{fullAttention}, c.blocks)
	for i := range types {
		if recurrent[i] {
			types[i] = linearAttention
		}
		if recurrent[i] != c.file.has(fmt.Sprintf("blk.%d.ssm_a", i)) {
			c.Reject(key, "block %d is listed with %s, unlike its tensors", i, types[i])
		}
	}
	c.values["layer_types"] = types
}

// dropDraftBlocks removes the last blocks if they are for multi-token prediction, which only serves speculative decoding.
func (c *ggufConfig) dropDraftBlocks() {
	const key = "nextn_predict_layers"
	drafts := gguf.Get(c.Fields, key, 0)
	if drafts < 0 || drafts >= c.blocks {
		c.Reject(key, "got %d, want fewer than the %d blocks", drafts, c.blocks)
		return
	}
	c.blocks -= drafts
	c.file.drop(func(e gguf.Entry) bool {
		var block int
		_, err := fmt.Sscanf(e.Name, "blk.%d.", &block)
		return err == nil && block >= c.blocks && block < c.blocks+drafts
	})
}

// layoutOf returns how to convert a GGUF tensor of a Qwen3.5 model back to its published values and order.
func (net deltaNet) layoutOf(e gguf.Entry) (l ggufLayout) {
	width := ndarray.Size(e.Shape[1:])
	tiled := func(span, size int) {
		if net.heads > net.keyHeads {
			l.span, l.count, l.size, l.place = span, net.heads, size, net.untiled
		}
	}
	switch lastName(e.Name) {
	case "attn_norm", "post_attention_norm", "attn_q_norm", "attn_k_norm", "output_norm":
		l.value = zeroCentered
	case "ssm_a":
		l.value = func(x float32) float32 { return float32(fmath.Log(float64(-x))) }
		fallthrough
	case "bias", "ssm_alpha", "ssm_beta":
		tiled(net.heads*width, width)
	case "ssm_conv1d":
		l.shape = []int{e.Shape[0], 1, width}
		fallthrough
	case "attn_qkv", "attn_gate":
		tiled(e.Shape[0]*width, net.valueDim*width)
	case "ssm_out":
		tiled(net.heads*net.valueDim, net.valueDim)
	}
	return l
}

// qwen35OfOllama rewrites a header from Ollama's own converter as llama.cpp would have written it. It removes the keys about images, and
// the zeros that stand for blocks with linear attention.
func (c *ggufConfig) qwen35OfOllama() {
	for _, key := range []string{"mrope_sections", "rope.mrope_section", "rope.mrope_interleaved", "image_token_id", "vision_start_token_id", "vision_end_token_id"} {
		delete(c.Metadata, c.Prefix+key)
	}
	const keyHeads = "attention.head_count_kv"
	if each, ok := c.Metadata[c.Prefix+keyHeads].([]int32); ok {
		c.Metadata[c.Prefix+keyHeads] = slices.DeleteFunc(each, func(n int32) bool { return n == 0 })
	}
	linear := 0 // blocks before the first with full attention; once Ollama has converted a file, only its tensors tell
	for c.file.has(fmt.Sprintf("blk.%d.ssm_a", linear)) {
		linear++
	}
	c.supply("full_attention_interval", linear+1)
	c.only("ssm.v_head_reordered", true)
	for i, e := range c.file.Reader.Tensors {
		if strings.HasSuffix(e.Name, ".ssm_dt") {
			c.file.Reader.Tensors[i].Name += ".bias"
		}
	}
	c.file.drop(func(e gguf.Entry) bool { return strings.HasPrefix(e.Name, "mtp.") })
}
