package onnx

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

func (r *importer) layerNormalization(n *node, x *term) (*term, error) {
	l := nn.NewLayerNormalization()
	l.Epsilon, l.Center = shortest(n.number("epsilon", 1e-5)), n.has(2)
	if l.Center {
		return r.normalized(n, x, l, "gamma", "beta")
	}
	return r.normalized(n, x, l, "gamma")
}

func (r *importer) rmsNormalization(n *node, x *term) (*term, error) {
	l := nn.NewRMSNormalization()
	l.Epsilon = shortest(n.number("epsilon", 1e-5))
	return r.normalized(n, x, l, "scale")
}

// normalized appends a layer that normalizes the last axis. Its tensors are the node's further inputs.
func (r *importer) normalized(n *node, x *term, l nn.LayerSpec, tensors ...string) (*term, error) {
	n.attribute("stash_type") // precision of the sums
	x = r.channelsLast(x)
	dims := x.dims()
	if axis := n.integer("axis", -1); axis != -1 && axis != len(dims) {
		return nil, fmt.Errorf("unsupported normalization of shape %v from axis %d: only the last axis is supported", dims, axis)
	}
	return r.withVectors(n, x, l, dims[len(dims)-1], tensors...)
}

// withVectors appends a layer that keeps the shape of x. Its tensors are the node's further inputs, which have length elements each.
func (r *importer) withVectors(n *node, x *term, l nn.LayerSpec, length int, tensors ...string) (*term, error) {
	out := r.as(l, nameOf(n), x.order, x.shape, x)
	for i, what := range tensors {
		v, err := n.vector(1+i, length)
		if err != nil {
			return nil, err
		}
		r.weight(out.layer, what, x.reorder(v, 1), len(v))
	}
	return out, nil
}

// prelu imports PRelu. Its slopes are broadcast against the ONNX shape of a sample; a dimension of 1 means a shared axis.
func (r *importer) prelu(n *node, x *term) (*term, error) {
	slopes, shape := n.constant(1)
	if n.err != nil {
		return nil, n.err
	}
	dims := x.dims()
	for len(shape) > len(dims) && shape[0] == 1 { // the batch
		shape = shape[1:]
	}
	shape = append(slices.Repeat([]int{1}, max(0, len(dims)-len(shape))), shape...)
	fits := len(shape) == len(dims)
	for i := range dims {
		fits = fits && (shape[i] == 1 || shape[i] == dims[i])
	}
	if !fits {
		return nil, fmt.Errorf("input shape %v does not match slopes of shape %v", dims, shape)
	}
	switch x.order {
	case first:
		shape = append(shape[1:], shape[0])
		slopes = (&term{order: flat, shape: shape}).reorder(slopes, 1)
	case pooled, unitColumn:
		shape = shape[:1]
	case flat:
		slopes = x.reorder(slopes, 1)
	}
	l := nn.NewPReLU()
	for i, d := range shape {
		if d == 1 {
			l.SharedAxes = append(l.SharedAxes, i+1)
		}
	}
	out := r.as(l, nameOf(n), x.order, x.shape, x)
	r.weight(out.layer, "alpha", slopes, shape...)
	return out, nil
}
