// Package gonumblas plugs dlnode's float32 matrix multiplication into gonum's BLAS. It is about as fast as OpenBLAS, needs no cgo,
// and gives bit-identical results on every CPU and for any number of threads.
//
//	blas32.Use(gonumblas.Implementation{})
//
// After this call blas32.Gemm uses dlnode's kernels. Package mat computes in float64 and is not affected. Importing this package
// links only the kernels of dlnode.
//
// All routines other than Sgemm are gonum's own.
package gonumblas

import (
	"runtime"
	"sync"

	"gonum.org/v1/gonum/blas"
	"gonum.org/v1/gonum/blas/gonum"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Implementation implements blas.Float32. The zero value is ready to use and safe for concurrent use.
type Implementation struct{ gonum.Implementation }

var _ blas.Float32 = Implementation{}

// scratches is a pool of packing buffers.
var scratches = sync.Pool{New: func() any { return new(work) }}

// work holds the buffers of one goroutine.
type work struct {
	kernel.Scratch
	product []float32 // the product before it is scaled by alpha
}

// Sgemm computes
//
//	C = alpha * op(A) * op(B) + beta * C
//
// where op(X) is X or its transpose. Each element of the product is accumulated by fused multiply-adds in ascending order of k,
// starting from beta*C if alpha is 1. For any other alpha it starts from +0, and the result is multiplied by alpha and added to
// beta*C. If beta is 0, C is not read. Unlike gonum, Sgemm does not skip zero factors: as in IEEE 754, 0 times Inf or NaN is NaN.
//
// Large products run on GOMAXPROCS goroutines, which split the rows or columns of C. They poll for 100 µs after each product,
// because waking them is slow.
func (i Implementation) Sgemm(tA, tB blas.Transpose, m, n, k int, alpha float32, a []float32, lda int, b []float32, ldb int, beta float32, c []float32, ldc int) {
	rowsA, colsA, rowsB, colsB := m, k, k, n
	transA, transB := tA != blas.NoTrans, tB != blas.NoTrans
	if transA {
		rowsA, colsA = colsA, rowsA
	}
	if transB {
		rowsB, colsB = colsB, rowsB
	}
	if m <= 0 || n <= 0 || k <= 0 || alpha == 0 || !known(tA) || !known(tB) ||
		!fits(a, lda, rowsA, colsA) || !fits(b, ldb, rowsB, colsB) || !fits(c, ldc, m, n) {
		i.Implementation.Sgemm(tA, tB, m, n, k, alpha, a, lda, b, ldb, beta, c, ldc) // little to do, or a panic
		return
	}
	if cost(m, n, k) < 2*minPartCost { // too small even to pay for querying the number of threads
		sgemm(transA, transB, m, n, k, alpha, a, lda, b, ldb, beta, c, ldc)
		return
	}
	share(m, n, k, byColumns(m, n, transB), func(r, c0 span) {
		sgemm(transA, transB, r.len(), c0.len(), k, alpha,
			a[r.start(transA, lda):], lda, b[c0.start(!transB, ldb):], ldb, beta, c[r.lo*ldc+c0.lo:], ldc)
	})
}

func known(t blas.Transpose) bool { return t == blas.NoTrans || t == blas.Trans || t == blas.ConjTrans }

// fits reports whether x is long enough for a matrix with the given rows and stride.
func fits(x []float32, stride, rows, cols int) bool {
	return stride >= max(1, cols) && len(x) >= (rows-1)*stride+cols
}

// span is the rows, or the columns, [lo, hi) of C.
type span struct{ lo, hi int }

func (s span) len() int { return s.hi - s.lo }

// start is the place in a factor where the part for these rows or columns of C begins. In memory
// they are columns of the factor, or rows that lie stride elements apart.
func (s span) start(columns bool, stride int) int {
	if columns {
		return s.lo
	}
	return s.lo * stride
}

// Parts are multiples of the usual tile of the kernels, so that no registers are half empty.
const (
	tileRows = 12
	tileCols = 32
)

// byColumns reports whether C [m, n] is split by columns rather than rows. Each block of rows copies all of B, and each block of
// columns may copy all of A, so C is split along its longer side. Copying a transposed B is slowest, so in that case it is split
// by columns whenever there are enough for all threads.
func byColumns(m, n int, transB bool) bool {
	return n > m || transB && 4*n > m && n >= tileCols*runtime.GOMAXPROCS(0)
}

// cost estimates the time of a product, in multiplications. Storing an element of C takes as long as 16.
func cost(m, n, k int) int { return m * n * (k + 16) }

// minPartCost is the minimum cost of a part: 5 to 10 µs.
const minPartCost = 1 << 19

// share calls f for parts that make up C [m, n], in as many goroutines as the size of the product
// justifies.
//
// The kernels split tall parts into blocks of rows and copy B for each block. Making each block a part therefore costs nothing,
// and lets a goroutine on a faster CPU take more of them.
func share(m, n, k int, columns bool, f func(rows, cols span)) {
	rows, cols := cut{m, tileRows}, cut{n, tileCols}
	along := rows
	if columns {
		along = cols
	}
	most := min(cost(m, n, k)/minPartCost, along.tiles())
	threads := min(runtime.GOMAXPROCS(0), most)
	if threads < 2 {
		f(span{0, m}, span{0, n})
		return
	}
	blocks := min((m+kernel.BlockRows-1)/kernel.BlockRows, most)
	if !columns {
		even := min((blocks+threads-1)/threads*threads, most)
		helpers.run(threads-1, even, max(even, min(4*threads, most)), func(p, parts int) { f(rows.part(p, parts), span{0, n}) })
		return
	}
	blocks = min(blocks, rows.tiles())
	helpers.run(threads-1, blocks*threads, blocks*max(threads, min(4*threads/blocks, most)), func(p, parts int) {
		across := parts / blocks
		f(rows.part(p/across, blocks), cols.part(p%across, across))
	})
}

// cut divides the rows or the columns of C into parts of whole tiles.
type cut struct{ length, tile int }

func (c cut) tiles() int { return (c.length + c.tile - 1) / c.tile }

// part returns part p. There must not be more parts than tiles.
func (c cut) part(p, parts int) span {
	return span{p * c.tiles() / parts * c.tile, min((p+1)*c.tiles()/parts*c.tile, c.length)}
}

// sgemm computes a product on the calling goroutine.
func sgemm(transA, transB bool, m, n, k int, alpha float32, a []float32, lda int, b []float32, ldb int, beta float32, c []float32, ldc int) {
	w := scratches.Get().(*work)
	defer scratches.Put(w)
	if alpha == 1 {
		scale(m, n, beta, c, ldc)
		kernel.Gemm(&w.Scratch, transA, transB, m, n, k, a, lda, b, ldb, c, ldc, beta != 0)
		return
	}
	if len(w.product) < m*n {
		w.product = make([]float32, m*n)
	}
	kernel.Gemm(&w.Scratch, transA, transB, m, n, k, a, lda, b, ldb, w.product, n, false)
	scale(m, n, beta, c, ldc)
	for i := range m {
		row := c[i*ldc:][:n]
		for j, x := range w.product[i*n:][:n] {
			if beta == 0 {
				row[j] = float32(alpha * x)
			} else {
				row[j] += float32(alpha * x)
			}
		}
	}
}

// scale multiplies c by beta unless that is 0 or 1.
func scale(m, n int, beta float32, c []float32, ldc int) {
	if beta == 0 || beta == 1 {
		return
	}
	for i := range m {
		row := c[i*ldc:][:n]
		for j := range row {
			row[j] = float32(beta * row[j])
		}
	}
}
