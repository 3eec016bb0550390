package kernel

import "unsafe"

// multiplyStripKernel adds the product of a few rows of a and a strip of unpacked blocks to sums[rows][variant.cols]. a is stored
// as [runs][rows][runLen]. For every two elements of a row, it prefetches the address ahead, and advances it by pace bytes.
var multiplyStripKernel = define[func(sums, a *float32, strip *uint32, rows, runs int, ahead uintptr, pace int)]("multiplyStrip", nil)

// decodesInRegisters reports whether fewRowsByBlocks can compute so many rows of p, and is faster than decoding b into memory.
func (p *Product) decodesInRegisters(rows int) bool {
	const mostTiles = 2 // each of which decodes b again
	return p.B.Blocks.Format != nil && p.B.Transposed && !p.A.Transposed && p.K%runLen == 0 && rows <= mostTiles*active.rowsDecoding
}

// fewRowsByBlocks computes a few rows of c, as in text generation. It reads b once and in the order of its memory: strip by strip, each of
// which prefetches the next.
func (s *Scratch) fewRowsByBlocks(p *Product, at patch) {
	u, f, cols, rows := &s.blocks, p.B.Blocks.Format, active.cols, at.i1-at.i0
	h, a := share(rows, active.rowsDecoding), grow(&u.a, rows*p.K)
	for t := range h.tiles {
		for r := range h.of(t) {
			row := p.A.Float32[(at.i0+h.row(t)+r)*p.A.Stride:]
			CopySteps(Steps{a[h.row(t)*p.K+r*runLen:], h.of(t) * runLen}, Steps{row, runLen}, p.K/runLen, runLen)
		}
	}
	sums, pace := Steps{grow(&u.sums, rows*cols), cols}, 2*cols*f.Bytes/(f.Len*h.tiles)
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
				ahead += uintptr(k / 2 * pace)
			}
		}
		start(sums.X, true) // for its canonical NaN
		CopySteps(c, sums, rows, width)
	}
	for i := at.i0; i < at.i1; i++ {
		epilogue{p.Bias, p.ReLU}.columns(at.j0, at.j1).apply(p.C[i*p.Stride:][at.j0:at.j1], at.j1-at.j0)
	}
}

// blockTiles returns the part of a factor of blocks in the stored matrix, from the start of a block on, and the number of tiles in a row
// of it and in all. A tile has 64 stored rows.
func (k *int8Packing) blockTiles() (stored patch, across, tiles int) {
	stored = k.f.storedPatch(k.p)
	stored.j0 -= stored.j0 % k.f.Blocks.Format.Len
	across = (stored.j1 - stored.j0 + tileLen - 1) / tileLen
	return stored, across, across * ((stored.i1 - stored.i0 + Int8Block - 1) / Int8Block)
}

// packTiles packs tiles lo to hi of a factor of blocks. It unpacks each tile once for all its pieces.
func (k int8Packing) packTiles(s *Scratch, lo, hi int) {
	stored, across, _ := k.blockTiles()
	tile := func(n int) patch {
		i, j := stored.i0+n/across*Int8Block, stored.j0+n%across*tileLen
		return patch{i, min(i+Int8Block, stored.i1), j, min(j+tileLen, stored.j1)}
	}
	x, wanted := Steps{grow(&s.int8.staged, Int8Block*stagedStride), stagedStride}, k.f.storedPatch(k.p).j0
	for n := lo; n < hi; n++ {
		at := tile(n)
		t := s.blocks.unpack(k.f.Blocks, k.f.Stride, at)
		for j := max(at.j0, wanted); j < at.j1; j += Int8Block {
			end := min(j+Int8Block, at.j1)
			t.decode(x, j-at.j0, wholeGroups(end-at.j0), k.f.Transposed)
			piece := k.f.storedPatch(patch{at.i0, at.i1, j, end})
			clear(x.X[(piece.i1-piece.i0)*stagedStride:])
			k.quantize(x.X, piece)
		}
	}
}
