package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// A factor is an operand of a Dot with the roles of its axes.
type factor struct {
	view
	batch, free, sum []int
	first            int // the axis of the result that its first free axis becomes
}

// dot returns a product of float32. wanted lists the axes of the result in the order in which its reader would like
// them in memory; it may be nil.
func (g *graph) dot(x, y view, axes *program.DotAxes, wanted []int) view {
	a := factor{x, axes.LeftBatch, program.OtherAxes(len(x.Dims), axes.LeftBatch, axes.LeftSum), axes.LeftSum, 0}
	b := factor{y, axes.RightBatch, program.OtherAxes(len(y.Dims), axes.RightBatch, axes.RightSum), axes.RightSum, 0}
	a.first, b.first = len(a.batch), len(a.batch)+len(a.free)
	dims := slices.Concat(strided.Pick(x.Dims, a.batch), strided.Pick(x.Dims, a.free), strided.Pick(y.Dims, b.free))
	if len(wanted) > 0 && a.makes(wanted[len(wanted)-1]) {
		a, b = b, a // which no bit depends on
	}
	if b.width() == 1 && a.width() > 1 && !a.transposed(a.sum).IsContiguous() {
		a, b = b, a // so that the lanes of a register run along the longer side
	}
	if len(wanted) == 0 && a.isBetterOnTheRight(b) {
		a, b = b, a
	}
	if a.isNarrow() || b.isNarrow() {
		a, b = g.narrowOnTheRight(a, b)
	}
	left, rows := g.matrices(a, false)
	right, cols := g.matrices(b, b.of.invariant && g.hoists)

	batch := firstAxes(len(a.batch))
	place := strided.StoredAs(dims, resultOrder(batch, rows, cols, wanted))
	result := g.newTensor(program.Float32, place.Len())
	stride := b.width()
	if l := place.Permuted(rows).Merged(); len(l.Dims) > 0 {
		stride = l.Strides[0]
	}
	p := &matrixProduct{m: a.width(), n: b.width(), k: product(strided.Pick(x.Dims, axes.LeftSum)), a: left, b: right}
	p.c = matrices{view: view{result, place.Permuted(batch)}, stride: stride}
	g.addTask(p, result, left.view, right.view)
	return view{result, place}
}

// isBetterOnTheRight reports whether a product is faster as its transpose, even if its reader has to copy the result.
// So it is for the gradient of weights with more outputs than inputs that are stored as [outputs, inputs]. kernel.Gemm
// packs its right operand at no cost, but reads a left one at its stride unless the result is wide.
func (f factor) isBetterOnTheRight(other factor) bool {
	const leastTerms, wide = 256, 256
	isAcrossSum := func(f factor) bool { return f.transposed(slices.Concat(f.sum, f.free)).IsContiguous() }
	return product(strided.Pick(f.Dims, f.sum)) >= leastTerms && other.width() < wide && f.width() >= wide &&
		isAcrossSum(f) && isAcrossSum(other)
}

// makes reports whether an axis of the result is a free axis of the factor.
func (f factor) makes(axis int) bool { return f.first <= axis && axis < f.first+len(f.free) }

// width returns the number of rows or columns that the factor gives the result.
func (f factor) width() int { return product(strided.Pick(f.Dims, f.free)) }

// resultOrder returns the order of a product's axes in memory. The columns come last, and the rows are adjacent.
func resultOrder(batch, rows, cols, wanted []int) []int {
	if len(wanted) == 0 || len(rows) == 0 {
		return slices.Concat(batch, rows, cols)
	}
	var order []int
	for _, axis := range wanted {
		if axis < len(batch) {
			order = append(order, axis)
		} else if axis == rows[0] {
			order = append(order, rows...)
		}
	}
	return append(order, cols...)
}

// matrices are those of one operand of a batched product. The view has the first element of each.
type matrices struct {
	view
	stride   int  // between the stored rows
	alongSum bool // the stored rows run along the contracted axes
}

// matrices returns a factor in a form that kernel.Gemm reads, which is a copy if its axes don't merge. order lists the
// axes of the result that its free axes become, as they are merged. A factor that is reused is copied unless it is in
// the form that Gemm prefers for its right operand.
func (g *graph) matrices(f factor, isReused bool) (_ matrices, order []int) {
	free := f.InMemoryOrder(f.free)
	for _, axis := range free {
		order = append(order, f.first+slices.Index(f.free, axis))
	}
	if m, ok := asMatrices(f.view, f.batch, free, f.sum); ok && !(isReused && m.alongSum) {
		return m, order
	}
	axes := slices.Concat(f.batch, free, f.sum)
	if l := f.Permuted(free).Merged(); isReused || len(l.Dims) > 0 && l.Strides[len(l.Dims)-1] == 1 {
		axes = slices.Concat(f.batch, f.sum, free)
	}
	isShared := func(axis int) bool { return slices.Contains(f.batch, axis) && !f.VariesAlong(axis) }
	axes = slices.DeleteFunc(axes, isShared)
	copied := g.dense(f.transposed(axes))
	m, _ := asMatrices(copied.with(copied.Broadcast(f.Dims, axes)), f.batch, free, f.sum)
	return m, order
}

func asMatrices(v view, batch, free, sum []int) (m matrices, ok bool) {
	across, along := v.Permuted(free).Merged(), v.Permuted(sum).Merged()
	if len(across.Dims) > 1 || len(along.Dims) > 1 {
		return matrices{}, false
	}
	m.view = v.transposed(batch)
	m.alongSum = len(along.Dims) == 1 && along.IsContiguous()
	inner, outer := across, along
	if m.alongSum || len(along.Dims) == 0 && !across.IsContiguous() {
		inner, outer, m.alongSum = along, across, true
	}
	m.stride = inner.Len()
	if len(outer.Dims) > 0 {
		m.stride = outer.Strides[0]
	}
	return m, inner.IsContiguous() && m.stride >= inner.Len()
}

// from returns the elements of a matrix, from an index along its free axes and one along its contracted axes on.
func (m *matrices) from(w *Workspace, matrix, free, sum int) []float32 {
	return w.floats(m.of)[m.at(matrix, free, sum):]
}

// at returns the position of the first of these elements.
func (m *matrices) at(matrix, free, sum int) int {
	if !m.alongSum {
		free, sum = sum, free
	}
	return m.Position(matrix) + free*m.stride + sum
}

// A matrixProduct computes c[m,n] = a[m,k]·b[k,n] for each matrix of a batch. Its items are strips of c: of rows if
// there are more of those, and of columns otherwise.
type matrixProduct struct {
	m, n, k int
	a, b, c matrices
}

const (
	stripRows = 48 // a multiple of the heights of the kernels' tiles
	stripCols = 64 // and of their widths
)

func (p *matrixProduct) strips() int {
	if p.m >= p.n {
		return ceilDiv(p.m, stripRows)
	}
	return ceilDiv(p.n, stripCols)
}

func (p *matrixProduct) run(w *Workspace) error {
	const callCost = 4000
	strips, cost := p.strips(), kernel.ProductCost(p.m, max(p.n, 8), p.k)+callCost
	if p.c.Len() == 1 {
		if threads := w.threads(cost); threads > 1 && strips < partsPerThread*threads {
			w.patches = threads
			w.share(productPatches{p}, threads, cost/kernel.Cost(threads))
			return nil
		}
	}
	w.share(p, p.c.Len()*strips, cost/kernel.Cost(strips))
	return nil
}

// productPatches is a single product with too few strips for its threads, such as the gradient of a layer's weights.
// Its items are Workspace.patches parts of c, which divide both its rows and its columns.
type productPatches struct{ *matrixProduct }

func (p productPatches) compute(w *Workspace, s *kernel.Scratch, lo, hi int) {
	for i := lo; i < hi; i++ {
		if i0, i1, j0, j1 := kernel.Patch(p.m, p.n, w.patches, i); i0 < i1 && j0 < j1 {
			p.patch(w, s, 0, i0, i1, j0, j1)
		}
	}
}

func (p *matrixProduct) compute(w *Workspace, s *kernel.Scratch, lo, hi int) {
	strips := p.strips()
	for lo < hi {
		matrix, first := lo/strips, lo%strips
		end := min(strips, first+hi-lo)
		if p.m >= p.n {
			p.patch(w, s, matrix, first*stripRows, min(end*stripRows, p.m), 0, p.n)
		} else {
			p.patch(w, s, matrix, 0, p.m, first*stripCols, min(end*stripCols, p.n))
		}
		lo += end - first
	}
}

// patch computes rows i0 to i1 and columns j0 to j1 of one matrix.
func (p *matrixProduct) patch(w *Workspace, s *kernel.Scratch, matrix, i0, i1, j0, j1 int) {
	lo, hi := p.distinctRows(w, matrix, i0, i1)
	p.multiply(w, s, matrix, lo, hi, j0, j1)
	c := w.floats(p.c.of)[p.c.Position(matrix):]
	for i := i0; i < lo; i++ {
		copy(c[i*p.c.stride:][j0:j1], c[lo*p.c.stride:][j0:j1])
	}
	for i := hi; i < i1; i++ {
		copy(c[i*p.c.stride:][j0:j1], c[(hi-1)*p.c.stride:][j0:j1])
	}
}

// multiply is patch without regard to repeated rows. It cuts long sums, in order to notice a stop.
func (p *matrixProduct) multiply(w *Workspace, s *kernel.Scratch, matrix, i0, i1, j0, j1 int) {
	m, n := i1-i0, j1-j0
	c := w.floats(p.c.of)[p.c.Position(matrix)+i0*p.c.stride+j0:]
	some := int(max(2*checkCost/kernel.ProductCost(m, n, 1), 1))
	for k := 0; k < p.k && (k == 0 || !w.stopped()); k += some {
		a, terms := p.a.from(w, matrix, i0, k), min(some, p.k-k)
		if !p.b.isNarrow() {
			kernel.Gemm(s, !p.a.alongSum, p.b.alongSum, m, n, terms,
				a, p.a.stride, p.b.from(w, matrix, j0, k), p.b.stride, c, p.c.stride, k > 0)
			continue
		}
		b := w.halves(p.b.of)
		b.Bits = b.Bits[p.b.at(matrix, j0, k):]
		s.Multiply(&kernel.Product{
			M: m, N: n, K: terms, C: c, Stride: p.c.stride, Accumulate: k > 0,
			A: kernel.Factor{Values: kernel.Values{Float32: a}, Stride: p.a.stride, Transposed: !p.a.alongSum},
			B: kernel.Factor{Values: kernel.Values{Half: b}, Stride: p.b.stride, Transposed: p.b.alongSum},
		})
	}
}
