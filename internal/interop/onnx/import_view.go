package onnx

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

// A view has the elements of another term, its base, in the same ONNX order, but in a different shape. Operators that only change the
// shape return views and append no layer. The next operator decides which layout it needs, and calls arranged.

// view returns x with the ONNX sample shape dims, and with the batch at the given axis.
func (r *importer) view(n *node, x *term, dims []int, batch int) *term {
	if x.order == viewed {
		x = x.base
	}
	units, ok := map[int]order{1: plain, 2: unitColumn, 3: pooled}[len(dims)]
	switch {
	case batch > 0:
	case slices.Equal(dims, x.dims()):
		return x
	case len(x.shape) == 1 && ok && dims[0] == x.shape[0]: // a vector with axes of size 1
		out := *x
		out.layer, out.name, out.maker, out.order = r.output(x), "", nil, units
		return &out
	case len(dims) == 1:
		return r.flattened(n, x)
	}
	return &term{name: x.name, order: viewed, base: x, shape: dims, batch: batch}
}

// flattened flattens each sample.
func (r *importer) flattened(n *node, x *term) *term {
	out := r.signPreserving(nn.NewFlatten(), moduleOf(n.Name), plain, []int{volume(x.shape)}, x)
	if x.swapped() > 0 {
		out.order, out.shape = flat, x.shape
	}
	return out
}

// swapped returns the number of channels if the layer's output has its elements in another order than the ONNX value, and 0 otherwise.
func (t *term) swapped() int {
	if last := len(t.shape) - 1; (t.order == first || t.order == flat) && t.shape[last] > 1 && volume(t.shape[:last]) > 1 {
		return t.shape[last]
	}
	return 0
}

// arrangement identifies a result of [importer.arranged].
type arrangement struct {
	of    *term
	order order
}

// arranged returns a term in the order plain or first. It appends the permute and reshape layers that this requires.
func (r *importer) arranged(t *term, want order) *term {
	if t.order == want {
		return t
	}
	if out := r.arrangements[arrangement{t, want}]; out != nil {
		return out
	}
	x, dims := t, t.dims()
	if t.order == viewed {
		x = t.base
	}
	out := &term{name: t.name, order: want, shape: dims, layer: r.output(x), maker: x.maker, function: x.function, data: x.data, nonNegative: x.nonNegative}
	if want == first {
		out.shape = slices.Concat(dims[1:], dims[:1])
	}
	shape := x.shape // of out.layer
	if x.order == flat {
		shape = x.dims()
	}
	push := func(l nn.LayerSpec, to []int) {
		out.layer, out.maker, out.function, shape = r.push(l, l.Kind(), out), l, "", to
	}
	reshape := func(to []int) {
		if !slices.Equal(shape, to) {
			push(nn.NewReshape(to...), to)
		}
	}
	if from, to := x.swapped(), out.swapped(); from != to {
		if last := len(x.shape) - 1; from > 0 {
			reshape(x.shape)
			push(&nn.Permute{Dims: toFront(last + 1)}, slices.Concat(x.shape[last:], x.shape[:last]))
		}
		if to > 0 {
			reshape(dims)
			push(&nn.Permute{Dims: toBack(len(dims))}, out.shape)
		}
	}
	reshape(out.shape)
	r.arrangements[arrangement{t, want}] = out
	return out
}

// span returns the integers from lo to hi, inclusive.
func span(lo, hi int) (list []int) {
	for i := lo; i <= hi; i++ {
		list = append(list, i)
	}
	return list
}

// toFront and toBack return the permutations that move the channel axis of a sample. Axes are counted from 1.
func toFront(rank int) []int { return append([]int{rank}, span(1, rank-1)...) }
func toBack(rank int) []int  { return append(span(2, rank), 1) }

// image returns a term as an image or a sequence with the channels first in ONNX, as convolutions require.
func (r *importer) image(t *term) (*term, error) {
	if rank := len(t.dims()); rank != 2 && rank != 3 {
		return nil, fmt.Errorf("expected images or sequences, got input shape %v", t.dims())
	}
	return r.arranged(t, first), nil
}

// channelsLast returns a term whose last axis is the same in ONNX and in dlnode. A flattened image keeps its order.
func (r *importer) channelsLast(t *term) *term {
	if t.order == flat {
		return t
	}
	return r.arranged(t, plain)
}

// settled returns a term that is not a view.
func (r *importer) settled(t *term) *term {
	if t.order != viewed {
		return t
	}
	return r.arranged(t, plain)
}

// transpose imports Transpose. No data moves in dlnode if only the channel axis, the batch axis or axes of size 1 move in ONNX.
func (r *importer) transpose(n *node) (*term, error) {
	if n.isConstant(0) {
		return r.transposedWeights(n)
	}
	x, err := n.anyValues(0)
	if err != nil {
		return nil, err
	}
	full, perm := x.full(), toInts(n.attribute("perm").GetInts())
	if !slices.Equal(slices.Sorted(slices.Values(perm)), span(0, len(full)-1)) {
		return nil, fmt.Errorf("perm is %v, expected a permutation of %d axes", perm, len(full))
	}
	batch := slices.Index(perm, x.batch)
	if x.order != viewed && len(x.shape) > 1 && batch == 0 {
		return r.permuted(n, x, perm[1:]), nil
	}
	var dims, moved []int // moved lists the axes that are larger than 1, in their new order
	for _, axis := range slices.Delete(perm, batch, batch+1) {
		dims = append(dims, full[axis])
		if full[axis] > 1 {
			moved = append(moved, axis)
		}
	}
	if !slices.IsSorted(moved) {
		var large, axes []int
		before := slices.Sorted(slices.Values(moved))
		for i, axis := range before {
			large, axes = append(large, full[axis]), append(axes, 1+slices.Index(before, moved[i]))
		}
		x = r.permuted(n, r.view(n, x, large, 0), axes)
	}
	return r.view(n, x, dims, batch), nil
}

// permuted permutes the axes of a sample, which are counted from 1.
func (r *importer) permuted(n *node, x *term, axes []int) *term {
	rank, to := len(axes), plain
	channelsFirst := x.order == first || x.order == viewed && x.base.swapped() == x.shape[0]
	if channelsFirst && slices.Equal(axes, toBack(rank)) {
		x = r.arranged(x, first)
	} else {
		x, to = r.arranged(x, plain), first
	}
	if to == first && (rank > 3 || rank < 2 || !slices.Equal(axes, toFront(rank))) {
		var shape []int
		for _, axis := range axes {
			shape = append(shape, x.shape[axis-1])
		}
		return r.signPreserving(&nn.Permute{Dims: axes}, moduleOf(n.Name), plain, shape, x)
	}
	out := *x
	if r.uses[x.name] > 1 {
		out.maker = nil // another layer uses its current output, so nothing may be fused into it
	}
	out.name, out.layer, out.order = "", r.output(x), to
	return &out
}
