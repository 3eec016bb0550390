package kernel

import "fmt"

// Scratch holds the packing buffers of products. The zero value is ready to use. The buffers
// grow to the size that the largest product needs. Only one goroutine may use it at a time.
type Scratch struct {
	packed        []float32 // a column of b as wide as a tile, kBlock rows high
	packedA       []float32 // a block of a
	wide          []float32 // a part of a narrow b
	thin          []float32 // the small matrix of a low-rank product
	splitRooms    []float32 // see splitAttention
	splitTiles    []float32
	int8          int8Buffers
	blocks        blockBuffers
	turn          *turnBuffers
	image         []float32 // of a convolution, with its border
	parts         []float32 // of the windows of several samples
	phase         []float32 // of the strides, of several samples
	columns       []span    // of an image, by the taps that they meet
	tiles         tileBuffers
	filters       filters
	rowNoise      rowNoise
	prefetchLists prefetchLists
	panel         panel

	// The current block of a: where it is, whether it is packed by tiles in packedA, and how its rows are divided.
	a      matrix
	tiled  bool
	height heights

	readers int // how many tiles read a column of b

	team     Team  // nil if there is none, and during a shared loop
	loops    []any // see sharedLoopOf
	rooms    [Rooms][]float32
	wideRoom []float64
	links    []Link
}

// panel is one call of a variant: a column of tiles of c, or with bts and shift a row of them.
//
//	for t in 0..tile, i in 0..rows, j in 0..cols:
//		s := +0, or c[(t*rows+i)*crs+t*shift+j] if load != 0
//		for q in 0..runs, p in 0..k:
//			s = fma(a[t*ats+i*ars+q*(k*acs+jump)+p*acs], b[t*bts+(q*k+p)*brs+j], s)
//		if bias != nil:
//			s = s + bias[j]
//		if relu != 0:
//			s = s if s > 0, +0 otherwise
//		c[(t*rows+i)*crs+t*shift+j] = s, or the canonical NaN
//
// With pack, which is for one tile only, b[p*brs+j] is also copied to pack[p*width+j], where
// width is the greater of cols and variant.cols, for the tiles below. The rest of pack's row is
// overwritten. While the tile multiplies, the copy takes no extra time.
//
// Strides count elements. Assembly reads the fields: after a change, run go generate.
type panel struct {
	a     []float32
	b     []float32
	c     []float32
	ars   int // between rows of a
	acs   int // between columns of a; this or ars is 1
	ats   int // between tiles of a
	brs   int // between rows of b
	bts   int // between tiles of b
	crs   int // between rows of c
	shift int // in c from the row below a tile to the next tile
	k     int // > 0
	runs  int // of k steps each, > 0
	jump  int // in a from the end of a run to the beginning of the next
	//lint:ignore U1000 assembly counts here
	left int // runs still to do
	//lint:ignore U1000 assembly counts here
	todo int // tiles still to do
	//lint:ignore U1000 assembly counts here
	strip uintptr // the address of the current tile of b
	// While a tile multiplies, it prefetches lines of a for later tiles, because the hardware prefetcher misses short rows. These are
	// the offset of the first line from the tile's a, and the increment per step, in bytes.
	ahead, pace int
	rows        int // of one tile, 1 to variant.rows, or rowsOne if a tile is half as wide
	tile        int // how many tiles, > 0
	cols        int // of each tile, 1 to variant.cols, or twice that if rows <= variant.rowsFour
	load        int // 1 to start from what c holds, 0 to start from +0
	relu        int // 1 to end with relu

	bias     []float32
	pack     []float32
	prefetch *uintptr // the next address of a prefetch list, which assembly advances; nil if there is none

	wide [][8]float64 // portable only: b in float64
}

// kBlock is the block size along k: that many rows of b, one tile wide, stay in the L1 cache while the tiles of a column pass over
// them; for tiles of twice the width, in L2.
const kBlock = 256

// BlockRows is the block size along m: that many rows of a, kBlock wide, stay in the L2 cache while the columns of tiles pass over
// them.
const BlockRows = 300

// callSteps bounds tiles*k of one call, so that a call in assembly, which can't
// be preempted, stays far below 100 µs.
const callSteps = 8192

// tileSteps is the minimum cost of a tile in steps, including its fixed overhead.
const tileSteps = 16

// streamSteps is the same for calls all of whose b may come from memory.
const streamSteps = 2048

// GemmNN computes c[m,n] = a[m,k]·b[k,n], or adds to c if accumulate:
//
//	for i in 0..m, j in 0..n:
//		s := +0, or c[i,j] if accumulate
//		for p in 0..k:
//			s = fma(a[i,p], b[p,j], s)
//		c[i,j] = s
//
// Matrices are row-major and dense; the slices may be longer than they need be
// and must not overlap c.
func GemmNN(s *Scratch, m, n, k int, a, b, c []float32, accumulate bool) {
	checkGemm(m, n, k, a, b, c)
	s.gemm(m, n, k, matrix{a, k, 1}, matrix{b, n, 1}, c, n, accumulate, epilogue{})
}

// GemmTN computes c[m,n] = a[k,m]ᵀ·b[k,n], or adds to c if accumulate: the loop
// of GemmNN with a[p,i] for a[i,p].
func GemmTN(s *Scratch, m, n, k int, a, b, c []float32, accumulate bool) {
	checkGemm(m, n, k, a, b, c)
	s.gemm(m, n, k, matrix{a, 1, m}, matrix{b, n, 1}, c, n, accumulate, epilogue{})
}

// Affine computes c[m,n] = a[m,k]·b[k,n] + bias[n], without bias if that is nil, and
// with relu: GemmNN, AddBias and ReLU in one pass over c.
func Affine(s *Scratch, m, n, k int, a, b, bias, c []float32, relu bool) {
	checkGemm(m, n, k, a, b, c)
	if bias != nil {
		same("Affine: bias", len(bias), n)
	}
	s.gemm(m, n, k, matrix{a, k, 1}, matrix{b, n, 1}, c, n, false, epilogue{bias, relu})
}

// Gemm is GemmNN for matrices that are parts of larger ones, or transposed: rows lie
// lda, ldb and ldc elements apart. With transA, a holds [k,m], with transB, b holds
// [n,k].
func Gemm(s *Scratch, transA, transB bool, m, n, k int, a []float32, lda int, b []float32, ldb int, c []float32, ldc int, accumulate bool) {
	x, y := view(a, lda, m, k, transA), view(b, ldb, k, n, transB)
	if m < 0 || n < 0 || k < 0 || ldc < n || m > 0 && len(c) < (m-1)*ldc+n {
		panic(fmt.Sprintf("kernel: a product of m=%d n=%d k=%d into %d elements, %d a row", m, n, k, len(c), ldc))
	}
	s.gemm(m, n, k, x, y, c, ldc, accumulate, epilogue{})
}

// view is the matrix [rows, cols] in x, which holds its transpose if trans.
func view(x []float32, stride, rows, cols int, trans bool) matrix {
	v := matrix{x, stride, 1}
	if trans {
		v = matrix{x, 1, stride}
	}
	checkFactor(len(x), stride, rows, cols, trans)
	return v
}

// checkFactor panics unless n elements hold a matrix [rows, cols], or its transpose.
func checkFactor(n, stride, rows, cols int, trans bool) {
	if trans {
		rows, cols = cols, rows
	}
	if stride < cols || rows > 0 && n < (rows-1)*stride+cols {
		panic(fmt.Sprintf("kernel: a factor of %d by %d in %d elements, %d a row", rows, cols, n, stride))
	}
}

func checkGemm(m, n, k int, a, b, c []float32) {
	if m < 0 || n < 0 || k < 0 || len(a) < m*k || len(b) < k*n || len(c) < m*n {
		panic(fmt.Sprintf("kernel: a product of m=%d n=%d k=%d with %d, %d and %d elements",
			m, n, k, len(a), len(b), len(c)))
	}
}

// matrix is a view of elements with a stride for rows and one for columns, one
// of which is 1.
type matrix struct {
	x      []float32
	rs, cs int
}

// from returns the elements from (i, j) on.
func (m matrix) from(i, j int) []float32 { return m.x[i*m.rs+j*m.cs:] }

// epilogue is what happens to the elements of a product when their chains are
// complete: the bias of their column is added, if there is one, and relu applied.
type epilogue struct {
	bias []float32
	relu bool
}

func (e epilogue) none() bool { return e.bias == nil && !e.relu }

// columns returns the epilogue of columns j0 to j1.
func (e epilogue) columns(j0, j1 int) epilogue {
	if e.bias != nil {
		e.bias = e.bias[j0:j1]
	}
	return e
}

// gemm computes a product, in patches if other threads help.
func (s *Scratch) gemm(m, n, k int, a, b matrix, c []float32, ldc int, accumulate bool, end epilogue) {
	if m == 1 && n*k >= streamFrom {
		s.gemv(rowProduct{n, k, a, b, c, accumulate, end})
		return
	}
	cost := ProductCost(m, n, k)
	if s.Threads(cost) == 1 {
		s.gemmAlone(m, n, k, a, b, c, ldc, accumulate, end)
		return
	}
	sharePatches(s, cost, m, n, c, func(c []float32, s *Scratch, p patch) {
		rows, cols := matrix{a.from(p.i0, 0), a.rs, a.cs}, matrix{b.from(0, p.j0), b.rs, b.cs}
		s.gemmAlone(p.i1-p.i0, p.j1-p.j0, k, rows, cols, c[p.i0*ldc+p.j0:], ldc, accumulate, end.columns(p.j0, p.j1))
	})
}

// gemmAlone is gemm on one thread. It splits the rows of c, and k, into roughly equal blocks. Within each, a column of tiles takes
// a few calls. The first block of k starts the chains, the others continue from c.
func (s *Scratch) gemmAlone(m, n, k int, a, b matrix, c []float32, ldc int, accumulate bool, end epilogue) {
	if m == 0 || n == 0 {
		return
	}
	if k == 0 {
		for i := range m {
			row := c[i*ldc:][:n]
			start(row, accumulate)
			end.apply(row, n)
		}
		return
	}
	v, w := active, &s.panel
	narrow := n > 1 && n <= maxTransposedCols && m >= v.cols && k >= 8
	plainOutput := !accumulate && end.none() && ldc == n
	if v.packs && a.rs == 1 && narrow && plainOutput {
		s.turned(v, m, n, k, a, b, c)
		return
	}
	tall := v.tallest(m, n)
	w.crs, w.runs = ldc, 1
	mStep, kStep := even(m, BlockRows, tall), even(k, kBlock, 8)
	if a.rs == 1 && a.cs > 1 && n < columnsFor {
		kStep = even(k, kBlock/2, 8) // a tile's columns of a take half a line more each
	}
	if (m <= tall || n == 1 && a.cs == 1 && b.rs == 1) && b.cs == 1 && v.packs {
		kStep = even(k, streamSteps, 8) // nothing of b is read twice, or nothing of a
	}
	far := k*n >= farFrom
	if !far {
		w.prefetch = s.prefetchLists.next
	}
	for i := 0; i < m; i += mStep {
		rows := min(mStep, m-i)
		s.height = share(rows, tall)
		s.readers = s.height.tiles
		for p := 0; p < k; p += kStep {
			w.k = min(kStep, k-p)
			w.load = 0
			if accumulate || p > 0 {
				w.load = 1
			}
			var at epilogue
			if p+w.k == k {
				at = end
			}
			s.chooseA(v, a, i, p, rows, n)
			s.block(v, b, p, n, c[i*ldc:], at, far)
		}
	}
	if !far {
		s.prefetchLists.next = w.prefetch
	}
	s.panel, s.a = panel{wide: w.wide}, matrix{} // drop the references to the caller's memory
}

// block computes n columns of the rows of c whose block of a has been chosen. If b is far, each column of tiles prefetches the
// next one's part of it.
func (s *Scratch) block(v *variant, b matrix, p, n int, c []float32, end epilogue, far bool) {
	w := &s.panel
	for j := 0; j < n; j += w.cols {
		w.cols = v.width(s.height, n-j)
		end.set(w, j)
		if far {
			w.prefetch = s.prefetchLists.nextColumn(v, b, p, w.k, j, w.cols, n)
		}
		s.column(v, b, p, j, false, c[j:])
	}
}

// maxTransposedCols is the greatest n of a product that is computed as its transpose.
const maxTransposedCols = 12

// turnBuffers hold a tile's width of columns of a transposed product, and its rows.
type turnBuffers struct {
	columns [16 * maxCols]float32
	rows    [maxTransposedCols*maxCols + 16]float32
}

// turned computes a narrow product whose a has contiguous columns as the transpose
// of bᵀ·aᵀ: so the lanes, which n would leave half empty, are filled along m. The
// two factors of a product change places, which no bit of it depends on.
func (s *Scratch) turned(v *variant, m, n, k int, a, b matrix, c []float32) {
	if s.turn == nil {
		s.turn = new(turnBuffers)
	}
	w := &s.panel
	w.crs, w.brs, w.runs = v.cols, a.cs, 1
	s.tiled, s.height = false, share(n, v.rows)
	for i := 0; i < m; i += v.cols {
		w.cols = min(v.cols, m-i)
		for p := 0; p < k; p += streamSteps {
			w.k = min(streamSteps, k-p)
			w.load = min(p, 1)
			s.a = matrix{b.from(p, 0), b.cs, b.rs}
			w.b = a.from(i, p)
			s.stacks(s.turn.columns[:], 0)
		}
		// The transpose writes eight elements of a row at a time. Surplus ones lie in the
		// rows below, which are written later, or after the last row.
		rows, tail := c[i*n:], (m-i-v.cols)*n < 16
		if tail {
			rows = s.turn.rows[:]
		}
		if n > 8 {
			transposeKernel.run(&rows[8], &s.turn.columns[8*v.cols], v.cols/8, n, v.cols)
		}
		transposeKernel.run(&rows[0], &s.turn.columns[0], v.cols/8, n, v.cols)
		if tail {
			copy(c[i*n:(i+w.cols)*n], rows)
		}
	}
	s.panel, s.a = panel{wide: w.wide}, matrix{}
}

// set sets the epilogue of a panel that starts at column j.
func (e epilogue) set(w *panel, j int) {
	w.relu, w.bias = 0, nil
	if e.relu {
		w.relu = 1
	}
	if e.bias != nil {
		w.bias = e.bias[j:]
	}
}

// even returns the size of roughly equal blocks of n: at most most, before rounding up to a multiple of unit.
func even(n, most, unit int) int {
	blocks := (n + most - 1) / most
	size := (n + blocks - 1) / blocks
	if blocks > 1 {
		size = (size + unit - 1) / unit * unit
	}
	return size
}

// maxCols is the greatest variant.cols.
const maxCols = 32

// callBlocks bounds a call of transpose, each row of whose blocks may lie in a page of
// its own.
const callBlocks = 128

// transpose copies blocks of 8 by 8 elements, side by side in src, one below the other in
// dst. Strides count elements.
var transposeKernel = define[func(dst, src *float32, blocks, dstStride, srcStride int)]("transpose", nil)

// packTransposed sets dst[k,cols] to the transpose of src[cols,k], whose rows lie stride
// apart: in blocks of 8 by 8, if there is a fast way. Blocks at the edges overlap those before them.
func packTransposed(dst, src []float32, k, cols, stride int) {
	transposeInto(dst, src, k, cols, cols, stride)
}

// transposeInto is packTransposed for a dst whose rows lie dstStride apart.
func transposeInto(dst, src []float32, k, cols, dstStride, stride int) {
	if transposeKernel.run == nil || k < 8 || cols < 8 {
		for j := range cols {
			for p, x := range src[j*stride:][:k] {
				dst[p*dstStride+j] = x
			}
		}
		return
	}
	_, _ = dst[(k-1)*dstStride+cols-1], src[(cols-1)*stride+k-1]
	whole := k &^ 7
	for j := 0; j < cols; j += 8 {
		j := min(j, cols-8)
		for p := 0; p < whole; p += 8 * callBlocks {
			transposeKernel.run(&dst[p*dstStride+j], &src[j*stride+p], min(callBlocks, (whole-p)/8), dstStride, stride)
		}
		p := k - 8
		if whole < k {
			transposeKernel.run(&dst[p*dstStride+j], &src[j*stride+p], 1, dstStride, stride)
		}
	}
}

// heights are the numbers of rows of the tiles in a column: low+1 in the first high tiles, low
// in the others.
type heights struct{ tiles, low, high int }

// row returns the first row of tile t.
func (h heights) row(t int) int { return t*h.low + min(t, h.high) }

// of returns the height of tile t.
func (h heights) of(t int) int { return h.row(t+1) - h.row(t) }

// share divides m rows evenly among tiles of at most tall rows: a low tile has too few chains
// to keep the multipliers busy.
func share(m, tall int) heights {
	tiles := (m + tall - 1) / tall
	return heights{tiles, m / tiles, m % tiles}
}

// tallest returns the height of the tiles for m rows and n columns of c.
//
// A tile of half the height and twice the width has as many multiplications, but fewer loads, and fewer rows that compete for
// the same lines of the cache. It pays if few columns are left over, and if taller tiles would pack b, too.
func (v *variant) tallest(m, n int) int {
	switch {
	case 2*n <= v.cols:
		return v.rowsOne
	case 2*v.rowsFour == v.rows && m > 2*v.rows && (n%(2*v.cols) == 0 || n >= 8*v.cols):
		return v.rowsFour
	}
	return v.rows
}

// width returns the width of a column of tiles, given the number of remaining columns of c.
func (v *variant) width(h heights, left int) int {
	if h.of(0) <= v.rowsFour && left >= 2*v.cols {
		return 2 * v.cols
	}
	return min(v.cols, left)
}

// column computes one column of tiles. packed says that the call before had the same part of b.
func (s *Scratch) column(v *variant, b matrix, p, j int, packed bool, c []float32) {
	w, first, buffer := &s.panel, 0, grow(&s.packed, kBlock*2*maxCols)
	switch {
	case b.cs != 1:
		w.b, w.brs = buffer, w.cols
		if !packed {
			packTransposed(buffer, b.from(p, j), w.k, w.cols, b.cs)
		}
	case !v.packs || s.readers <= 2 || w.k*w.runs*b.rs <= nearEnough:
		w.b, w.brs = b.from(p, j), b.rs
	default:
		if !packed {
			w.b, w.brs, w.pack = b.from(p, j), b.rs, buffer
			s.stack(c, 0, 1)
			w.pack = nil
			first = 1
		}
		w.b, w.brs = buffer, max(v.cols, w.cols)
	}
	s.stacks(c, first)
}

// nearEnough is how many elements of b, all of its columns counted, stay in the
// L1 cache without being packed.
const nearEnough = 8192

// setPrefetch sets what a tile prefetches: the rows of later tiles, if the rows of a are contiguous.
func (w *panel) setPrefetch() {
	const bytes, further = 4, 1024
	w.ahead, w.pace = 0, 0
	if w.acs == 1 && w.ars == w.k && w.runs == 1 {
		w.ahead, w.pace = bytes*w.ats+further, bytes*w.rows
	}
}

// stacks computes all tiles of a column from the first on.
func (s *Scratch) stacks(c []float32, first int) {
	h := s.height
	if first < h.high {
		s.stack(c, first, h.high-first)
		first = h.high
	}
	if first < h.tiles {
		s.stack(c, first, h.tiles-first)
	}
}

// stack computes tiles of equal height, from tile t on, in calls of bounded length.
func (s *Scratch) stack(c []float32, t, tiles int) {
	w, h := &s.panel, s.height
	w.rows = h.of(t)
	w.ars, w.acs, w.ats = s.a.rs, s.a.cs, w.rows*s.a.rs
	if s.tiled {
		w.ars, w.acs, w.ats = 1, w.rows, s.tileStride(w.k)
	}
	w.setPrefetch()
	most := max(1, callSteps/max(w.k*w.runs, tileSteps))
	for tiles > 0 {
		w.tile = min(tiles, most)
		i := h.row(t)
		if s.tiled {
			w.a = s.packedA[t*w.ats:]
		} else {
			w.a = s.a.from(i, 0)
		}
		w.c = c[i*w.crs:]
		productKernel.run(w)
		t += w.tile
		tiles -= w.tile
	}
}

// apply ends a product with k = 0.
func (e epilogue) apply(c []float32, n int) {
	if e.bias != nil {
		AddBias(c, e.bias)
	}
	if e.relu {
		ReLU(c, c)
	}
}

// start is a product with k = 0.
func start(c []float32, accumulate bool) {
	if !accumulate {
		clear(c)
	}
	for i, x := range c {
		c[i] = quiet32(x)
	}
}
