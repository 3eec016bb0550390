// Package ndarray rearranges row-major arrays. Callers validate shapes first.
package ndarray

// Size returns the number of elements of a shape.
func Size(shape []int) int {
	n := 1
	for _, d := range shape {
		n *= d
	}
	return n
}

// Strides returns the strides of a contiguous row-major array, in elements.
func Strides(shape []int) []int {
	strides := make([]int, len(shape))
	for i := range shape {
		strides[i] = Size(shape[i+1:])
	}
	return strides
}

// Contiguous returns a row-major copy of a strided view of x. The view has at least one axis.
func Contiguous[T any](x []T, shape, strides []int) []T {
	out := make([]T, 0, Size(shape))
	var walk func(axis, at int)
	walk = func(axis, at int) {
		for i := range shape[axis] {
			if axis == len(shape)-1 {
				out = append(out, x[at+i*strides[axis]])
			} else {
				walk(axis+1, at+i*strides[axis])
			}
		}
	}
	if cap(out) > 0 { // the other axes of an empty array may be huge
		walk(0, 0)
	}
	return out
}

// Permute returns a copy of x, an array of the given shape, with its axes reordered as by numpy.transpose.
func Permute[T any](x []T, shape []int, axes ...int) []T {
	from, to, strides := Strides(shape), make([]int, len(axes)), make([]int, len(axes))
	for i, axis := range axes {
		to[i], strides[i] = shape[axis], from[axis]
	}
	return Contiguous(x, to, strides)
}

// Transpose writes the transpose of the matrix x to dst, in tiles that fit into the CPU cache.
func Transpose[T any](dst, x []T, columns int) {
	const tile = 32
	rows := len(x) / max(columns, 1)
	var block [tile * tile]T
	for i0 := 0; i0 < rows; i0 += tile {
		for j0 := 0; j0 < columns; j0 += tile {
			height, width := min(tile, rows-i0), min(tile, columns-j0)
			for i := range height {
				for j, v := range x[(i0+i)*columns+j0:][:width] {
					block[j*tile+i] = v
				}
			}
			for j := range width {
				copy(dst[(j0+j)*rows+i0:], block[j*tile:][:height])
			}
		}
	}
}
