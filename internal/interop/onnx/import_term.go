package onnx

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// term is a value of an ONNX graph and its counterpart in the new model: a constant, or the output of a layer.
type term struct {
	name     string // in the graph
	constant *onnxpb.TensorProto

	layer string // the layer that produces it; "" while it is a pending activation (see function)
	order order
	shape []int // of a sample, as the layer returns it

	base  *term // the term whose elements a view has; it is not a view itself
	batch int   // the position of the batch among the ONNX axes; 0 except in views

	data        bool // it is the input of the model
	nonNegative bool // no element is negative
	maker       nn.LayerSpec
	// A pending activation function of another term. It becomes a layer only in output, because it may be fused into the previous
	// layer or be part of another function: x·sigmoid(x) is swish.
	function string
	of       *term
}

// batchSize stands for the size of the batch in ONNX shapes, and in constants that are computed from them. It is exact in float32.
const batchSize = -1<<30 + 1<<7

// order describes how the axes of a sample in ONNX map to those of a layer's output.
type order byte

const (
	plain      order = iota // the same
	first                   // channels-first in ONNX and channels-last in dlnode, for images or sequences
	pooled                  // [channels, 1, 1] in ONNX, [channels] in dlnode
	unitColumn              // [channels, 1] in ONNX, [channels] in dlnode; an intermediate step to or from pooled
	flat                    // a flattened image or sequence: channels-first in ONNX, channels-last in dlnode
	viewed                  // a view, which no layer produces; its shape is that of a sample in ONNX
)

// dims returns the shape of a sample in ONNX.
func (t *term) dims() []int {
	switch t.order {
	case first:
		last := len(t.shape) - 1
		return append([]int{t.shape[last]}, t.shape[:last]...)
	case pooled:
		return []int{t.shape[0], 1, 1}
	case unitColumn:
		return []int{t.shape[0], 1}
	case flat:
		return []int{volume(t.shape)}
	}
	return t.shape
}

// full returns the ONNX shape, including batchSize.
func (t *term) full() []int { return slices.Insert(slices.Clone(t.dims()), t.batch, batchSize) }

// withoutBatch is the inverse of [term.full].
func withoutBatch(full []int) (dims []int, batch int) {
	batch = slices.Index(full, batchSize)
	return slices.Concat(full[:batch], full[batch+1:]), batch
}

// volume returns the number of elements of a shape that checkShape has accepted.
func volume(shape []int) int { return ndarray.Size(shape) }

// maxValues is the maximum number of elements of a sample.
const maxValues = 1 << 30

func checkShape(shape []int) error {
	n := 1
	for _, d := range shape {
		if d < 1 || d > maxValues/n {
			return fmt.Errorf("sample shape %v is empty or too large", shape)
		}
		n *= d
	}
	return nil
}

// output returns the name of the layer that produces a term, and appends that layer if it is still pending.
func (r *importer) output(t *term) string {
	if t.layer != "" {
		return t.layer
	}
	if activation, _ := fusable(t.of.maker); r.uses[t.of.name] == 1 && activation != nil && *activation == "linear" {
		*activation = t.function
		t.layer = r.output(t.of)
	} else {
		t.layer = r.push(nn.NewActivation(t.function), moduleOf(t.name), t.of)
	}
	return t.layer
}

// fusable returns the activation and bias settings of a layer into which these can be fused, or nil for other layers.
func fusable(l nn.LayerSpec) (activation *string, useBias *bool) {
	switch l := l.(type) {
	case *nn.Conv1D:
		return &l.Activation, &l.UseBias
	case *nn.Conv2D:
		return &l.Activation, &l.UseBias
	case *nn.Conv2DTranspose:
		return &l.Activation, &l.UseBias
	case *nn.DepthwiseConv2D:
		return &l.Activation, &l.UseBias
	case *nn.Dense:
		return &l.Activation, &l.UseBias
	}
	return nil, nil
}

// apply returns a pending activation function of a term.
func (r *importer) apply(function string, t *term) *term {
	if t.order == viewed {
		return &term{order: viewed, base: r.apply(function, t.base), shape: t.shape, batch: t.batch}
	}
	r.output(t)
	return &term{
		function: function, of: t, order: t.order, shape: t.shape,
		nonNegative: slices.Contains([]string{"relu", "relu6", "sigmoid", "hard_sigmoid", "softmax", "softplus", "exponential"}, function),
	}
}

// as appends a layer with the given inputs and returns its output.
func (r *importer) as(l nn.LayerSpec, name string, order order, shape []int, from ...*term) *term {
	return &term{layer: r.push(l, name, from...), maker: l, order: order, shape: shape}
}

// signPreserving is like as, for a layer whose output is non-negative if its input is.
func (r *importer) signPreserving(l nn.LayerSpec, name string, order order, shape []int, x *term) *term {
	out := r.as(l, name, order, shape, x)
	out.nonNegative = x.nonNegative
	return out
}

// reorder permutes rows of width elements from ONNX's order to that of the layer's output. A single, broadcast row is unchanged.
func (t *term) reorder(rows []float32, width int) []float32 {
	if t.order != flat || len(rows) == width {
		return rows
	}
	last := len(t.shape) - 1
	return ndarray.Permute(rows, []int{t.shape[last], volume(t.shape[:last]), width}, 1, 0, 2)
}
