package kernel

import "unsafe"

// multiplyStripKernel adds the product of a few rows of a and a strip of unpacked blocks to sums[rows][variant.cols]. a is stored
// as [runs][rows][runLen]. A single row is multiplied by two strips, and has twice as many sums. The kernel prefetches the address ahead
// runLen/2 times in each run of each strip, and advances that address by pace bytes each time.
var multiplyStripKernel = define[func(sums, a *float32, strip *uint32, rows, runs int, ahead uintptr, pace int)]("multiplyStrip", nil)

// decodesInRegisters reports whether fewRowsByBlocks can compute so many rows of p, and is faster than decoding b into memory.
func (p *Product) decodesInRegisters(rows int) bool {
	const mostTiles = 2 // each of which decodes b again
	return p.B.Blocks.Format != nil && p.B.Transposed && !p.A.Transposed && p.K%runLen == 0 && rows <= mostTiles*active.rowsDecoding
}

// fewRowsByBlocks computes a few rows of c, as in text generation. It reads b once and in the order of its memory: strip by strip, each of
// which prefetches the next.
func (s *Scratch) fewRowsByBlocks(p *Product, at patch) {
	u, f, rows, strips := &s.blocks, p.B.Blocks.Format, at.i1-at.i0, 1
	if rows == 1 { // the kernel decides by the height of its tile, but share makes no tile of one row from more rows
		strips = 2
	}
	cols := strips * active.cols
	grow(&u.strips, strips*stripLen(tileLen)) // the kernel reads both strips, even if the last columns fill only the first
	h, a := share(rows, active.rowsDecoding), grow(&u.a, rows*p.K)
	for t := range h.tiles {
		for r := range h.of(t) {
			row := p.A.Float32[(at.i0+h.row(t)+r)*p.A.Stride:]
			CopySteps(Steps{a[h.row(t)*p.K+r*runLen:], h.of(t) * runLen}, Steps{row, runLen}, p.K/runLen, runLen)
		}
	}
	sums, pace := Steps{grow(&u.sums, rows*cols), cols}, 2*active.cols*f.Bytes/(f.Len*h.tiles)
	for j := at.j0; j < at.j1; j += cols {
		c, width := Steps{p.C[at.i0*p.Stride+j:], p.Stride}, min(cols, at.j1-j)
		clear(sums.X)
		if p.Accumulate {
			CopySteps(sums, c, rows, width)
		}
		ahead := uintptr(unsafe.Pointer(&p.B.Blocks.Data[0])) + uintptr(f.bytes((j+cols)*p.B.Stride))
		for q := 0; q < p.K; q += tileLen {
			k := min(tileLen, p.K-q)
			b := u.unpack(p.B.Blocks, p.B.Stride, patch{j, j + width, q, q + k})
			for t := range h.tiles {
				multiplyStripKernel.run(&sums.X[h.row(t)*cols], &a[h.row(t)*p.K+q*h.of(t)], b.at(0, 0), h.of(t), k/runLen, ahead, pace)
				ahead += uintptr(strips * k / 2 * pace)
			}
		}
		start(sums.X, true) // for its canonical NaN
		CopySteps(c, sums, rows, width)
	}
	for i := at.i0; i < at.i1; i++ {
		epilogue{p.Bias, p.ReLU}.columns(at.j0, at.j1).apply(p.C[i*p.Stride:][at.j0:at.j1], at.j1-at.j0)
	}
}

// stagedLanes is the number of lanes that are decoded and then quantized. With more, the L1 cache would not hold their tile as well.
const stagedLanes = maxCols

// tileGrid divides a part of a stored matrix into tiles, which are numbered row by row.
type tileGrid struct {
	stored              patch // from the start of a block on
	rows, across, tiles int   // the stored rows of a tile; the tiles side by side, and in all
}

// blockTiles returns the tiles of a factor of blocks.
func (k *int8Packing) blockTiles() tileGrid {
	g := tileGrid{stored: k.f.storedPatch(k.p), rows: Int8Block}
	if k.f.Transposed {
		g.rows = stagedLanes
	}
	g.stored.j0 -= g.stored.j0 % k.f.Blocks.Format.Len
	g.across = (g.stored.j1 - g.stored.j0 + tileLen - 1) / tileLen
	g.tiles = g.across * ((g.stored.i1 - g.stored.i0 + g.rows - 1) / g.rows)
	return g
}

func (g *tileGrid) tile(n int) patch {
	i, j := g.stored.i0+n/g.across*g.rows, g.stored.j0+n%g.across*tileLen
	return patch{i, min(i+g.rows, g.stored.i1), j, min(j+tileLen, g.stored.j1)}
}

// packTiles packs tiles lo to hi of a factor of blocks. It unpacks each tile once for all its pieces, each of which prefetches some rows
// of the next tile.
func (k int8Packing) packTiles(s *Scratch, lo, hi int) {
	g, wanted := k.blockTiles(), k.f.storedPatch(k.p).j0
	x := Steps{grow(&s.int8.staged, Int8Block*stagedStride), stagedStride}
	_, length := k.f.stored(Int8Block, stagedLanes) // of a stored row of a piece
	prefetched := g.rows * length / tileLen / 2     // rows, in each of the two stages of a piece
	for n := lo; n < hi; n++ {
		at := g.tile(n)
		t := s.blocks.unpack(k.f.Blocks, k.f.Stride, at)
		var next lookahead
		if n+1 < hi {
			next = k.f.lookahead(k.f.storedPatch(g.tile(n + 1)))
		}
		for j := max(at.j0, wanted); j < at.j1; j += length {
			end := min(j+length, at.j1)
			next.stepRows(prefetched)
			t.decode(x, j-at.j0, wholeGroups(end-at.j0), k.f.Transposed)
			piece := k.f.storedPatch(patch{at.i0, at.i1, j, end})
			clear(x.X[(piece.i1-piece.i0)*stagedStride:])
			next.stepRows(prefetched)
			k.quantize(x.X, piece)
		}
	}
}
