package strided

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// After returns the layout of the result of a Broadcast, Transpose, Reverse or Slice whose operand has the layout l.
// ok is false for any other operation. If l has more axes than the operand, its first axes stay as they are.
func (l Layout) After(op *program.Op) (_ Layout, ok bool) {
	dims := op.Results[0].Dims
	switch op.Code {
	case program.Broadcast:
		outer := len(l.Dims) - len(op.Axes)
		return l.Broadcast(slices.Concat(l.Dims[:outer], dims), afterFirst(outer, op.Axes)), true
	case program.Transpose:
		return l.Permuted(afterFirst(len(l.Dims)-len(dims), op.Axes)), true
	case program.Reverse:
		for _, axis := range op.Axes {
			l = l.Sliced(len(l.Dims)-len(dims)+axis, dims[axis]-1, dims[axis], -1)
		}
		return l, true
	case program.Slice:
		for axis, r := range op.Ranges {
			l = l.Sliced(len(l.Dims)-len(dims)+axis, r.Start, dims[axis], r.Stride)
		}
		return l, true
	}
	return Layout{}, false
}

// afterFirst returns the first n axes, and then some of those that follow them.
func afterFirst(n int, axes []int) []int {
	all := program.OtherAxes(n)
	for _, axis := range axes {
		all = append(all, n+axis)
	}
	return all
}
