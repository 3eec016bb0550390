// Package ndarray rearranges row-major arrays, decodes their element types, and parses NumPy's headers. Callers validate shapes first.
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
	const tile = 96 // no power of two, so that a column of the block spreads over the cache
	rows := len(x) / max(columns, 1)
	var block [tile][tile]T
	var column [tile]T
	for i0 := 0; i0 < rows; i0 += tile {
		for j0 := 0; j0 < columns; j0 += tile {
			height, width := min(tile, rows-i0), min(tile, columns-j0)
			for i := range height {
				copy(block[i][:width], x[(i0+i)*columns+j0:])
			}
			for j := range width {
				for i := 0; i < tile; i += 8 {
					c, b := (*[8]T)(column[i:]), (*[8][tile]T)(block[i:])
					c[0], c[1], c[2], c[3] = b[0][j], b[1][j], b[2][j], b[3][j]
					c[4], c[5], c[6], c[7] = b[4][j], b[5][j], b[6][j], b[7][j]
				}
				copy(dst[(j0+j)*rows+i0:], column[:height])
			}
		}
	}
}
