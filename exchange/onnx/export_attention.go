package onnx

import (
	"cmp"
	"math"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/nn"
)

func (e *exporter) multiHeadAttention(l *nn.MultiHeadAttention, at site) (*value, error) {
	query := at.in[0]
	values, keys := query, query
	if len(at.in) > 1 {
		values, keys = at.in[1], at.in[len(at.in)-1]
	}
	return e.attend(l, at.tensors, query, values, keys), nil
}

// attend converts an attention layer whose tensor names start with name.
//
//	q [batch, heads, queries, dim]   k [batch, groups, dim, keys]   v [batch, groups, keys, dim]
//
// Heads that share keys are adjacent, so stacking the queries of a group gives one matrix product per group.
func (e *exporter) attend(l *nn.MultiHeadAttention, name string, query, values, keys *value) *value {
	groups, valueDim := cmp.Or(l.NumKeyValueHeads, l.NumHeads), cmp.Or(l.ValueDim, l.KeyDim)
	steps, seen := query.shape[0], values.shape[0]
	q := e.heads(query, name+"/query", l.NumHeads, l.KeyDim, l.Rotary, l.RotaryScaling)
	k := e.heads(keys, name+"/key", groups, l.KeyDim, l.Rotary, l.RotaryScaling)
	v := e.heads(values, name+"/value", groups, valueDim, 0, nn.RotaryScaling{})
	q = e.on("Mul", q, e.scalar(float32(1/math.Sqrt(float64(l.KeyDim)))))
	k = e.node("Transpose", []string{k}, integers("perm", 0, 1, 3, 2))
	together := func(x string, width int) string { // the heads of a group
		if groups == l.NumHeads {
			return x
		}
		return e.reshape(x, groups, l.NumHeads/groups*steps, width)
	}
	apart := func(x string, width int) string {
		if groups == l.NumHeads {
			return x
		}
		return e.reshape(x, l.NumHeads, steps, width)
	}
	p := e.attentionWeights(apart(e.on("MatMul", together(q, l.KeyDim), k), seen), l.UseCausalMask, steps, seen, cmp.Or(values.mask, keys.mask))
	y := apart(e.on("MatMul", together(p, seen), v), valueDim)
	y = e.reshape(e.node("Transpose", []string{y}, integers("perm", 0, 2, 1, 3)), steps, l.NumHeads*valueDim)
	return &value{shape: query.shape, last: e.project(y, name+"/attention_output", l.NumHeads*valueDim, query.shape[1]), mask: query.mask}
}

// attentionWeights applies the masks and softmax to the scores. Masked keys get weight 0, even if all keys of a query are masked.
func (e *exporter) attentionWeights(scores string, causal bool, queries, keys int, m *mask) string {
	visible := ""
	if causal {
		triangle := make([]float32, queries*keys)
		for i := range queries {
			for j := range min(i+1, keys) {
				triangle[i*keys+j] = 1
			}
		}
		visible = e.floats(e.scope+"/causal", []int{queries, keys}, triangle)
	}
	if m != nil {
		real := e.on("Unsqueeze", e.cast(m.steps, onnxpb.TensorProto_FLOAT), e.ints(1, 2))
		if visible != "" {
			real = e.on("Mul", real, visible)
		}
		visible = real
	}
	softmax := func(x string) string { return e.node("Softmax", []string{x}, integer("axis", -1)) }
	if visible == "" {
		return softmax(scores)
	}
	const far = 1e9
	p := softmax(e.on("Add", scores, e.on("Mul", e.on("Sub", visible, e.scalar(1)), e.scalar(far))))
	if m != nil {
		p = e.on("Mul", p, visible)
	}
	return p
}

// heads returns a projection [batch, heads, steps, dim], with rotary position embeddings if wavelength is positive.
func (e *exporter) heads(v *value, name string, heads, dim int, wavelength float64, scaling nn.RotaryScaling) string {
	steps := v.shape[0]
	x := e.reshape(e.project(e.asLast(v), name, v.shape[1], heads*dim), steps, heads, dim)
	if wavelength > 0 {
		x = e.rotated(x, steps, dim, wavelength, scaling)
	}
	return e.node("Transpose", []string{x}, integers("perm", 0, 2, 1, 3))
}

// project computes x·kernel + bias with the heads concatenated.
func (e *exporter) project(x, name string, in, out int) string {
	kernel, _ := checkpoint.Find(e.weights, name+"/kernel")
	x = e.on("MatMul", x, e.floats(name+"/kernel", []int{in, out}, kernel.Data))
	if bias, ok := checkpoint.Find(e.weights, name+"/bias"); ok {
		x = e.on("Add", x, e.floats(name+"/bias", []int{out}, bias.Data))
	}
	return x
}

// rotated applies rotary embeddings to x [batch, steps, heads, dim] as x·cos + swapped·sin, where swapped has the two halves of each
// vector exchanged and sin includes the sign.
func (e *exporter) rotated(x string, steps, dim int, wavelength float64, scaling nn.RotaryScaling) string {
	turns, half := make([]float32, steps*dim), dim/2
	kernel.RotaryScaling(scaling).Table(turns, dim, wavelength)
	var cos, sin []float32
	for t := range steps {
		c, s := turns[t*dim:][:half], turns[t*dim+half:][:half]
		cos = slices.Concat(cos, c, c)
		for _, v := range s {
			sin = append(sin, -v)
		}
		sin = append(sin, s...)
	}
	var other []int
	for i := range dim {
		other = append(other, (i+half)%dim)
	}
	table := func(name string, data []float32) string {
		return e.floats(e.scope+"/"+name, []int{steps, 1, dim}, data)
	}
	swapped := e.node("Gather", []string{x, e.ints(other...)}, integer("axis", 3))
	return e.on("Add", e.on("Mul", x, table("cos", cos)), e.on("Mul", swapped, table("sin", sin)))
}
