package kernel

var (
	fillKernel     = define("fill", fillGeneric)
	repeatKernel   = define("repeat", repeatGeneric)
	copyRowsKernel = define("copyRows", copyRowsGeneric)
)

// In the functions of this file, dst does not overlap the source. Strides count elements, and are not negative.

// Fill sets every element of dst to s.
func Fill[T Word](dst []T, s T) {
	for lo, hi := piece(0, len(dst)); lo < hi; lo, hi = piece(hi, len(dst)) {
		fillKernel.run(wordsAs[uint32](dst[lo:hi]), bitsOf(s))
	}
}

// Repeat treats dst as len(x) rows, and fills row i with x[i].
func Repeat[T Word](dst, x []T) {
	cols := len(dst) / max(1, len(x))
	same("Repeat", len(dst), len(x)*cols)
	if cols == 0 || cols > maxShortRow {
		for i, v := range x {
			Fill(dst[i*cols:][:cols], v)
		}
		return
	}
	for lo, some := 0, rowsOfCall(cols); lo < len(x); lo += some {
		hi := min(lo+some, len(x))
		repeatKernel.run(wordsAs[uint32](dst[lo*cols:hi*cols]), wordsAs[uint32](x[lo:hi]), cols)
	}
}

// CopyRows sets dst[i*dstStride+j] to src[i*srcStride+j], for i below rows and j below cols. srcStride may be 0.
func CopyRows[T Word](dst, src []T, rows, cols, dstStride, srcStride int) {
	if rows == 0 || cols == 0 {
		return
	}
	to, from := matrixWords(dst, rows, cols, dstStride), matrixWords(src, rows, cols, srcStride)
	if cols > maxShortRow {
		copyRowsGeneric(to, from, rows, cols, dstStride, srcStride)
		return
	}
	for lo, some := 0, rowsOfCall(cols); lo < rows; lo += some {
		copyRowsKernel.run(to[lo*dstStride:], from[lo*srcStride:], min(some, rows-lo), cols, dstStride, srcStride)
	}
}

// TransposeStrided sets dst[j*dstStride+i] to src[i*srcStride+j], for i below rows and j below cols.
func TransposeStrided[T Word](dst, src []T, rows, cols, dstStride, srcStride int) {
	if rows == 0 || cols == 0 {
		return
	}
	to, from := matrixWords(dst, cols, rows, dstStride), matrixWords(src, rows, cols, srcStride)
	// Both matrices are visited in short runs, which the processor's prefetcher misses. So the next patch is prefetched
	// while the columns of a patch are copied, a cache line at a time.
	const patch, line, least = 64, 16, 8
	x, y := wordsAs[float32](from), wordsAs[float32](to)
	if rows < patch || cols < patch {
		transposeInto(y, x, cols, rows, dstStride, srcStride)
		return
	}
	for i := 0; i < rows; i += patch {
		i = min(i, rows-least)
		for j := 0; j < cols; j += line {
			j = min(j, cols-least)
			nextRow, nextCol, part := i, j/patch*patch+patch, j%patch/line*line
			if nextCol >= cols {
				nextRow, nextCol = i+patch, 0
			}
			prefetchRows(x, (nextRow+part)*srcStride+nextCol, line, patch, srcStride)
			prefetchRows(y, (nextCol+part)*dstStride+nextRow, line, patch, dstStride)
			width, height := min(line, cols-j), min(patch, rows-i)
			transposeInto(y[j*dstStride+i:], x[i*srcStride+j:], width, height, dstStride, srcStride)
		}
	}
}

// prefetchRows prefetches the rows of a matrix that begins at an element of x, as far as they lie within x.
func prefetchRows(x []float32, first, rows, cols, stride int) {
	for ; rows > 0 && first+cols <= len(x); rows, first = rows-1, first+stride {
		PrefetchNow(bytesOf(x[first:][:cols]))
	}
}

// matrixWords returns the words of x from the first to the last element of a matrix. It panics if x does not hold them.
func matrixWords[T Word](x []T, rows, cols, stride int) []uint32 {
	if rows < 0 || cols < 0 || stride < 0 {
		panic("kernel: a matrix has a negative size or stride")
	}
	return wordsAs[uint32](x)[:(rows-1)*stride+cols]
}

func fillGeneric(dst []uint32, s uint32) {
	for i := range dst {
		dst[i] = s
	}
}

func repeatGeneric(dst, x []uint32, cols int) {
	for i, v := range x {
		fillGeneric(dst[i*cols:][:cols], v)
	}
}

func copyRowsGeneric(dst, src []uint32, rows, cols, dstStride, srcStride int) {
	for i := range rows {
		copy(dst[i*dstStride:][:cols], src[i*srcStride:])
	}
}
