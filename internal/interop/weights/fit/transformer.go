package fit

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/nn"
)

// A transformer consists of many small layers, and each model family names them differently. In dlnode they are sublayers of a block,
// with the names of Keras Hub:
//
//	BERT, RoBERTa    encoder.layer.2.attention.self.query.weight    ─┐
//	DistilBERT       transformer.layer.2.attention.q_lin.weight     ─┤
//	GPT-2            h.2.attn.c_attn.weight, all three in one        ─┼─► third block of the model/self_attention_layer/query/kernel
//	PyTorch          layers.2.self_attn.in_proj_weight, the same     ─┤
//	Keras Hub        transformer_layer_2/self_attention_layer/query/kernel, with a rule for the name of the block
//
// Blocks are matched by index, so their names need not match the file's. A name that does match a layer of the model has precedence.

// block matches names within one of a stack of blocks.
var block = regexp.MustCompile(`(?:^|\.)(?:layer|layers|h)\.(\d+)\.(.+)$`)

// blockLayers maps each family's sublayer names to dlnode's.
var blockLayers = map[string]string{
	"attention.output.LayerNorm": attentionNorm, "sa_layer_norm": attentionNorm, "ln_1": attentionNorm, "norm1": attentionNorm,
	"intermediate.dense": firstDense, "ffn.lin1": firstDense, "mlp.c_fc": firstDense, "linear1": firstDense,
	"output.dense": secondDense, "ffn.lin2": secondDense, "mlp.c_proj": secondDense, "linear2": secondDense,
	"output.LayerNorm": secondNorm, "output_layer_norm": secondNorm, "ln_2": secondNorm, "norm2": secondNorm,
}

// The sublayers of a block.
const (
	attentionNorm = "self_attention_layer_norm"
	firstDense    = "feedforward_intermediate_dense"
	secondDense   = "feedforward_output_dense"
	secondNorm    = "feedforward_layer_norm"
)

// attentionLayers maps each family's projection names, relative to the attention module, to dlnode's.
var attentionLayers = map[string]string{
	"self.query": "query", "q_lin": "query", "q_proj": "query",
	"self.key": "key", "k_lin": "key", "k_proj": "key",
	"self.value": "value", "v_lin": "value", "v_proj": "value",
	"output.dense": "attention_output", "out_lin": "attention_output", "out_proj": "attention_output", "c_proj": "attention_output",
}

// projections lists the parts of a fused query/key/value tensor, in order.
var projections = []string{"query", "key", "value"}

// aroundBlocks finds the layers before and after the blocks, by the suffix of their names in the file.
var aroundBlocks = map[string]func([]layer) (target name, ok bool){
	"word_embeddings": words, "wte": words,
	"position_embeddings": positions, "wpe": positions,
	"token_type_embeddings": segments,
	"embeddings.LayerNorm":  normBefore, "ln_f": normAfter,
}

func isBlock(l layer) bool { return l.kind == "transformer_encoder" || l.kind == "transformer_decoder" }

// targetsOf returns where a tensor of the file belongs in the model. full is its name, or "" if a rule has set the layer.
func targetsOf(n name, full string, layers []layer) []name {
	path, part := split(strings.TrimSuffix(full, ":0"))
	for _, l := range layers {
		if rest, ok := l.cut(path); ok {
			if targets := l.inner(rest, part); targets != nil {
				return targets
			}
		}
	}
	if full == "" || slices.ContainsFunc(layers, func(l layer) bool { return l.name == n.layer }) || !slices.ContainsFunc(layers, isBlock) {
		return []name{n}
	}
	if m := block.FindStringSubmatch(path); m != nil {
		at, err := strconv.Atoi(m[1])
		for _, l := range layers {
			if !isBlock(l) {
				continue
			}
			if at == 0 && err == nil {
				if targets := l.inner(m[2], part); targets != nil {
					return targets
				}
			}
			at--
		}
		return []name{n}
	}
	for end, find := range aroundBlocks { // at most one matches
		if path != end && !strings.HasSuffix(path, "."+end) {
			continue
		}
		if target, ok := find(layers); ok {
			target.part = cmp.Or(target.part, part)
			return []name{target}
		}
	}
	return []name{n}
}

// words finds the token embedding table.
func words(layers []layer) (name, bool) {
	return findTensor(layers, func(l layer, t nn.Tensor) bool { return strings.HasSuffix(t.Name, "/embeddings") && !l.isPositions(t) })
}

// positions finds the position embedding table.
func positions(layers []layer) (name, bool) { return findTensor(layers, layer.isPositions) }

func findTensor(layers []layer, matches func(layer, nn.Tensor) bool) (name, bool) {
	for _, l := range layers {
		for _, t := range l.tensors {
			if matches(l, t) {
				return name{layer: l.name, inside: insideOf(t.Name)}, true
			}
		}
	}
	return name{}, false
}

// segments finds the target of the token type embeddings. Models here have a single segment, so the embedding of the first type is
// added to each position embedding.
func segments(layers []layer) (name, bool) {
	target, ok := positions(layers)
	target.part = "segments"
	return target, ok
}

// normBefore finds the normalization before the first block.
func normBefore(layers []layer) (name, bool) {
	first := slices.IndexFunc(layers, isBlock)
	if first == 0 || !isNormalization(layers[first-1]) {
		return name{}, false
	}
	return name{layer: layers[first-1].name}, true
}

// normAfter finds the normalization after the last block.
func normAfter(layers []layer) (name, bool) {
	for i, l := range layers {
		if i > 0 && isNormalization(l) && isBlock(layers[i-1]) {
			return name{layer: l.name}, true
		}
	}
	return name{}, false
}

func isNormalization(l layer) bool {
	return l.kind == "layer_normalization" || l.kind == "rms_normalization"
}

// cut returns the rest of a path after the name of a composite layer.
func (l layer) cut(path string) (rest string, ok bool) {
	if !l.composite() {
		return "", false
	}
	for at := 0; at+len(l.name) <= len(path); at++ {
		begins := at == 0 || strings.ContainsRune("/.", rune(path[at-1]))
		rest, has := strings.CutPrefix(path[at:], l.name)
		if begins && has && (rest == "" || strings.ContainsRune("/.", rune(rest[0]))) {
			return strings.TrimLeft(rest, "/."), true
		}
	}
	return "", false
}

// composite reports whether a layer consists of sublayers with their own tensors.
func (l layer) composite() bool {
	return isBlock(l) || l.kind == "multi_head_attention" || l.kind == "token_and_position_embedding"
}

// inner returns the targets of a tensor inside a layer, or nil if it is unknown.
func (l layer) inner(rest, part string) []name {
	rest = strings.ReplaceAll(rest, "/", ".")
	for _, t := range l.tensors {
		if inside := insideOf(t.Name); strings.ReplaceAll(inside, "/", ".") == rest {
			return []name{{l.name, inside, part}}
		}
	}
	attention := l.attention()
	if attention == "" && l.kind != "multi_head_attention" {
		return nil
	}
	if inside, ok := blockLayers[rest]; ok && isBlock(l) {
		return []name{{l.name, inside, orientation(rest, part)}}
	}
	if isBlock(l) { // the rest belongs to its attention
		found := false
		for _, prefix := range []string{"attention", "attn", "self_attn"} {
			if after, ok := strings.CutPrefix(rest, prefix); ok && (after == "" || after[0] == '.') {
				rest, found = strings.TrimPrefix(after, "."), true
				break
			}
		}
		if !found {
			return nil
		}
	}
	if inside, ok := attentionLayers[rest]; ok {
		return []name{{l.name, attention + inside, orientation(rest, part)}}
	}
	if joined, ok := strings.CutPrefix(part, "in_proj_"); ok && rest == "" {
		return fusedTargets(l.name, attention, joined)
	}
	if rest == "c_attn" {
		return fusedTargets(l.name, attention, orientation(rest, part))
	}
	return nil
}

// fusedTargets returns the targets of a fused query/key/value tensor.
func fusedTargets(layer, attention, part string) (all []name) {
	for i, p := range projections {
		all = append(all, name{layer, attention + p, third(part, i)})
	}
	return all
}

// orientation returns the part name that reflects the axis order: GPT-2's "weight" tensors are laid out like kernels.
func orientation(layer, part string) string {
	if part == "weight" && strings.HasPrefix(layer[strings.LastIndexByte(layer, '.')+1:], "c_") {
		return "kernel"
	}
	return part
}

// attention returns the prefix of the attention projections among a block's tensor names.
func (l layer) attention() string {
	for _, t := range l.tensors {
		if before, ok := strings.CutSuffix(insideOf(t.Name), "query"); ok {
			return before
		}
	}
	return ""
}

// insideOf returns the components of a tensor name between the layer and the part; see [name].
func insideOf(tensor string) string {
	scopes := strings.Split(tensor, "/")
	if len(scopes) < 3 {
		return ""
	}
	if way, _, _ := strings.Cut(scopes[1], "_"); len(scopes) == 3 && (way == "forward" || way == "backward") {
		return way
	}
	return strings.Join(scopes[1:len(scopes)-1], "/")
}
