package strided

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
)

func positions(l Layout) (all []int) {
	for i := range l.Len() {
		all = append(all, l.Position(i))
	}
	return all
}

func TestAViewKeepsTheAxesBeforeThoseOfItsOperand(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		op         program.Op
		dims, want []int
	}{
		{program.Op{Code: program.Transpose, Axes: []int{1, 0}}, []int{3, 2}, []int{0, 3, 1, 4, 2, 5}},
		{program.Op{Code: program.Reverse, Axes: []int{1}}, []int{2, 3}, []int{2, 1, 0, 5, 4, 3}},
		{
			program.Op{Code: program.Broadcast, Axes: []int{0, 2}},
			[]int{2, 2, 3}, []int{0, 1, 2, 0, 1, 2, 3, 4, 5, 3, 4, 5},
		},
		{
			program.Op{Code: program.Slice, Ranges: []program.Range{{Start: 1, Stride: 1}, {Stride: 2}}},
			[]int{1, 2}, []int{3, 5},
		},
	} {
		c.op.Results = []program.Shape{program.Float32.Of(c.dims...)}
		if l, ok := RowMajor(2, 3).After(&c.op); !ok || !slices.Equal(positions(l), c.want) {
			t.Errorf("%v has the positions %v, want %v", c.op.Code, positions(l), c.want)
		}
		twice := slices.Clone(c.want)
		for _, position := range c.want {
			twice = append(twice, position+6)
		}
		if l, ok := RowMajor(2, 2, 3).After(&c.op); !ok || !slices.Equal(positions(l), twice) {
			t.Errorf("%v of two copies has the positions %v, want %v", c.op.Code, positions(l), twice)
		}
	}
}
