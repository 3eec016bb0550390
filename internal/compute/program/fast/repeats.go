package fast

import (
	"bytes"
	"slices"
	"unsafe"
)

// Equal rows of a left factor give equal rows of a product. A padded text has many of them at its end, and its gradient
// is zero there and wherever the loss ignores the labels. So a product computes such a run of rows once, and copies the
// result. That changes no bit, also if the other factor is not finite.

// distinctRows returns the rows from i0 to i1 without those at the start that repeat row lo, and without those at the
// end that repeat row hi-1.
func (p *matrixProduct) distinctRows(w *Workspace, matrix, i0, i1 int) (lo, hi int) {
	const leastCols = 64 // with fewer, a comparison of rows saves too little
	lo, hi = i0, i1
	if !p.a.alongSum || p.n < leastCols {
		return lo, hi
	}
	repeatsPrevious := func(i int) bool {
		return haveSameProducts(p.a.from(w, matrix, i-1, 0)[:p.k], p.a.from(w, matrix, i, 0)[:p.k])
	}
	for hi-lo > 1 && repeatsPrevious(hi-1) {
		hi--
	}
	for hi-lo > 1 && repeatsPrevious(lo+1) {
		lo++
	}
	return lo, hi
}

// haveSameProducts reports whether two rows have the same bits, or only zeros. The signs of these don't matter, since a
// chain starts from +0.
func haveSameProducts(x, y []float32) bool {
	return bytes.Equal(bytesOf(x), bytesOf(y)) || isZero(x) && isZero(y)
}

func isZero(row []float32) bool {
	return !slices.ContainsFunc(row, func(element float32) bool { return element != 0 })
}

func bytesOf(x []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x))
}
