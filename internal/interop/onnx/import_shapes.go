package onnx

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// shapeOf imports Shape as a constant. Exporters compute the target of a Reshape from it with Gather, Concat and so on.
func (r *importer) shapeOf(n *node, x *term) (*term, error) {
	all := x.full()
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
	return intConstant(toInt64s(all[start:end]), end-start), nil
}

// gather imports Gather as an embedding layer, or as the selection of one step.
func (r *importer) gather(n *node) (*term, error) {
	axis := n.integer("axis", 0)
	if n.isConstant(0) {
		return r.embedding(n, axis)
	}
	x, err := n.anyValues(0)
	if err != nil {
		return nil, err
	}
	index, ok := n.array(1)
	if !ok || len(index.data) != 1 || len(index.shape) > 1 {
		return nil, errors.New("the index must be a single constant")
	}
	return r.selected(n, x, axis, index.data[0], len(index.shape) == 1)
}

// embedding appends an embedding layer, which looks up the model's input in a constant table.
func (r *importer) embedding(n *node, axis int) (*term, error) {
	ids, err := n.values(1)
	if err != nil {
		return nil, err
	}
	table, shape := n.constant(0)
	if axis != 0 || len(shape) != 2 || len(table) == 0 || !ids.data || ids.order != plain {
		return nil, fmt.Errorf("unsupported lookup along axis %d of a constant of shape %v: the model's input must select the rows of a matrix", axis, shape)
	}
	out := r.as(nn.NewEmbedding(shape[0], shape[1]), cmp.Or(layerOf(n.Input[0]), moduleOf(n.Name)), plain, append(slices.Clone(ids.shape), shape[1]), ids)
	r.weight(out.layer, "embeddings", table, shape...)
	return out, checkShape(out.shape)
}

// concat concatenates float constants, or layer outputs along their channels.
func (r *importer) concat(n *node) (*term, error) {
	axis := n.integer("axis", 0)
	if n.isConstant(0) {
		return n.factorList()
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
		return x, nil
	}
	out := r.as(nn.NewConcat(), moduleOf(n.Name), x.order, shape, terms...)
	out.nonNegative = nonNegative
	return out, checkShape(shape)
}

// factorList concatenates short float constants, such as the scales of a Resize.
func (n *node) factorList() (*term, error) {
	var list []float32
	for i := range n.Input {
		v, _ := n.constant(i)
		if list = append(list, v...); len(list) > maxAxes {
			return nil, errors.New("the list is too long")
		}
	}
	return floatConstant(list, len(list)), nil
}

// all returns all inputs, none of which may be a constant. Those whose layout differs get the layout of the largest one.
func (r *importer) all(n *node) (all []*term, err error) {
	var largest *term
	for i := range n.Input {
		t, err := n.samples(i)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
		if t.order != viewed && (largest == nil || volume(t.shape) > volume(largest.shape)) {
			largest = t
		}
	}
	if len(all) == 0 {
		return nil, errors.New("the node has no inputs")
	}
	for i, t := range all {
		if largest != nil && (largest.order == first || largest.order == plain) && len(t.dims()) == len(largest.dims()) && !compatible(largest, t) {
			t = r.arranged(t, largest.order)
		}
		all[i] = r.settled(t)
	}
	return all, nil
}

func (r *importer) flatten(n *node, x *term) (*term, error) {
	if axis := n.integer("axis", 1); axis != 1 && axis != -len(x.dims()) {
		return nil, fmt.Errorf("axis must be 1, got %d", axis)
	}
	return r.view(n, x, []int{volume(x.shape)}, 0), nil
}

func (r *importer) reshape(n *node) (*term, error) {
	n.integer("allowzero", 0)
	x, err := n.term(0)
	if err != nil {
		return nil, err
	}
	to := toInts(n.attribute("shape").GetInts())
	if len(to) == 0 {
		to = n.list(1)
	}
	if x.constant != nil {
		from, size, err := x.constant.Shape()
		if err != nil {
			return nil, err
		}
		shape, err := resolveShape(to, from, size)
		return r.reshaped(x, shape), err
	}
	batch := slices.Index(to, batchSize)
	if batch < 0 {
		batch = x.batch
	}
	if batch >= len(to) {
		return nil, fmt.Errorf("target shape %v has no batch axis", to)
	}
	dims, err := resolveShape(slices.Delete(slices.Clone(to), batch, batch+1), x.dims(), volume(x.shape))
	if err != nil {
		return nil, err
	}
	if volume(dims[:batch]) != volume(x.dims()[:x.batch]) || to[batch] > 1 && to[batch] != r.batch && slices.Contains(to, -1) {
		return nil, fmt.Errorf("the reshape from %v to %v mixes the batch axis with other axes", x.dims(), to)
	}
	return r.view(n, x, dims, batch), nil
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

// squeeze removes axes of size 1. The batch axis remains.
func (r *importer) squeeze(n *node) (*term, error) {
	return r.changeUnitAxes(n, func(shape []int) (left []int, err error) {
		axes := n.axes(1, len(shape))
		for i, d := range shape {
			switch listed := slices.Contains(axes, i); {
			case d == batchSize && n.isLast():
				left = append(left, d)
			case listed && d != 1:
				return nil, fmt.Errorf("axis %d is the batch, or its size is not 1", i)
			case !listed && (d != 1 || axes != nil):
				left = append(left, d)
			}
		}
		return left, nil
	})
}

// unsqueeze inserts axes of size 1.
func (r *importer) unsqueeze(n *node) (*term, error) {
	return r.changeUnitAxes(n, func(shape []int) ([]int, error) {
		count := len(n.axes(1, maxAxes)) // the axes refer to the rank of the output
		for _, axis := range n.axes(1, len(shape)+count) {
			shape = slices.Insert(shape, min(axis, len(shape)), 1)
		}
		return shape, nil
	})
}

// changeUnitAxes gives a constant or a value the ONNX shape that f derives from its present one.
func (r *importer) changeUnitAxes(n *node, f func(shape []int) ([]int, error)) (*term, error) {
	x, err := n.term(0)
	if err != nil {
		return nil, err
	}
	if x.constant != nil {
		shape, err := f(toInts(x.constant.Dims))
		return r.reshaped(x, shape), err
	}
	full, err := f(x.full())
	if err != nil {
		return nil, err
	}
	dims, batch := withoutBatch(full)
	return r.view(n, x, dims, batch), nil
}

// transposedWeights transposes a constant weight matrix.
func (r *importer) transposedWeights(n *node) (*term, error) {
	w, shape := n.constant(0)
	if err := n.checkMatrixTranspose(shape); err != nil {
		return nil, err
	}
	t := floatConstant(ndarray.Permute(w, shape, 1, 0), shape[1], shape[0])
	r.counted[t.constant] = true // its source is already counted
	return t, nil
}
