package onnx

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// node is a node being converted. It records which attributes were read, since an unread one may change the operator's meaning.
//
// The methods that read sizes and constants return no error. They record the first one, which takes precedence over the result of the
// conversion, and return their default or nil.
type node struct {
	*onnxpb.NodeProto
	r    *importer
	read map[string]bool
	err  error
}

// fail records an error, unless there already is one.
func (n *node) fail(err error) { n.err = cmp.Or(n.err, err) }

// inspect returns a node for reading attributes before the conversion.
func inspect(p *onnxpb.NodeProto) *node { return &node{NodeProto: p, read: map[string]bool{}} }

func (n *node) attribute(name string) *onnxpb.AttributeProto {
	n.read[name] = true
	for _, a := range n.Attribute {
		if a.Name == name {
			return a
		}
	}
	return nil
}

func (n *node) integer(name string, fallback int) int {
	if a := n.attribute(name); a != nil {
		return int(a.GetI())
	}
	return fallback
}

func (n *node) number(name string, fallback float32) float32 {
	if a := n.attribute(name); a != nil {
		return a.GetF()
	}
	return fallback
}

func (n *node) str(name, fallback string) string {
	if a := n.attribute(name); a != nil {
		return string(a.GetS())
	}
	return fallback
}

// maxWindow is the maximum kernel size, stride, dilation and padding.
const maxWindow = 1 << 12

// sizes returns an attribute with count integers between least and maxWindow. The default is least.
func (n *node) sizes(name string, count, least int) []int {
	switch a := n.attribute(name); {
	case a == nil:
	case len(a.Ints) != count || slices.Min(a.Ints) < int64(least) || slices.Max(a.Ints) > maxWindow:
		n.fail(fmt.Errorf("%s is %v, expected %d integers between %d and %d", name, a.Ints, count, least, maxWindow))
	default:
		return toInts(a.Ints)
	}
	return slices.Repeat([]int{least}, count)
}

func toInts(list []int64) []int {
	out := make([]int, len(list))
	for i, v := range list {
		out[i] = int(v)
	}
	return out
}

// has reports whether input i is present.
func (n *node) has(i int) bool { return i < len(n.Input) && n.Input[i] != "" }

// term returns an input.
func (n *node) term(i int) (*term, error) {
	if !n.has(i) {
		return nil, fmt.Errorf("input %d is missing", i)
	}
	return n.r.terms[n.Input[i]], nil
}

// anyValues returns an input that is not a constant. It may be any view.
func (n *node) anyValues(i int) (*term, error) {
	t, err := n.term(i)
	if err == nil && t.constant != nil {
		err = fmt.Errorf("input %d must be the output of a layer, not a constant", i)
	}
	return t, err
}

// samples is like anyValues, but the batch must be the first axis.
func (n *node) samples(i int) (*term, error) {
	t, err := n.anyValues(i)
	if err == nil && (t.batch > 0 || len(t.dims()) == 0) {
		err = errors.New("the batch must be the first axis of the input, followed by at least one more")
	}
	return t, err
}

// values is like samples, but the result is not a view.
func (n *node) values(i int) (*term, error) {
	t, err := n.samples(i)
	if err != nil {
		return nil, err
	}
	return n.r.settled(t), nil
}

// isLast reports whether the node's output is an output of the graph, and no other node reads it.
func (n *node) isLast() bool {
	return n.r.uses[n.Output[0]] == 1 && slices.ContainsFunc(n.r.graph.Output, func(o *onnxpb.ValueInfoProto) bool { return o.Name == n.Output[0] })
}

// isConstant reports whether an input is a constant.
func (n *node) isConstant(i int) bool { return n.has(i) && n.r.terms[n.Input[i]].constant != nil }

// readConstant returns the result of read for input i, which must be a constant. It reads nothing once the node has failed.
func readConstant[T any](n *node, i int, read func(*onnxpb.TensorProto) ([]T, error)) []T {
	t, err := n.term(i)
	if err == nil && t.constant == nil {
		err = fmt.Errorf("input %d must be a constant", i)
	}
	n.fail(err)
	if n.err != nil {
		return nil
	}
	v, err := read(t.constant)
	if err != nil {
		n.fail(fmt.Errorf("constant %q: %w", n.Input[i], err))
		return nil
	}
	return v
}

// constant returns the elements and the shape of a constant input.
func (n *node) constant(i int) ([]float32, []int) {
	v := readConstant(n, i, func(c *onnxpb.TensorProto) ([]float32, error) {
		v, err := c.Floats(n.r.files)
		if err == nil {
			err = n.r.count(c, len(v))
		}
		if err == nil && isInteger(c) && slices.Contains(v, batchSize) {
			err = errBatchSize
		}
		return v, err
	})
	if n.err != nil {
		return nil, nil
	}
	return v, toInts(n.r.terms[n.Input[i]].constant.Dims)
}

var errBatchSize = errors.New("the model computes with the batch size, but each sample must be independent of its batch")

// indexTypes are the types of shapes and indices.
var indexTypes = []onnxpb.DataType{onnxpb.Int32, onnxpb.Int64}

func isInteger(t *onnxpb.TensorProto) bool {
	return slices.Contains(indexTypes, onnxpb.DataType(t.DataType))
}

// count tracks how many elements were copied from constants. It fails if that far exceeds what the file holds: thousands of layers may
// refer to the same constant, and each would get a copy.
func (r *importer) count(c *onnxpb.TensorProto, n int) error {
	if !r.counted[c] {
		r.counted[c] = true
		r.distinct += n
	}
	r.copied += n
	const slack = 1 << 22
	if r.copied > 4*r.distinct+slack {
		return errors.New("too many layers share the same weights")
	}
	return nil
}

// vector returns a constant input with exactly length elements, or the error that the node has recorded.
func (n *node) vector(i, length int) ([]float32, error) {
	v, _ := n.constant(i)
	if n.err == nil && len(v) != length {
		n.fail(fmt.Errorf("constant %q has %d elements, expected %d", n.Input[i], len(v), length))
	}
	return v, n.err
}

// scalar returns a parameter that newer opsets pass as optional input i, and older ones as an attribute.
func (n *node) scalar(i int, attribute string, fallback float32) float32 {
	value := n.number(attribute, fallback)
	if n.has(i) {
		if v, err := n.vector(i, 1); err == nil {
			return v[0]
		}
	}
	return value
}

// list returns an input that is a short integer constant.
func (n *node) list(i int) []int {
	return toInts(readConstant(n, i, func(c *onnxpb.TensorProto) ([]int64, error) {
		v, err := c.Ints(n.r.files)
		if err == nil && len(v) > maxAxes {
			err = errors.New("the list is too long")
		}
		return v, err
	}))
}

// maxAxes limits the length of lists of axes and sizes.
const maxAxes = 64

// axes returns the sorted, non-negative axes in the attribute "axes" or the given input, or nil if there are none.
func (n *node) axes(input, rank int) (list []int) {
	if a := n.attribute("axes"); a != nil {
		list = toInts(a.Ints)
	} else if n.has(input) {
		list = n.list(input)
	}
	for i, axis := range list {
		if axis < 0 {
			list[i] += rank
		}
		if list[i] < 0 || list[i] >= rank {
			n.fail(fmt.Errorf("axis %d is out of range", axis))
			return nil
		}
	}
	slices.Sort(list)
	return list
}
