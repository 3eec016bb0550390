package kernel

// A block of a is read in place or from a packed copy. The copy pays off if the stride of a causes conflict misses in the L1
// cache, and if enough columns of c use it.
const (
	rowsApart, rowsFor       = 256, 256 // the minimum stride, and the minimum number of columns of c
	columnsApart, columnsFor = 64, 64   // the same where the columns of a are contiguous
	lowFor                   = 256      // the least number of columns of c if the columns of a are contiguous and tiles are low
)

// chooseA makes s.a the view of block (i, p) of a that tiles read.
func (s *Scratch) chooseA(v *variant, a matrix, i, p, rows, n int) {
	k := s.panel.k
	s.a, s.tiled = matrix{a.from(i, p), a.rs, a.cs}, false
	switch {
	case !v.packs || k > kBlock:
	case s.height.of(0) <= v.rowsFour && (a.cs == 1 || n < lowFor): // so few rows fit into the cache at any stride
	case a.cs == 1 && a.rs >= rowsApart && n >= rowsFor && k >= 32:
		s.turnTiles(rows, k)
	case a.cs >= columnsApart && k >= 64 && (n >= v.copiesFor || n >= columnsFor && a.cs%rowsApart == 0):
		s.copyTiles(k)
	}
}

// bufferA returns the buffer for a block of a in tiles, and for eight rows.
func (s *Scratch) bufferA() (tiles, rows []float32) {
	const most = (BlockRows + maxRows) * (kBlock + 16)
	if len(s.packedA) == 0 {
		s.packedA = make([]float32, most+8*kBlock)
	}
	return s.packedA[:most], s.packedA[most:]
}

// maxRows is the height of the highest tile of any variant.
const maxRows = 14

// turnTiles copies a block of a, whose rows are contiguous, in the order of copyTiles.
func (s *Scratch) turnTiles(rows, k int) {
	to, eight := s.bufferA()
	h, stride, whole := s.height, s.tileStride(k), k&^7
	for t := range h.tiles {
		i, high, tile := h.row(t), h.of(t), to[t*stride:][:stride]
		// Eight rows at a time, the last ones first: the surplus falls on the first rows of the next step, or beyond the tile.
		for r := (high - 1) &^ 7; r >= 0; r -= 8 {
			from, apart := s.a.from(i+r, 0), s.a.rs
			if left := rows - i - r; left < 8 {
				for j := range left {
					copy(eight[j*kBlock:][:k], from[j*apart:])
				}
				from, apart = eight, kBlock
			}
			transposeKernel.run(&tile[r], &from[0], whole/8, high, apart)
		}
		for r := range high {
			for p := whole; p < k; p++ {
				tile[p*high+r] = s.a.x[(i+r)*s.a.rs+p]
			}
		}
	}
	s.tiled = true
}

// copyTiles copies a block of a, whose columns are contiguous, tile by tile: k steps of as many
// elements as a tile is high. It walks along rows of the source a few at a time, so that pages and
// lines are touched in order.
func (s *Scratch) copyTiles(k int) {
	const few = 8
	to, _ := s.bufferA()
	h, stride, cs, last := s.height, s.tileStride(k), s.a.cs, k-1
	for p := 0; p < last; p += few {
		steps := min(few, last-p)
		if h.high > 0 {
			copyTilesKernel.run(&to[p*(h.low+1)], &s.a.x[p*cs], h.high, steps, h.low+1, stride, cs)
		}
		if h.high < h.tiles {
			copyTilesKernel.run(&to[h.high*stride+p*h.low], &s.a.x[p*cs+h.row(h.high)], h.tiles-h.high, steps, h.low, stride, cs)
		}
	}
	row := s.a.x[last*cs:] // behind which nothing may be read
	for t := range h.tiles {
		copy(to[t*stride+last*h.of(t):][:h.of(t)], row[h.row(t):])
	}
	s.tiled = true
}

// tileStride returns the distance between packed tiles of k steps, with one register of slack after each.
func (s *Scratch) tileStride(k int) int { return s.height.of(0)*k + 16 }

// copyTilesKernel copies steps of high elements each for the given tiles, which are adjacent in
// src. It reads and writes whole registers, so that elements behind those of the last step are
// overwritten.
//
//	for t in 0..tiles, p in 0..steps, i in 0..high:
//		dst[t*dstStride+p*high+i] = src[p*srcStride+t*high+i]
var copyTilesKernel = define[func(dst, src *float32, tiles, steps, high, dstStride, srcStride int)]("copyTiles", nil)
