package step

// ParallelFor calls do(0) to do(n-1), each once, and returns when all have returned. The calls may run concurrently and in any order.
// Each writes its own elements, so the result is deterministic.
type ParallelFor func(n int, do func(i int))

// Sequential is a ParallelFor that makes the calls in order, in the caller's goroutine.
func Sequential(n int, do func(i int)) {
	for i := range n {
		do(i)
	}
}

// pieceLen is the maximum number of vector elements per call of a ParallelFor: tens of microseconds of work.
const pieceLen = 1 << 15

// inPieces splits [lo, hi) at the multiples of pieceLen, which are multiples of kernel.QuantizeBlock, and calls do for each part.
func inPieces(parallel ParallelFor, lo, hi int, do func(lo, hi int)) {
	if lo >= hi {
		return
	}
	first := lo / pieceLen
	parallel((hi-1)/pieceLen+1-first, func(i int) { do(max(lo, (first+i)*pieceLen), min(hi, (first+i+1)*pieceLen)) })
}

// copyVectors copies src to dst, which has vectors of the same lengths.
func copyVectors(parallel ParallelFor, dst, src [][]float32) {
	type piece struct{ dst, src []float32 }
	var pieces []piece
	for i, v := range src {
		for lo := 0; lo < len(v); lo += pieceLen {
			hi := min(lo+pieceLen, len(v))
			pieces = append(pieces, piece{dst[i][lo:hi], v[lo:hi]})
		}
	}
	parallel(len(pieces), func(i int) { copy(pieces[i].dst, pieces[i].src) })
}
