// Package strided has the layouts of arrays in flat memory, which the executors of programs share.
package strided

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A Layout maps the indices of an array to positions in flat memory: offset + Σ index[i]·strides[i], in elements. A
// stride is 0 along a broadcast axis, and negative along a reversed one. Layouts share their slices, so these are never
// modified.
type Layout struct {
	Dims    []int
	Strides []int
	Offset  int
}

// RowMajor returns the layout of a dense array.
func RowMajor(dims ...int) Layout {
	return Layout{Dims: dims, Strides: program.Shape{Dims: dims}.Strides()}
}

// StoredAs returns the layout of a dense array whose axes lie in memory in the given order, the outermost first. The
// array is broadcast along the axes that the order lacks.
func StoredAs(dims, order []int) Layout {
	return RowMajor(Pick(dims, order)...).Broadcast(dims, order)
}

// Len returns the number of elements.
func (l Layout) Len() int { return program.Shape{Dims: l.Dims}.Len() }

// Equal reports whether two layouts have the same dimensions, strides and offset.
func (l Layout) Equal(other Layout) bool {
	return l.Offset == other.Offset && slices.Equal(l.Dims, other.Dims) && slices.Equal(l.Strides, other.Strides)
}

// Permuted returns the layout whose axis i is axes[i]. Axes that are not listed are fixed at index 0.
func (l Layout) Permuted(axes []int) Layout {
	return Layout{Pick(l.Dims, axes), Pick(l.Strides, axes), l.Offset}
}

// Broadcast returns the layout with the given dimensions in which axis i has become axes[i]. An axis of size 1 may
// grow.
func (l Layout) Broadcast(dims, axes []int) Layout {
	strides := make([]int, len(dims))
	for i, axis := range axes {
		if l.Dims[i] > 1 || dims[axis] == 1 {
			strides[axis] = l.Strides[i]
		}
	}
	return Layout{dims, strides, l.Offset}
}

// Sliced returns the layout of count indices along an axis: start, start+step, and so on.
func (l Layout) Sliced(axis, start, count, step int) Layout {
	part := Layout{slices.Clone(l.Dims), slices.Clone(l.Strides), l.Offset + start*l.Strides[axis]}
	part.Dims[axis] = count
	if count > 1 {
		part.Strides[axis] *= step
	}
	return part
}

// Merged returns a layout with the same sequence of positions and the fewest axes. None of them has the size 1.
func (l Layout) Merged() Layout {
	merged, _ := MergeTogether(l, l)
	return merged
}

// MergeTogether merges those axes of two layouts with equal dimensions that can be merged in both.
func MergeTogether(a, b Layout) (Layout, Layout) {
	x, y := Layout{Offset: a.Offset}, Layout{Offset: b.Offset}
	for axis, dim := range a.Dims {
		last := len(x.Dims) - 1
		switch {
		case dim == 1:
		case last >= 0 && x.Strides[last] == dim*a.Strides[axis] && y.Strides[last] == dim*b.Strides[axis]:
			x.Dims[last] *= dim
			x.Strides[last], y.Strides[last] = a.Strides[axis], b.Strides[axis]
		default:
			x.Dims = append(x.Dims, dim)
			x.Strides = append(x.Strides, a.Strides[axis])
			y.Strides = append(y.Strides, b.Strides[axis])
		}
	}
	y.Dims = x.Dims
	return x, y
}

// Reshaped returns the layout with other dimensions and the same sequence of positions, if there is one. The array
// must not be empty.
func (l Layout) Reshaped(dims []int) (_ Layout, ok bool) {
	from, strides := l.Merged(), make([]int, len(dims))
	next, left := 0, 1 // the next axis of from, and what remains of the one before it
	for axis, dim := range dims {
		if dim == 1 {
			continue
		}
		if left == 1 {
			left = from.Dims[next]
			next++
		}
		if left%dim != 0 {
			return Layout{}, false
		}
		left /= dim
		strides[axis] = left * from.Strides[next-1]
	}
	return Layout{dims, strides, l.Offset}, true
}

// IsContiguous reports whether the elements follow each other in memory, in row-major order.
func (l Layout) IsContiguous() bool {
	stride := 1
	for axis, dim := range slices.Backward(l.Dims) {
		if dim != 1 && l.Strides[axis] != stride {
			return false
		}
		stride *= dim
	}
	return true
}

// VariesAlong reports whether the position depends on the index along an axis.
func (l Layout) VariesAlong(axis int) bool { return l.Dims[axis] > 1 && l.Strides[axis] != 0 }

// IsUniform reports whether all elements have one position.
func (l Layout) IsUniform() bool {
	for axis := range l.Dims {
		if l.VariesAlong(axis) {
			return false
		}
	}
	return true
}

// IsBroadcast reports whether some axis repeats a position.
func (l Layout) IsBroadcast() bool { return slices.Contains(l.Merged().Strides, 0) }

// InMemoryOrder returns the given axes, sorted by descending stride.
func (l Layout) InMemoryOrder(axes []int) []int {
	sorted := slices.Clone(axes)
	slices.SortStableFunc(sorted, func(a, b int) int { return l.Strides[b] - l.Strides[a] })
	return sorted
}

// Position returns the position of the element that has the given index in row-major order.
func (l Layout) Position(index int) int {
	at := l.Offset
	for axis := len(l.Dims) - 1; axis > 0; axis-- {
		at += index % l.Dims[axis] * l.Strides[axis]
		index /= l.Dims[axis]
	}
	if len(l.Dims) > 0 {
		at += index * l.Strides[0]
	}
	return at
}

// Pick returns the elements of a list that have the given indices.
func Pick[T any, I ~int](list []T, indices []I) []T {
	picked := make([]T, len(indices))
	for i, index := range indices {
		picked[i] = list[index]
	}
	return picked
}
