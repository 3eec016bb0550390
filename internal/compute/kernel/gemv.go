package kernel

// A product of one row and a large matrix, as in text generation, uses each element of b once, so it takes as long as reading b from
// memory. It packs nothing, and reads b in an order that the hardware prefetcher recognizes.

// streamFrom is the number of elements from which b is treated so.
const streamFrom = 1 << 16

// rowProduct is c[1,n] = a[1,k]·b[k,n].
type rowProduct struct {
	n, k       int
	a, b       matrix
	c          []float32
	accumulate bool
	end        epilogue
}

// gemv gives each thread one range of columns, so that the rows that it reads are as long as possible.
func (s *Scratch) gemv(p rowProduct) {
	const read = 16 // an element from memory costs as much as this many multiply-adds
	threads := s.Threads(read * ProductCost(1, p.n, p.k))
	Share(s, Static(threads), (p.n+maxCols-1)/maxCols, p, func(p rowProduct, s *Scratch, lo, hi int) {
		lo, hi = lo*maxCols, min(hi*maxCols, p.n)
		p.n, p.b.x, p.c, p.end = hi-lo, p.b.from(0, lo), p.c[lo:hi], p.end.columns(lo, hi)
		switch {
		case p.b.cs != 1:
			p.transposed(s)
		case p.n >= longRow:
			p.alongRows(s)
		default:
			s.gemmAlone(1, p.n, p.k, p.a, p.b, p.c, p.n, p.accumulate, p.end)
		}
	})
}

const (
	longRow = 768 // contiguous elements from which reading along rows is faster than reading down columns
	streams = 12  // rows that the prefetcher follows at a time
)

// alongRows reads a few rows of b at a time from left to right.
func (p rowProduct) alongRows(s *Scratch) {
	v, w := active, &s.panel
	w.rows, w.tile, w.runs, w.ars, w.acs, w.brs, w.crs = 1, 1, 1, p.a.rs, p.a.cs, p.b.rs, p.n
	for q := 0; q < p.k; q += streams {
		w.a, w.k, w.load = p.a.from(0, q), min(streams, p.k-q), 0
		if p.accumulate || q > 0 {
			w.load = 1
		}
		for j := 0; j < p.n; j += w.cols {
			w.b, w.c, w.cols = p.b.from(q, j), p.c[j:], v.width(heights{1, 1, 0}, p.n-j)
			productKernel.run(w)
		}
	}
	p.end.apply(p.c, p.n)
	s.panel = panel{wide: w.wide}
}

// transposed computes cᵀ = bᵀ·aᵀ for a b whose columns are contiguous. The factors change places, which no bit depends on.
func (p rowProduct) transposed(s *Scratch) {
	s.gemmAlone(p.n, 1, p.k, matrix{p.b.x, p.b.cs, 1}, matrix{p.a.x, p.a.cs, 1}, p.c, 1, p.accumulate, epilogue{})
	p.end.apply(p.c, p.n)
}
