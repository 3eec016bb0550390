package kernel

import "math/bits"

// Quantized blocks are decoded in two stages. The first is the only code that depends on the format. It unpacks a tile of the stored
// matrix into strips, whose lanes are as many stored rows as a tile of a product has columns. A strip holds runs of 16 elements one after
// another, and a run is runRows rows of one 32-bit word for each lane:
//
//	rows 0 to 3   the codes of four consecutive elements, a signed byte each
//	row 4         the scale
//	row 5         the offset, or -0
//
// The second stage computes each element as fma(code, scale, offset), which has the bits of the portable decoders, since the product is
// exact in all formats. It stores the elements in either order, or multiplies by them while they are in registers.
//
// A product sums along the stored rows, in a fixed order, so its lanes must be different rows. Transposing the packed words instead of
// the elements makes that up to eight times cheaper.
const (
	runLen  = 16
	runRows = runLen/4 + 2
	tileLen = 256 // the most elements of a row of a tile, which is a multiple of the length of every block
)

var (
	// stripAsColumnsKernel sets dst[p*stride+lane] to element p of each lane of a strip.
	stripAsColumnsKernel = define[func(dst *float32, strip *uint32, runs, stride int)]("stripAsColumns", nil)
	// stripAsRowsKernel sets dst[lane*stride+p] to element p of each lane of half a strip.
	stripAsRowsKernel = define[func(dst *float32, strip *uint32, runs, stride int)]("stripAsRows", nil)
)

// blockBuffers are the buffers of a Scratch for quantized blocks.
type blockBuffers struct {
	strips []uint32
	padded []byte    // the blocks of half a strip that lacks rows
	edge   []float32 // a decoded tile of which only a part is wanted
	group  [groupLen]float32
	a      []float32 // see fewRowsByBlocks
	sums   []float32
}

// blockTile is a part of a stored matrix whose rows consist of whole blocks.
type blockTile struct {
	format *BlockFormat
	data   []byte // from the first block on
	apart  int    // bytes between the rows
	rows   int
	strips []uint32 // nil in the portable variant, which decodes from data
	group  *[groupLen]float32
}

// stripLen returns the number of words of the given number of elements in each lane of a strip.
func stripLen(elements int) int { return elements / runLen * runRows * active.cols }

// unpack returns a tile of the matrix with the given stride. It begins with a block, and is valid until the next call.
func (u *blockBuffers) unpack(b Blocks, stride int, p patch) blockTile {
	f, rows := b.Format, p.i1-p.i0
	t := blockTile{f, b.Data[f.bytes(p.i0*stride+p.j0):], f.bytes(stride), rows, nil, &u.group}
	if f.unpack.run == nil {
		return t
	}
	cols, lanes, blocks := active.cols, active.cols/2, over(p.j1-p.j0+f.Len-1, f.Len)
	t.strips = grow(&u.strips, over(rows+cols-1, cols)*stripLen(tileLen))
	for i := 0; i < rows; i += lanes {
		src, apart, size := t.data[i*t.apart:], t.apart, blocks*f.Bytes
		if rows-i < lanes {
			src, apart = grow(&u.padded, lanes*size), size
			for r := range rows - i {
				copy(src[r*size:][:size], t.data[(i+r)*t.apart:][:size])
			}
		}
		_ = src[(lanes-1)*apart+size-1]
		f.unpack.run(t.at(i, 0), &src[0], blocks, apart)
	}
	return t
}

// at returns the first word of the run of element j of row i.
func (t *blockTile) at(i, j int) *uint32 {
	return &t.strips[over(i, active.cols)*stripLen(tileLen)+stripLen(j)+i&(active.cols-1)]
}

// decode sets the rows of dst, or if transposed its columns, to elements lo to hi of the rows of the tile. Both are multiples of
// groupLen. dst must have room for whole strips, and its values for rows that the tile lacks are undefined.
func (t *blockTile) decode(dst Steps, lo, hi int, transposed bool) {
	cols, runs := active.cols, (hi-lo)/runLen
	switch {
	case t.strips == nil:
		t.decodePortably(dst, lo, hi, transposed)
	case transposed:
		for i := 0; i < t.rows; i += cols {
			_ = dst.from(hi-lo-1, i)[cols-1]
			stripAsColumnsKernel.run(&dst.X[i], t.at(i, lo), runs, dst.Stride)
		}
	default:
		for i := 0; i < t.rows; i += cols / 2 {
			_ = dst.from(i+cols/2-1, 0)[hi-lo-1]
			stripAsRowsKernel.run(&dst.X[i*dst.Stride], t.at(i, lo), runs, dst.Stride)
		}
	}
}

func (t *blockTile) decodePortably(dst Steps, lo, hi int, transposed bool) {
	f := t.format
	for i := range t.rows {
		for j := lo; j < hi; j += groupLen {
			f.generic(t.group, t.data[i*t.apart+f.bytes(j):], j%f.Len/groupLen)
			if !transposed {
				copy(dst.from(i, j-lo), t.group[:])
				continue
			}
			for p, x := range t.group {
				dst.from(j-lo+p, i)[0] = x
			}
		}
	}
}

// decode sets dst to any part of the matrix with the given stride, or to the transpose of that part.
func (u *blockBuffers) decode(dst Steps, b Blocks, stride int, p patch, transposed bool) {
	cols := active.cols
	for i := p.i0; i < p.i1; i += cols {
		for j := p.j0 &^ (b.Format.Len - 1); j < p.j1; j += tileLen {
			lo, hi := max(p.j0-j, 0), min(p.j1-j, tileLen)
			t := u.unpack(b, stride, patch{i, min(i+cols, p.i1), j, j + hi})
			to := dst
			if transposed {
				to.X = dst.from(j+lo-p.j0, i-p.i0)
			} else {
				to.X = dst.from(i-p.i0, j+lo-p.j0)
			}
			if t.rows == cols && lo%groupLen == 0 && hi%groupLen == 0 {
				t.decode(to, lo, hi, transposed)
			} else {
				u.decodeEdge(to, &t, lo, hi, transposed)
			}
		}
	}
}

// decodeEdge is blockTile.decode for any elements of one strip. It writes nothing else.
func (u *blockBuffers) decodeEdge(dst Steps, t *blockTile, lo, hi int, transposed bool) {
	first, end := lo-lo%groupLen, wholeGroups(hi)
	edge := Steps{grow(&u.edge, active.cols*(end-first)), end - first}
	if transposed {
		edge.Stride = active.cols
	}
	t.decode(edge, first, end, transposed)
	if transposed {
		CopySteps(dst, edge.After(lo-first), hi-lo, t.rows)
	} else {
		CopySteps(dst, edge.Right(lo-first), t.rows, hi-lo)
	}
}

func wholeGroups(n int) int { return (n + groupLen - 1) &^ (groupLen - 1) }

// over divides by a power of two. Divisions would take a tenth of the time of a product of one row.
func over(n, powerOfTwo int) int { return n >> bits.TrailingZeros(uint(powerOfTwo)) }

// bytes returns the size of the whole blocks among n elements.
func (f *BlockFormat) bytes(n int) int { return over(n, f.Len) * f.Bytes }
