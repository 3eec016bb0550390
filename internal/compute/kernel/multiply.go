package kernel

import "fmt"

// Values is a vector in one of three forms: Float32, unless Half or Blocks has elements.
type Values struct {
	Float32 []float32
	Half    Half
	Blocks  Blocks
}

// Copy sets dst to the elements from at on.
func (v Values) Copy(dst []float32, at int) {
	switch {
	case v.Half.Bits != nil:
		v.Half.Widen(dst, at)
	case v.Blocks.Format != nil:
		v.Blocks.Decode(dst, at)
	default:
		copy(dst, v.Float32[at:at+len(dst)])
	}
}

// Copy is [Values.Copy] without allocations.
func (s *Scratch) Copy(dst []float32, v Values, at int) {
	if v.Blocks.Format != nil {
		s.blocks.copy(dst, v.Blocks, at)
	} else {
		v.Copy(dst, at)
	}
}

// Len returns the number of elements.
func (v Values) Len() int { return len(v.Float32) + len(v.Half.Bits) + v.Blocks.Len() }

// Narrow reports whether the elements are stored in fewer bits than float32 has.
func (v Values) Narrow() bool { return v.Half.Bits != nil || v.Blocks.Format != nil }

// Factor is a row-major matrix, or the transpose of one.
type Factor struct {
	Values
	Stride     int // elements between the stored rows
	Transposed bool
}

// Product describes c[M,N] = a[M,K]·b[K,N].
type Product struct {
	M, N, K int
	A, B    Factor // only B may have narrow values
	C       []float32
	Stride  int // elements between the rows of C

	Accumulate bool      // add to C
	Bias       []float32 // [N], added to each row; may be nil, and must be with Accumulate
	ReLU       bool
	Int8       bool      // quantize both factors: see int8.go
	Quantized  Quantized // of B, which saves time with Int8; optional
	SameA      bool      // if the last product with Int8 had this A, its values have not changed since, so the part quantized last can be reused
}

// Multiply computes a product. Without Int8, it has the bits of [Gemm] and [Affine] for the float32 values of the factors.
func (s *Scratch) Multiply(p *Product) {
	m, n, k := p.M, p.N, p.K
	badOutput := p.Stride < n || m > 0 && len(p.C) < (m-1)*p.Stride+n
	badBias := p.Bias != nil && (len(p.Bias) != n || p.Accumulate)
	if min(m, n, k) < 0 || badOutput || badBias {
		panic(fmt.Sprintf("kernel: a product of m=%d n=%d k=%d into %d elements, %d a row, with %d biases", m, n, k, len(p.C), p.Stride, len(p.Bias)))
	}
	a, end := view(p.A.Float32, p.A.Stride, m, k, p.A.Transposed), epilogue{p.Bias, p.ReLU}
	checkFactor(p.B.Len(), p.B.Stride, k, n, p.B.Transposed)
	switch {
	case min(m, n, k) == 0:
		s.gemmAlone(m, n, k, a, matrix{}, p.C, p.Stride, p.Accumulate, end)
	case p.Int8:
		s.int8Product(p.alongBlocks())
	case p.B.Narrow():
		s.narrowProduct(p.alongBlocks())
	default:
		s.gemm(m, n, k, a, p.B.matrix(), p.C, p.Stride, p.Accumulate, end)
	}
}

// alongBlocks returns the same product with B.alongBlocks.
func (p Product) alongBlocks() Product {
	p.B = p.B.alongBlocks()
	return p
}

// alongBlocks returns the same matrix as a factor whose stored rows consist of whole blocks, if it has any.
func (f Factor) alongBlocks() Factor {
	if rows := f.Blocks.Rows; rows > 0 {
		same("a factor of blocks", f.Len(), rows*f.Stride)
		f.Stride, f.Transposed, f.Blocks.Rows = rows, !f.Transposed, 0
	}
	if format := f.Blocks.Format; format != nil && f.Stride%format.Len != 0 {
		panic(fmt.Sprintf("kernel: rows of %d elements in %s", f.Stride, format.Name))
	}
	return f
}

// stored converts a row and a column, or numbers of them, to those of the stored matrix.
func (f *Factor) stored(i, j int) (row, col int) {
	if f.Transposed {
		return j, i
	}
	return i, j
}

// storedPatch converts a part of the factor to that of the stored matrix, or back.
func (f *Factor) storedPatch(p patch) patch {
	if f.Transposed {
		return patch{p.j0, p.j1, p.i0, p.i1}
	}
	return p
}

// at returns the index of element (i, j).
func (f *Factor) at(i, j int) int {
	i, j = f.stored(i, j)
	return i*f.Stride + j
}

// matrix returns the view of float32 values.
func (f *Factor) matrix() matrix {
	rs, cs := f.stored(f.Stride, 1)
	return matrix{f.Float32, rs, cs}
}

// widened returns a part of a factor with narrow values as float32, in a buffer that the next call overwrites.
func (s *Scratch) widened(f *Factor, p patch) matrix {
	rows, cols := f.stored(p.i1-p.i0, p.j1-p.j0)
	x := grow(&s.wide, rows*cols)
	if f.Blocks.Format != nil {
		s.blocks.decode(Steps{x, p.j1 - p.j0}, f.Blocks, f.Stride, f.storedPatch(p), f.Transposed)
		return matrix{x, p.j1 - p.j0, 1}
	}
	f.Half.widenRows(x, cols, f.at(p.i0, p.j0), f.Stride, rows, cols)
	rs, cs := f.stored(cols, 1)
	return matrix{x, rs, cs}
}

// narrowProduct computes a product whose b has narrow values.
func (s *Scratch) narrowProduct(p Product) {
	const widenCost = 16 // multiply-adds per element
	sharePatches(s, ProductCost(p.M+widenCost, p.N, p.K), p.M, p.N, p, func(p Product, s *Scratch, at patch) {
		switch rows, half := at.i1-at.i0, p.B.Half.Bits != nil; {
		case p.decodesInRegisters(rows):
			s.fewRowsByBlocks(&p, at)
		case half && p.B.Transposed && rows == 1:
			s.finishRow(&p, at, at.j0)
		case half && !p.B.Transposed && rows <= fewRows:
			s.halfRows(&p, at)
		default:
			s.widening(&p, at)
		}
	})
}

// widening computes a patch of c. It widens b part by part, while the products with the part before prefetch it.
func (s *Scratch) widening(p *Product, at patch) {
	v, w, a, rows := active, &s.panel, p.A.matrix(), at.i1-at.i0
	tall, deep, widest := v.tallest(rows, at.j1-at.j0), even(p.K, kBlock, groupLen), 2*maxCols
	blocks := p.B.Blocks.Format != nil
	if blocks && !p.B.Transposed { // so that each tile is unpacked once
		widest = tileLen
	}
	w.crs, w.runs = p.Stride, 1
	for i, high := at.i0, even(rows, BlockRows, tall); i < at.i1; i += high {
		high = min(high, at.i1-i)
		s.height = share(high, tall)
		s.readers = s.height.tiles
		if blocks && p.B.Transposed { // a decoded part is packed already
			s.readers = 0
		}
		for q := 0; q < p.K; q += deep {
			var end epilogue
			w.k, w.load = min(deep, p.K-q), min(q, 1)
			if p.Accumulate {
				w.load = 1
			}
			if q+w.k == p.K {
				end = epilogue{p.Bias, p.ReLU}
			}
			s.chooseA(v, a, i, q, high, at.j1-at.j0)
			for j, width := at.j0, 0; j < at.j1; j += width {
				width = min(widest, at.j1-j)
				if p.B.Transposed { // otherwise, narrow parts would touch each page too often
					width = v.width(s.height, width)
				}
				j1 := j + width
				next := patch{q, q + w.k, j1, j1 + width}
				if j1 == at.j1 {
					next = patch{q + w.k, q + 2*w.k, at.j0, at.j0 + width}
				}
				b := s.widened(&p.B, patch{q, q + w.k, j, j1})
				w.prefetch = s.prefetchLists.ofNarrow(v, &p.B, next)
				s.block(v, b, 0, j1-j, p.C[i*p.Stride+j:], end.columns(j, j1), false)
			}
		}
	}
	s.panel, s.a = panel{wide: w.wide}, matrix{}
}

// fewRows is the number of rows of c up to which it is faster to widen b again for each than to copy it.
const fewRows = 3

// halfRows computes a few rows of c. That takes about as long as reading b, so it reads b once, in the order of its memory.
func (s *Scratch) halfRows(p *Product, at patch) {
	const deep = 32 // rows of b that stay in the cache
	a, done := p.A.matrix(), 0
	for q := 0; q < p.K; q += deep {
		for i := at.i0; i < at.i1; i++ {
			c := p.C[i*p.Stride:][at.j0:at.j1]
			if q == 0 {
				start(c, p.Accumulate)
			}
			done = p.B.Half.addRows(c, a.from(i, q), a.cs, p.B.at(q, at.j0), p.B.Stride, min(deep, p.K-q))
		}
	}
	for i := at.i0; i < at.i1; i++ {
		s.finishRow(p, patch{i, i + 1, at.j0, at.j1}, at.j0+done)
	}
}

// finishRow computes a row of c from column first on, and applies the epilogue to all of it.
func (s *Scratch) finishRow(p *Product, at patch, first int) {
	const deep, width = 768, 8 // of the parts that are widened
	a, c := p.A.matrix(), p.C[at.i0*p.Stride:]
	start(c[at.j0:first], true) // for its canonical NaN
	for j := first; j < at.j1; j += width {
		for q := 0; q < p.K; q += deep {
			b := patch{q, min(q+deep, p.K), j, min(j+width, at.j1)}
			s.gemv(rowProduct{b.j1 - j, b.i1 - q, matrix{a.from(at.i0, q), a.rs, a.cs}, s.widened(&p.B, b), c[j:b.j1], p.Accumulate || q > 0, epilogue{}})
		}
	}
	epilogue{p.Bias, p.ReLU}.columns(at.j0, at.j1).apply(c[at.j0:at.j1], at.j1-at.j0)
}
