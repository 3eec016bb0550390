package kernel

// striped is a factor b that tiles read in place, as strips of columns that are as wide as a tile. Packed, each strip is contiguous. That
// pays for a factor of many small products, such as the keys of attention, which gemm would pack for each of them.
type striped struct {
	x         []float32
	rs, apart int // elements between rows, and between strips
}

// packedStrips returns contiguous strips of k rows in x.
func packedStrips(x []float32, k int) striped { return striped{x, active.cols, k * active.cols} }

// striped returns the view of a matrix whose rows are contiguous.
func (m matrix) striped() striped { return striped{m.x, m.rs, active.cols} }

// wholeStrips rounds a number of columns up to whole strips of any variant.
func wholeStrips(n int) int { return (n + maxCols - 1) &^ (maxCols - 1) }

// from returns the part from row p and column j on, where a strip begins.
func (b striped) from(p, j int) striped {
	b.x = b.x[p*b.rs+j/active.cols*b.apart:]
	return b
}

// thinFactor packs b[k,n] into a buffer that the next call overwrites.
func (s *Scratch) thinFactor(b matrix, k, n int) striped {
	if b.cs == 1 && b.rs <= active.cols { // it is a strip already
		return b.striped()
	}
	packed := packedStrips(grow(&s.thin, k*wholeStrips(n)), k)
	packed.rs = min(packed.rs, n)
	if b.cs == 1 {
		packed.setRows(Steps{b.x, b.rs}, k, n)
	} else {
		packed.setColumns(Steps{b.x, b.cs}, k, n)
	}
	return packed
}

// setRows sets the first k rows to n elements of as many steps.
func (b striped) setRows(src Steps, k, n int) {
	for j := 0; j < n; j += active.cols {
		CopySteps(Steps{b.from(0, j).x, b.rs}, src.Right(j), k, min(active.cols, n-j))
	}
}

// setColumns sets the first n columns to k elements of as many steps.
func (b striped) setColumns(src Steps, k, n int) {
	for j := 0; j < n; j += active.cols {
		transposeSteps(b.from(0, j).x, src.from(j, 0), min(active.cols, n-j), k, b.rs, src.Stride)
	}
}

// stripProduct is c[m,n] = a[m,k]·b[k,n] with the bits of GemmNN. It packs nothing.
type stripProduct struct {
	m, n, k    int
	a          matrix
	b          striped
	c          Steps
	accumulate bool
}

// cost includes a pass over the largest matrix, which is most of the time of a low-rank product.
func (p stripProduct) cost() Cost {
	return ProductCost(p.m, p.n, p.k) + PassCost(max(p.m*p.n, p.m*p.k, p.k*p.n))
}

// byColumns computes the product column by column of tiles, each of which keeps its strip of b in the L1 cache.
func (p stripProduct) byColumns(s *Scratch) {
	if min(p.m, p.n, p.k) == 0 {
		s.gemmAlone(p.m, p.n, p.k, p.a, matrix{}, p.c.X, p.c.Stride, p.accumulate, epilogue{})
		return
	}
	sharePatches(s, p.cost(), p.m, p.n, p, func(p stripProduct, s *Scratch, at patch) {
		steps := kBlock
		if active.packs && p.n <= active.cols { // nothing of a is read twice, so its rows stay whole
			steps = streamSteps
		}
		p.compute(s, at, even(p.k, steps, 8), false)
	})
}

// byRows computes a product that is not empty row by row of tiles, and so goes through b and c in the order of their memory.
func (p stripProduct) byRows(s *Scratch) {
	const steps = 16 // rows of b that are read side by side
	sharePatches(s, p.cost(), p.m, p.n, p, func(p stripProduct, s *Scratch, at patch) { p.compute(s, at, steps, true) })
}

// compute computes a patch of c in passes of some steps along k.
func (p *stripProduct) compute(s *Scratch, at patch, steps int, byRows bool) {
	v, w := active, &s.panel
	w.brs, w.crs, w.runs = p.b.rs, p.c.Stride, 1
	s.tiled, s.height = false, share(at.i1-at.i0, v.rows)
	if 2*p.n <= v.cols {
		s.height = share(at.i1-at.i0, v.rowsOne)
	}
	for q := 0; q < p.k; q += steps {
		w.k, w.load = min(steps, p.k-q), min(q, 1)
		if p.accumulate {
			w.load = 1
		}
		s.a = matrix{p.a.from(at.i0, q), p.a.rs, p.a.cs}
		for j, tiles := at.j0, 1; j < at.j1; j += tiles * v.cols {
			w.b, w.cols = p.b.from(q, j).x, min(v.cols, at.j1-j)
			if byRows {
				tiles = min((at.j1-j)/w.cols, streamSteps/max(w.k, tileSteps))
				s.sweep(p.c.from(at.i0, j), tiles, p.b.apart)
			} else {
				s.stacks(p.c.from(at.i0, j), 0)
			}
		}
	}
	s.panel, s.a = panel{wide: w.wide}, matrix{}
}

// sweep computes some columns of tiles, row by row. Their strips of b lie apart by the given number of elements.
func (s *Scratch) sweep(c []float32, tiles, apart int) {
	w, h := &s.panel, s.height
	w.ars, w.acs, w.tile, w.bts = s.a.rs, s.a.cs, tiles, apart
	for t := range h.tiles {
		w.a, w.c, w.rows = s.a.from(h.row(t), 0), c[h.row(t)*w.crs:], h.of(t)
		w.shift = w.cols - w.rows*w.crs
		productKernel.run(w)
	}
}
