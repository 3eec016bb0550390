package kernel

// The products of a low-rank adapter do only a few multiply-adds with each element of their one large matrix, so they are bound by memory.
// gemm would walk down the columns of that matrix. Here it is read once, row by row, which the processor can prefetch.
const (
	lowRank   = 16      // the highest rank for which that pays
	largeFrom = 1 << 11 // and the least elements of the large matrix
)

// GemmLowRank is [Gemm], with the same bits, for a product of which one of m, n and k is the rank of an adapter.
func GemmLowRank(s *Scratch, transA, transB bool, m, n, k int, a []float32, lda int, b []float32, ldb int, c []float32, ldc int, accumulate bool) {
	x, y := view(a, lda, m, k, transA), view(b, ldb, k, n, transB)
	checkFactor(len(c), ldc, m, n, false)
	rank := min(m, n, k)
	if rank < 2 || rank > lowRank || ProductCost(m, n, k) < largeFrom*Cost(rank) {
		s.gemm(m, n, k, x, y, c, ldc, accumulate, epilogue{})
		return
	}
	switch {
	case rank == k && !transB: // c is large, and the few rows of b are read in place
		stripProduct{m, n, k, x, y.striped(), Steps{c, ldc}, accumulate}.byRows(s)
	case rank == k:
		stripProduct{m, n, k, x, s.thinFactor(y, k, n), Steps{c, ldc}, accumulate}.byRows(s)
	case rank == m && !transB: // b is large
		stripProduct{m, n, k, x, y.striped(), Steps{c, ldc}, accumulate}.byRows(s)
	case rank == n && transA && !accumulate: // a is large, and the second factor of cᵀ = bᵀ·aᵀ
		turned := Steps{grow(&s.thin, n*spread(m)), spread(m)}
		stripProduct{n, m, k, matrix{b, y.cs, y.rs}, matrix{a, lda, 1}.striped(), turned, false}.byRows(s)
		transposeSteps(c, turned.X, n, m, ldc, turned.Stride)
	case rank == n && !transA: // a is large
		stripProduct{m, n, k, x, s.thinFactor(y, k, n), Steps{c, ldc}, accumulate}.byColumns(s)
	default:
		s.gemm(m, n, k, x, y, c, ldc, accumulate, epilogue{})
	}
}
