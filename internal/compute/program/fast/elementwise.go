package fast

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// maxOperands is the greatest number of operands of an element-wise operation.
const maxOperands = 3

// elementwise returns the result of an element-wise operation. It is computed only once along axes on which all
// operands are broadcast, and in the order in which the newest operand lies in memory.
func (g *graph) elementwise(code program.Code, typ program.Type, args ...view) view {
	if result, ok := g.folded(code, typ, args); ok {
		return result
	}
	if result, ok := g.simplified(code, typ, args); ok {
		return result
	}
	order := iterationOrder(args)
	ordered := make([]view, len(args))
	for i, arg := range args {
		ordered[i] = arg.transposed(order)
	}
	return view{g.mapped(code, typ, ordered...), strided.StoredAs(args[0].Dims, order)}
}

// iterationOrder returns the axes along which some operand varies, the outermost first.
func iterationOrder(args []view) []int {
	var axes []int
	for axis := range args[0].Dims {
		if slices.ContainsFunc(args, func(v view) bool { return v.VariesAlong(axis) }) {
			axes = append(axes, axis)
		}
	}
	best, newest := axes, -1
	for _, arg := range args {
		order := arg.InMemoryOrder(axes)
		if arg.of.id > newest && arg.transposed(order).isWhole() {
			best, newest = order, arg.of.id
		}
	}
	return best
}

// mapped returns the tensor whose element i is the operation on the operands' elements i, in row-major order.
func (g *graph) mapped(code program.Code, typ program.Type, args ...view) *tensor {
	flat := make([]view, len(args))
	for i, arg := range args {
		flat[i] = g.flattened(arg)
	}
	if commutes(code) && flat[0].comesAfter(flat[1]) {
		flat[0], flat[1] = flat[1], flat[0]
	}
	key := appendViews(append([]byte(code), byte(typ)), flat)
	return g.remember(key, func() []view {
		result := g.newTensor(typ, flat[0].Len())
		g.add(&node{code: code, args: flat, results: []*tensor{result}})
		return []view{{of: result}}
	})[0].of
}

// flattened returns a view with the same sequence of elements that is fast to load. If v repeats a small strided
// pattern many times, as the statistics of a group normalization do, that pattern is made dense first.
func (g *graph) flattened(v view) view {
	const often, small = 16, 64
	v.layout = v.Merged()
	for axis := len(v.Dims) - 3; axis >= 0 && product(v.Dims[axis+1:]) <= small; axis-- {
		if v.Strides[axis] == 0 && v.Dims[axis] >= often {
			others := program.OtherAxes(len(v.Dims), []int{axis})
			pattern := g.dense(v.transposed(others))
			return pattern.with(pattern.Broadcast(v.Dims, others).Merged())
		}
	}
	return v
}

// commutes reports whether the order of the two operands decides at most the payload of a NaN.
func commutes(code program.Code) bool {
	switch code {
	case program.Add, program.Multiply, program.Maximum, program.Minimum, program.And, program.Or, program.Xor,
		program.Equal, program.NotEqual:
		return true
	}
	return false
}

// comesAfter defines the order of operands that commute: older tensors first, and scalars last.
func (v view) comesAfter(other view) bool {
	if v.IsUniform() != other.IsUniform() {
		return v.IsUniform()
	}
	return v.of.id > other.of.id
}

// simplified returns the result of an operation for which there is a cheaper way with the same bits.
func (g *graph) simplified(code program.Code, typ program.Type, args []view) (_ view, ok bool) {
	x := args[0]
	switch {
	case code == program.Convert && typ == x.of.typ:
		return x, true
	case code == program.Select && x.scalar() != nil:
		return args[2-x.scalar()[0]], true
	case code == program.Negate && typ == program.Float32: // as a link of a chain
		return g.elementwise(program.Multiply, typ, x, g.full(x.Dims, -1)), true
	case len(args) != 2:
		return view{}, false
	}
	y := args[1]
	if commutes(code) && x.scalar() != nil {
		x, y = y, x
	}
	c, ok := y.float32()
	switch {
	case !ok:
	case c == 1 && (code == program.Multiply || code == program.Divide):
		return x, true
	case c == 2 && code == program.Power:
		return g.elementwise(program.Multiply, typ, x, x), true
	case code == program.Divide && hasExactReciprocal(c):
		return g.elementwise(program.Multiply, typ, x, g.full(x.Dims, 1/c)), true
	}
	return view{}, false
}

// hasExactReciprocal reports whether x is a power of two whose reciprocal is a normal float32 too.
func hasExactReciprocal(x float32) bool {
	fraction, exponent := math.Frexp(math.Abs(float64(x)))
	return fraction == 0.5 && -125 <= exponent && exponent <= 125
}
