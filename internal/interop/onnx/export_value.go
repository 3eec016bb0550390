package onnx

import (
	"slices"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// value is the output of a layer for a batch. The graph holds it in at least one form; the methods of graph convert it to another form
// when that is first needed.
type value struct {
	shape []int // of a sample, channels last
	last  string
	first string // channels-first; never set for vectors
	ids   string // as int64, for token IDs

	mask *mask // the padded time steps, or nil
}

// asLast returns the name of the channels-last form of a value.
func (g *graph) asLast(v *value) string {
	switch {
	case v.last != "":
	case v.first != "":
		v.last = g.permute(v.first, toBack(len(v.shape)))
	default:
		v.last = g.cast(v.ids, onnxpb.Float)
	}
	return v.last
}

// asFirst returns the name of the channels-first form of a value.
func (g *graph) asFirst(v *value) string {
	if len(v.shape) == 1 {
		return g.asLast(v)
	}
	if v.first == "" {
		v.first = g.permute(g.asLast(v), toFront(len(v.shape)))
	}
	return v.first
}

// asIDs returns the name of the int64 form of a value.
func (g *graph) asIDs(v *value) string {
	if v.ids == "" {
		v.ids = g.cast(g.asLast(v), onnxpb.Int64)
	}
	return v.ids
}

// each applies an elementwise function to a value and keeps its layout.
func (g *graph) each(v *value, f func(x string) string) *value {
	if v.first != "" {
		return &value{shape: v.shape, first: f(v.first), mask: v.mask}
	}
	return &value{shape: v.shape, last: f(g.asLast(v)), mask: v.mask}
}

// flat flattens each sample.
func (g *graph) flat(v *value) *value {
	width, x := volume(v.shape), v.first
	if channels := v.shape[len(v.shape)-1]; x == "" || channels > 1 && channels < width { // the layout matters
		x = g.asLast(v)
	}
	if len(v.shape) > 1 {
		x = g.node("Flatten", []string{x}, integer("axis", 1))
	}
	return &value{shape: []int{width}, last: x}
}

// joined applies an operator to several values with broadcastable shapes. f receives their names in a common layout, and the index of
// the channel axis in that layout.
func (g *graph) joined(values []*value, shape []int, f func(names []string, axis int) string) *value {
	first := false
	for _, v := range values {
		first = first || v.first != "" && len(v.shape) == len(shape)
	}
	names := make([]string, len(values))
	for i, v := range values {
		switch {
		case len(v.shape) < len(shape):
			names[i] = g.raised(v, len(shape), first)
		case first:
			names[i] = g.asFirst(v)
		default:
			names[i] = g.asLast(v)
		}
	}
	out := &value{shape: shape, mask: commonMask(values)}
	if first {
		out.first = f(names, 1)
	} else {
		out.last = f(names, len(shape))
	}
	return out
}

// raised prepends axes of size 1 to a value and returns its name.
func (g *graph) raised(v *value, axes int, first bool) string {
	ones := slices.Repeat([]int{1}, axes-len(v.shape))
	if first && len(v.shape) == 1 {
		return g.reshape(g.asLast(v), slices.Concat(v.shape, ones)...)
	}
	r := &value{shape: slices.Concat(ones, v.shape)}
	r.last = g.reshape(g.asLast(v), r.shape...)
	if first {
		return g.asFirst(r)
	}
	return r.last
}

// commonMask returns the mask that all values share, or nil.
func commonMask(values []*value) *mask {
	for _, v := range values[1:] {
		if v.mask != values[0].mask {
			return nil
		}
	}
	return values[0].mask
}
