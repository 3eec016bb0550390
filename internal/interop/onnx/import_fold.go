package onnx

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// Constant folding. Exporters compute paddings and target shapes from constants and from the shapes of values, in dozens of nodes.

// array is a small row-major integer constant.
type array struct{ shape, data []int }

// folds maps each operator that can be constant-folded to its implementation.
var folds = map[string]func(n *node, in []array) (array, error){
	"Add":             arithmetic(func(a, b int) int { return a + b }),
	"Concat":          concatenated,
	"ConstantOfShape": constantOfShape,
	"Div":             divided,
	"Equal":           elementwise(2, equality),
	"Gather":          gathered,
	"Mul":             arithmetic(func(a, b int) int { return a * b }),
	"Shape":           func(_ *node, in []array) (array, error) { return listOf(in[0].shape...), nil },
	"Slice":           sliced,
	"Sub":             arithmetic(func(a, b int) int { return a - b }),
	"Transpose":       transposed,
	"Where":           elementwise(3, func(v []int) int { return v[2-v[0]&1] }),
}

func listOf(data ...int) array { return array{[]int{len(data)}, data} }

// fold evaluates a node whose inputs are all small integer constants. It returns nil if the node can't be folded.
func (n *node) fold() (*term, error) {
	f := folds[n.OpType]
	if f == nil || len(n.Input) == 0 {
		return nil, nil
	}
	var in []array
	for i := range n.Input {
		a, ok := n.array(i)
		if !ok {
			return nil, nil
		}
		in = append(in, a)
	}
	out, err := f(n, in)
	if err != nil {
		return nil, err
	}
	if len(out.data) > maxAxes {
		return nil, fmt.Errorf("the folded constant has %d elements, the limit is %d", len(out.data), maxAxes)
	}
	return intConstant(toInt64s(out.data), out.shape...), nil
}

// array returns input i if it is a small integer constant.
func (n *node) array(i int) (a array, ok bool) {
	if !n.isConstant(i) {
		return a, false
	}
	c := n.r.terms[n.Input[i]].constant
	shape, size, err := c.Shape()
	if err != nil || size > maxAxes || len(shape) > maxAxes {
		return a, false
	}
	data, err := c.Ints(n.r.files)
	return array{shape, toInts(data)}, err == nil
}

// elementwise folds an operator on count arrays, each of which has the shape of the result or a single element. Booleans are 0 and 1.
func elementwise(count int, f func(v []int) int) func(n *node, in []array) (array, error) {
	return func(_ *node, in []array) (array, error) {
		if len(in) != count {
			return array{}, fmt.Errorf("got %d inputs, expected %d", len(in), count)
		}
		largest := slices.MaxFunc(in, func(a, b array) int { return cmp.Or(len(a.data)-len(b.data), len(a.shape)-len(b.shape)) })
		out, v := array{shape: largest.shape}, make([]int, count)
		for i := range largest.data {
			for j, a := range in {
				if len(a.data) != 1 && !slices.Equal(a.shape, out.shape) {
					return out, fmt.Errorf("incompatible constant shapes %v and %v", a.shape, out.shape)
				}
				v[j] = a.data[i%len(a.data)]
			}
			out.data = append(out.data, f(v))
		}
		return out, nil
	}
}

// arithmetic folds a binary operator whose inputs must be known numbers.
func arithmetic(f func(a, b int) int) func(n *node, in []array) (array, error) {
	return func(n *node, in []array) (array, error) {
		if slices.ContainsFunc(in, func(a array) bool { return slices.Contains(a.data, batchSize) }) {
			return array{}, errBatchSize
		}
		return elementwise(2, func(v []int) int { return f(v[0], v[1]) })(n, in)
	}
}

// equality returns 1 if two values are equal, and otherwise 0.
func equality(v []int) int {
	if v[0] == v[1] {
		return 1
	}
	return 0
}

func divided(n *node, in []array) (array, error) {
	if slices.Contains(in[len(in)-1].data, 0) {
		return array{}, errors.New("division by zero")
	}
	return arithmetic(func(a, b int) int { return a / b })(n, in)
}

func concatenated(n *node, in []array) (array, error) {
	axis := n.integer("axis", 0)
	var all []int
	for _, a := range in {
		if len(a.shape) != 1 || axis != 0 && axis != -1 {
			return array{}, fmt.Errorf("can't concatenate constants of shape %v along axis %d: only 1D constants are supported", a.shape, axis)
		}
		if all = append(all, a.data...); len(all) > maxAxes {
			return array{}, errors.New("the list is too long")
		}
	}
	return listOf(all...), nil
}

func constantOfShape(n *node, in []array) (array, error) {
	size := 1
	for _, d := range in[0].data {
		if d < 0 || d > maxAxes || size*d > maxAxes {
			return array{}, fmt.Errorf("shape %v is invalid or has more than %d elements", in[0].data, maxAxes)
		}
		size *= d
	}
	a := n.attribute("value")
	if a == nil || a.T == nil {
		return array{}, errors.New("attribute value must be an integer")
	}
	v, err := a.T.Ints(n.r.files)
	if err != nil {
		return array{}, fmt.Errorf("attribute value: %w", err)
	}
	if len(v) != 1 {
		return array{}, fmt.Errorf("attribute value has %d elements, expected 1", len(v))
	}
	return array{in[0].data, slices.Repeat([]int{int(v[0])}, size)}, nil
}

func gathered(n *node, in []array) (array, error) {
	if len(in) != 2 || len(in[0].shape) != 1 || n.integer("axis", 0) != 0 {
		return array{}, errors.New("only gathering from a 1D constant is supported")
	}
	data, err := pick(in[0].data, in[1].data)
	return array{in[1].shape, data}, err
}

// pick returns the elements of a list at the given indices. Negative indices count from the end.
func pick(list, indices []int) ([]int, error) {
	out := []int{}
	for _, i := range indices {
		if i < -len(list) || i >= len(list) {
			return nil, fmt.Errorf("index %d is out of range for length %d", i, len(list))
		}
		out = append(out, list[(i+len(list))%len(list)])
	}
	return out, nil
}

// sliced slices an array along some axes. A negative step reverses the order.
func sliced(_ *node, in []array) (array, error) {
	if len(in) < 3 {
		return array{}, errors.New("starts and ends must be inputs")
	}
	x, starts, ends := in[0], in[1].data, in[2].data
	axes, steps := span(0, len(starts)-1), slices.Repeat([]int{1}, len(starts))
	if len(in) > 3 {
		axes = in[3].data
	}
	if len(in) > 4 {
		steps = in[4].data
	}
	if len(ends) != len(starts) || len(axes) != len(starts) || len(steps) != len(starts) {
		return array{}, errors.New("starts, ends, axes and steps must have the same length")
	}
	for i, axis := range axes {
		if axis < 0 {
			axis += len(x.shape)
		}
		if axis < 0 || axis >= len(x.shape) || steps[i] == 0 {
			return array{}, fmt.Errorf("invalid axis %d or step %d for a constant of shape %v", axes[i], steps[i], x.shape)
		}
		x = x.along(axis, indices(x.shape[axis], starts[i], ends[i], steps[i]))
	}
	return x, nil
}

// indices returns the indices that a Python slice selects.
func indices(length, start, end, step int) (list []int) {
	low, high := 0, length
	if step < 0 {
		low, high = -1, length-1
	}
	bound := func(i int) int {
		if i < 0 {
			i = max(i, -length-1) + length // clamped first, to avoid overflow
		}
		return min(max(i, low), high)
	}
	last := bound(end)
	beforeLast := func(i int) bool { return step > 0 && i < last || step < 0 && i > last }
	for i := bound(start); beforeLast(i); i += step {
		list = append(list, i)
		if step > length || step < -length {
			break
		}
	}
	return list
}

// along selects indices along an axis.
func (a array) along(axis int, indices []int) array {
	out := array{shape: slices.Clone(a.shape)}
	out.shape[axis] = len(indices)
	outer, inner := volume(a.shape[:axis]), volume(a.shape[axis+1:])
	for o := range outer {
		for _, p := range indices {
			at := (o*a.shape[axis] + p) * inner
			out.data = append(out.data, a.data[at:at+inner]...)
		}
	}
	return out
}

// transposed transposes a matrix.
func transposed(n *node, in []array) (array, error) {
	x := in[0]
	if err := n.checkMatrixTranspose(x.shape); err != nil {
		return array{}, err
	}
	return array{[]int{x.shape[1], x.shape[0]}, ndarray.Permute(x.data, x.shape, 1, 0)}, nil
}

// checkMatrixTranspose returns an error unless the node swaps the two axes of a constant matrix.
func (n *node) checkMatrixTranspose(shape []int) error {
	if a := n.attribute("perm"); len(shape) != 2 || a != nil && !slices.Equal(a.Ints, []int64{1, 0}) {
		return fmt.Errorf("unsupported permutation of a constant of shape %v: only a matrix can be transposed", shape)
	}
	return nil
}

// onlyFolded rejects an operator that has no layer and that [node.fold] could not evaluate.
func (r *importer) onlyFolded(*node) (*term, error) {
	return nil, errors.New("this operator is supported only for small integer constants")
}
