package step

// ParallelFor calls do(0) to do(n-1), each once, and returns when all have returned. It may
// call them in any order and several at the same time: each writes elements of its own, so
// the result doesn't depend on that.
type ParallelFor func(n int, do func(i int))

// Sequential is a ParallelFor that makes one call after the other.
func Sequential(n int, do func(i int)) {
	for i := range n {
		do(i)
	}
}

// pieceLen is the largest number of vector elements that one call of a ParallelFor works on.
// That takes some ten microseconds.
const pieceLen = 1 << 15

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
