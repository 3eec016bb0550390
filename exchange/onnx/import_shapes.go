package onnx

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/exchange/internal/ndarray"
	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// shapeOf imports Shape as a list of sizes. Exporters compute the target of a Reshape from it with Gather, Concat and so on.
func (r *importer) shapeOf(n *node, x *term) (*term, error) {
	all := append([]int{openSize}, x.dims()...)
	start, end := n.integer("start", 0), n.integer("end", len(all))
	if start < 0 {
		start += len(all)
	}
	if end < 0 {
		end += len(all)
	}
	if start < 0 || end > len(all) || start >= end {
		return nil, fmt.Errorf("invalid axis range [%d, %d)", start, end)
	}
	return &term{sizes: all[start:end]}, nil
}

func (r *importer) gather(n *node) (*term, error) {
	from, err := n.list(0)
	if err != nil {
		return nil, err
	}
	which, err := n.list(1)
	if err != nil {
		return nil, err
	}
	if n.integer("axis", 0) != 0 {
		return nil, errors.New("only axis 0 is supported")
	}
	sizes, err := pick(from, which)
	return &term{sizes: sizes}, err
}

// concat concatenates lists of sizes, or layer outputs along their channels.
func (r *importer) concat(n *node) (*term, error) {
	axis := n.integer("axis", 0)
	if t, err := n.term(0); err == nil && t.constant != nil && t.constant.DataType == int32(onnxpb.TensorProto_FLOAT) {
		return n.factorList()
	} else if err == nil && (t.sizes != nil || t.constant != nil) {
		sizes := []int{}
		for i := range n.Input {
			list, err := n.list(i)
			if err != nil {
				return nil, err
			}
			if sizes = append(sizes, list...); len(sizes) > maxAxes {
				return nil, errors.New("the list is too long")
			}
		}
		return &term{sizes: sizes}, nil
	}
	terms, err := r.all(n)
	if err != nil {
		return nil, err
	}
	x := terms[0]
	rank := 1 + len(x.dims())
	channels := 1
	if x.order == plain {
		channels = rank - 1
	}
	if x.order == flat || axis != channels && axis != channels-rank {
		return nil, fmt.Errorf("unsupported concatenation of shape %v along axis %d: only the channel axis is supported", x.dims(), axis)
	}
	shape, nonNegative := slices.Clone(x.shape), x.nonNegative
	last := len(shape) - 1
	for _, t := range terms[1:] {
		if t.order != x.order || len(t.shape) != len(shape) || !slices.Equal(t.shape[:last], shape[:last]) {
			return nil, fmt.Errorf("incompatible input shapes %v and %v", x.dims(), t.dims())
		}
		shape[last] += t.shape[last]
		nonNegative = nonNegative && t.nonNegative
	}
	if len(terms) == 1 {
		return r.same(n, x), nil
	}
	out := r.as(nn.NewConcat(), moduleOf(n.Name), x.order, shape, terms...)
	out.nonNegative = nonNegative
	return out, checkShape(shape)
}

// factorList concatenates short float constants, such as the scales of a Resize.
func (n *node) factorList() (*term, error) {
	var list []float32
	for i := range n.Input {
		v, _, err := n.constant(i)
		if err != nil {
			return nil, err
		}
		if list = append(list, v...); len(list) > maxAxes {
			return nil, errors.New("the list is too long")
		}
	}
	return floatConstant(list, len(list)), nil
}

// all returns all inputs, none of which may be a constant.
func (r *importer) all(n *node) (all []*term, err error) {
	for i := range n.Input {
		t, err := n.values(i)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	if len(all) == 0 {
		return nil, errors.New("the node has no inputs")
	}
	return all, nil
}

func (r *importer) flatten(n *node, x *term) (*term, error) {
	if axis := n.integer("axis", 1); axis != 1 && axis != -len(x.dims()) {
		return nil, fmt.Errorf("axis must be 1, got %d", axis)
	}
	return r.shaped(n, x, []int{volume(x.shape)})
}

func (r *importer) reshape(n *node) (*term, error) {
	n.integer("allowzero", 0)
	x, err := n.term(0)
	if err != nil || x.sizes != nil {
		return r.same(n, x), err
	}
	to, err := n.list(1)
	if err != nil {
		return nil, err
	}
	if x.constant != nil {
		from, size, err := x.constant.Shape()
		if err != nil {
			return nil, err
		}
		shape, err := resolveShape(to, from, size)
		return r.reshaped(x, shape), err
	}
	if len(to) < 2 {
		return nil, fmt.Errorf("target shape %v must have a batch dimension and at least one more", to)
	}
	shape, err := resolveShape(to[1:], x.dims(), volume(x.shape)) // to[0] is the batch
	if err != nil {
		return nil, err
	}
	return r.shaped(n, x, shape)
}

// resolveShape resolves the target shape of a Reshape of size elements. 0 copies the input dimension, and -1 is inferred.
func resolveShape(to, from []int, size int) ([]int, error) {
	shape, known, open := slices.Clone(to), 1, -1
	for i, d := range to {
		if d == 0 && i < len(from) {
			shape[i] = from[i]
		}
		switch {
		case d == -1:
			open = i
		case shape[i] < 1 || shape[i] > maxValues/known:
			return nil, fmt.Errorf("invalid target shape %v", to)
		default:
			known *= shape[i]
		}
	}
	if open >= 0 {
		shape[open] = size / known
		known *= shape[open]
	}
	if known != size {
		return nil, fmt.Errorf("target shape %v does not match input shape %v", to, from)
	}
	return shape, nil
}

// reshaped returns a constant with another shape.
func (r *importer) reshaped(x *term, shape []int) *term {
	c := x.constant
	t := &onnxpb.TensorProto{
		Name: c.Name, DataType: c.DataType, RawData: c.RawData, FloatData: c.FloatData, DoubleData: c.DoubleData, Int32Data: c.Int32Data,
		Int64Data: c.Int64Data, DataLocation: c.DataLocation, ExternalData: c.ExternalData, Dims: toInt64s(shape),
	}
	r.counted[t] = true // it shares the data of x
	return &term{constant: t}
}

// squeeze and unsqueeze remove and insert axes of size 1. They don't change lists of sizes.
func (r *importer) squeeze(n *node) (*term, error) {
	return r.changeUnitAxes(n, func(dims, axes []int) []int {
		var left []int
		for i, d := range dims {
			if axes == nil && d != 1 || axes != nil && !slices.Contains(axes, i+1) {
				left = append(left, d)
			}
		}
		return left
	}, 0)
}

func (r *importer) unsqueeze(n *node) (*term, error) {
	return r.changeUnitAxes(n, func(dims, axes []int) []int {
		for _, axis := range axes {
			if axis < 1 || axis > len(dims)+1 {
				return nil
			}
			dims = slices.Insert(slices.Clone(dims), axis-1, 1)
		}
		return dims
	}, 1)
}

// changeUnitAxes reshapes samples by f, which receives their shape and the node's axes. If more is 1, the axes refer to the output
// rank.
func (r *importer) changeUnitAxes(n *node, f func(dims, axes []int) []int, more int) (*term, error) {
	x, err := n.term(0)
	if err != nil {
		return nil, err
	}
	if x.sizes != nil {
		n.attribute("axes")
		return r.same(n, x), nil
	}
	dims, batch := []int(nil), 1
	if x.constant != nil {
		dims, batch = toInts(x.constant.Dims), 0
	} else {
		dims = x.dims()
	}
	rank := batch + len(dims)
	if a := n.attribute("axes"); a != nil && more > 0 {
		rank += len(a.Ints)
	} else if more > 0 {
		list, err := n.list(1)
		if err != nil {
			return nil, err
		}
		rank += len(list)
	}
	axes, err := n.axes(1, rank)
	if err != nil {
		return nil, err
	}
	if x.constant != nil {
		for i := range axes {
			axes[i]++ // as if there were a batch axis
		}
		return r.reshaped(x, f(dims, axes)), nil
	}
	shape := f(dims, axes)
	if len(shape) == 0 {
		return nil, fmt.Errorf("cannot apply the operator to input shape %v with axes %v", x.dims(), axes)
	}
	return r.shaped(n, x, shape)
}

// shaped returns a term with the same elements in the same order, but a different ONNX shape.
func (r *importer) shaped(n *node, x *term, dims []int) (*term, error) {
	if volume(dims) != volume(x.shape) || checkShape(dims) != nil {
		return nil, fmt.Errorf("target shape %v does not match input shape %v", dims, x.dims())
	}
	if slices.Equal(dims, x.dims()) {
		return r.same(n, x), nil
	}
	vector := len(x.shape) == 1 // even if it has more axes in ONNX
	view, ok := map[int]order{1: plain, 2: unitColumn, 3: pooled}[len(dims)]
	switch {
	case vector && ok && dims[0] == x.shape[0]: // plus axes of size 1
		out := *x // another view of the same layer
		out.name, out.maker = "", nil
		r.output(x)
		out.layer = x.layer
		out.order = view
		return &out, nil
	case len(dims) == 1:
		return r.flattened(n, x), nil
	case x.order == plain, x.order == unitColumn:
		return r.signPreserving(nn.NewReshape(dims...), moduleOf(n.Name), plain, dims, x), nil
	}
	return nil, fmt.Errorf("unsupported reshape to %v from images of shape %v", dims, x.dims())
}

// flattened flattens each sample.
func (r *importer) flattened(n *node, x *term) *term {
	out := r.signPreserving(nn.NewFlatten(), moduleOf(n.Name), plain, []int{volume(x.shape)}, x)
	if last := len(x.shape) - 1; x.order == first && x.shape[last] > 1 && volume(x.shape[:last]) > 1 {
		out.order, out.shape = flat, x.shape
	}
	return out
}

// transposedWeights transposes a constant weight matrix.
func (r *importer) transposedWeights(n *node) (*term, error) {
	w, shape, err := n.constant(0)
	if err == nil {
		err = n.checkMatrixTranspose(shape)
	}
	if err != nil {
		return nil, err
	}
	t := floatConstant(ndarray.Permute(w, shape, 1, 0), shape[1], shape[0])
	r.counted[t.constant] = true // its source is already counted
	return t, nil
}

// transpose switches between channels-first and channels-last in ONNX. No data moves in dlnode.
func (r *importer) transpose(n *node) (*term, error) {
	if n.isConstant(0) {
		return r.transposedWeights(n)
	}
	x, err := n.values(0)
	if err != nil {
		return nil, err
	}
	if x.order == pooled || x.order == unitColumn {
		if x, err = r.image(x); err != nil {
			return nil, err
		}
	}
	var axes []int
	if a := n.attribute("perm"); a != nil {
		axes = toInts(a.Ints)
	}
	out := *x
	toFront, toBack := []int{0, 3, 1, 2}, []int{0, 2, 3, 1}
	if len(x.shape) == 2 {
		toFront, toBack = []int{0, 2, 1}, []int{0, 2, 1}
	}
	switch {
	case x.order == plain && len(x.shape) > 1 && slices.Equal(axes, toFront):
		out.order = first
	case x.order == first && slices.Equal(axes, toBack):
		out.order = plain
	default:
		return nil, fmt.Errorf("unsupported permutation of shape %v to axes %v: only moving the channel axis to the front or back is supported", x.dims(), axes)
	}
	if r.uses[x.name] > 1 {
		out.maker = nil // another layer uses its current output, so nothing may be fused into it
	}
	out.name, out.layer = "", r.output(x)
	return &out, nil
}
