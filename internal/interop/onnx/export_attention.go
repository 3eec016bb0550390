package onnx

import (
	"cmp"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// projection multiplies with the axes of a timestep merged.
func (e *exporter) projection(l *nn.Projection, at site) *value {
	in, units := at.in[0], volume(l.OutputShape)
	x, features := e.asLast(in), volume(in.shape[1:])
	if len(in.shape) > 2 {
		x = e.reshape(x, in.shape[0], features)
	}
	kernel, _ := e.tensor(at, "kernel")
	x = e.on("MatMul", x, e.floats(kernel.Name, []int{features, units}, kernel.Data))
	if bias, ok := e.tensor(at, "bias"); ok {
		x = e.on("Add", x, e.floats(bias.Name, []int{units}, bias.Data))
	}
	if len(at.output) > 2 {
		x = e.reshape(x, at.output...)
	}
	return &value{shape: at.output, last: x, mask: in.mask}
}

// dotProductAttention computes with the heads as the leading axis:
//
//	q [batch, heads, queries, dim]   k [batch, groups, dim, keys]   v [batch, groups, keys, dim]
//
// Heads that share keys are adjacent, so stacking the queries of a group gives one matrix product per group.
func (e *exporter) dotProductAttention(l *nn.DotProductAttention, at site) *value {
	query, keys, values := at.in[0], at.in[1], at.in[2]
	steps, heads, dim := query.shape[0], query.shape[1], query.shape[2]
	seen, groups, valueDim := values.shape[0], values.shape[1], values.shape[2]
	q := e.on("Mul", e.transpose(e.asLast(query), 0, 2, 1, 3), e.scalar(float32(1/math.Sqrt(float64(dim)))))
	k, v := e.transpose(e.asLast(keys), 0, 2, 3, 1), e.transpose(e.asLast(values), 0, 2, 1, 3)
	together := func(x string, width int) string { // the heads of a group
		if groups == heads {
			return x
		}
		return e.reshape(x, groups, heads/groups*steps, width)
	}
	apart := func(x string, width int) string {
		if groups == heads {
			return x
		}
		return e.reshape(x, heads, steps, width)
	}
	scores := apart(e.on("MatMul", together(q, dim), k), seen)
	if len(at.in) > 3 {
		places := byDistance(steps, seen, func(d int) int64 { return int64(seen - 1 + d) })
		indices := e.constant(fmt.Sprintf("constant/distances_%d", seen), onnxpb.Int64, []int{steps, seen}, places)
		scores = e.on("Add", scores, e.node("Gather", []string{e.asLast(at.in[3]), indices}, integer("axis", 2)))
	}
	p := e.attentionWeights(scores, l, steps, seen, cmp.Or(values.mask, keys.mask))
	y := apart(e.on("MatMul", together(p, seen), v), valueDim)
	return &value{shape: at.output, last: e.transpose(y, 0, 2, 1, 3), mask: query.mask}
}

// byDistance returns a matrix [queries, keys] whose elements depend on the distance from the query to the key.
func byDistance[T any](queries, keys int, of func(d int) T) []T {
	all := make([]T, queries*keys)
	for i := range all {
		all[i] = of(i%keys - i/keys)
	}
	return all
}

// relativePositionBias is a constant, repeated for each sample.
func (e *exporter) relativePositionBias(l *nn.RelativePositionBias, at site) *value {
	table, _ := e.tensor(at, "embeddings")
	var biases []float32
	for h := range l.NumHeads {
		for _, bucket := range l.Buckets(at.in[0].shape[0]) {
			biases = append(biases, table.Data[bucket*l.NumHeads+h])
		}
	}
	batch := e.on("Slice", e.on("Shape", e.asLast(at.in[0])), e.ints(0), e.ints(1))
	shape := e.node("Concat", []string{batch, e.ints(at.output...)}, integer("axis", 0))
	return &value{shape: at.output, last: e.on("Expand", e.floats(table.Name, at.output, biases), shape)}
}

// attentionWeights applies the masks and softmax to the scores. Masked keys get weight 0, even if all keys of a query are masked.
func (e *exporter) attentionWeights(scores string, l *nn.DotProductAttention, queries, keys int, m *mask) string {
	visible := ""
	if l.UseCausalMask || l.Window > 0 {
		band := byDistance(queries, keys, func(d int) float32 {
			outsideWindow := l.Window > 0 && max(d, -d) >= l.Window
			if l.UseCausalMask && d > 0 || outsideWindow {
				return 0
			}
			return 1
		})
		visible = e.floats(fmt.Sprintf("constant/visible_%dx%d_%t_%d", queries, keys, l.UseCausalMask, l.Window), []int{queries, keys}, band)
	}
	if m != nil {
		real := e.on("Unsqueeze", e.cast(m.steps, onnxpb.Float), e.ints(1, 2))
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

// rotaryEmbedding computes x·cos + swapped·sin for x [batch, steps, heads, dim], where swapped has the two halves of each vector exchanged
// and sin includes the sign. Layers with the same settings share the tables.
func (e *exporter) rotaryEmbedding(l *nn.RotaryEmbedding, at site) *value {
	x, steps, dim := e.asLast(at.in[0]), at.output[0], at.output[2]
	turns, half := make([]float32, steps*dim), dim/2
	kernel.RotaryScaling(l.Scaling).Table(turns, dim, l.MaxWavelength)
	var cos, sin []float32
	for t := range steps {
		c, s := turns[t*dim:][:half], turns[t*dim+half:][:half]
		cos = append(append(cos, c...), c...)
		for _, v := range s {
			sin = append(sin, -v)
		}
		sin = append(sin, s...)
	}
	var other []int
	for i := range dim {
		other = append(other, (i+half)%dim)
	}
	s := l.Scaling
	settings := fmt.Sprintf("_%dx%d_%g_%g_%g_%g_%d", steps, dim, l.MaxWavelength, s.Factor, s.LowFrequencyFactor, s.HighFrequencyFactor, s.OriginalLength)
	if s.YarnAttention != 0 {
		settings += fmt.Sprintf("_%g", s.YarnAttention)
	}
	table := func(name string, data []float32) string {
		return e.floats("constant/"+name+settings, []int{steps, 1, dim}, data)
	}
	swapped := e.node("Gather", []string{x, e.ints(other...)}, integer("axis", 3))
	y := e.on("Add", e.on("Mul", x, table("cos", cos)), e.on("Mul", swapped, table("sin", sin)))
	return &value{shape: at.output, last: y, mask: at.in[0].mask}
}
