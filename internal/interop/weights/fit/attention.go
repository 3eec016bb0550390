package fit

import (
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/nn"
)

// role returns the attention projection that a tensor belongs to, or "".
func (l layer) role(t nn.Tensor) string {
	inside := insideOf(t.Name)
	role := inside[strings.LastIndexByte(inside, '/')+1:]
	if role == "attention_output" || slices.Contains(projections, role) {
		return role
	}
	return ""
}

// third names one projection within a fused query/key/value tensor.
func third(part string, i int) string { return part + " of " + projections[i] }

// attentionRecipes returns the recipes for an attention tensor. In dlnode the heads have their own axis:
//
//	query, key, value   kernel [in, heads, dim]   bias [heads, dim]
//	attention_output    kernel [heads, dim, out]  bias [out]
func attentionRecipes(t nn.Tensor, role, what string) []recipe {
	all := unchanged(t, what)
	if what == "bias" {
		all = append(all, unchanged(nn.Tensor{Shape: []int{t.Len}}, "bias")...)
		for i := range projections {
			all = append(all, one(third("bias", i), []int{3 * t.Len}, func(x []float32) []float32 { return x[i*t.Len : (i+1)*t.Len] }))
		}
		return all
	}
	in, out := t.Shape[0], t.Len/t.Shape[0]
	if role == "attention_output" {
		in, out = t.Len/t.Shape[2], t.Shape[2]
	}
	all = append(all,
		one("kernel", []int{in, out}, func(x []float32) []float32 { return x }),
		one("weight", []int{out, in}, func(x []float32) []float32 { return ndarray.Permute(x, []int{out, in}, 1, 0) }))
	for i := range projections {
		all = append(all,
			one(third("kernel", i), []int{in, 3 * out}, func(x []float32) []float32 {
				w := make([]float32, 0, t.Len)
				for row := range in {
					w = append(w, x[(3*row+i)*out:(3*row+i+1)*out]...)
				}
				return w
			}),
			one(third("weight", i), []int{3 * out, in}, func(x []float32) []float32 {
				return ndarray.Permute(x[i*t.Len:(i+1)*t.Len], []int{out, in}, 1, 0)
			}))
	}
	return all
}

// isPositions reports whether a tensor is a position embedding table.
func (l layer) isPositions(t nn.Tensor) bool {
	return l.kind == "position_embedding" || insideOf(t.Name) == "position_embedding"
}

// positionRecipes returns the recipes for a position embedding table. Pretrained tables are usually longer than the samples.
func positionRecipes(t nn.Tensor) []recipe {
	steps, width := t.Shape[0], t.Shape[1]
	alone := func(part string) recipe {
		r := one(part, t.Shape, func(x []float32) []float32 { return firstPositions(x, steps, width) })
		r.longer = true
		return r
	}
	with := recipe{parts: []string{"weight", "segments"}, shapes: [][]int{t.Shape, {1, width}}, longer: true, convert: func(x [][]float32) []float32 {
		table := firstPositions(x[0], steps, width)
		for i := range table {
			table[i] += x[1][i%width]
		}
		return table
	}}
	return []recipe{alone("embeddings"), with, alone("weight")}
}

// firstPositions returns the first rows of a table. RoBERTa's tables start with two reserved rows.
func firstPositions(x []float32, steps, width int) []float32 {
	rows := len(x) / width
	if n := rows - 2; n >= steps && n&(n-1) == 0 {
		x = x[2*width:]
	}
	return x[:steps*width]
}
