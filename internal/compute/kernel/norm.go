package kernel

import "math"

var (
	sumRowsKernel      = define("sumRows", sumRowsGeneric)
	normSumsKernel     = define("normSums", normSumsGeneric)
	normApplyKernel    = define("normApply", normApplyGeneric)
	normGradSumsKernel = define("normGradSums", normGradSumsGeneric)
	normGradKernel     = define("normGrad", normGradGeneric)
)

// The parts of normalizations over the columns of a matrix x[m,n]. They compute in float64: a
// float32 mean would lose all digits that elements and mean have in common. Arguments of
// type []float64 have an element for each column.

// NormSums adds up columns and their squares, both as differences from mean:
//
//	for i in 0..m, j in 0..n:
//		d := float64(x[i,j]) - mean[j]
//		sum[j] = sum[j] + d
//		square[j] = square[j] + d*d
//
// A NaN is the canonical NaN in the end.
func NormSums(s *Scratch, sum, square []float64, x []float32, mean []float64) {
	sameColumns("NormSums", len(mean), sum, square)
	columnSums{sum, square, mean, nil, x}.add(s, "NormSums")
}

// columnSums has the arguments of NormSums, without dy, or of NormGradSums. Their chains run over all rows, so threads share the columns.
type columnSums struct {
	first, second, mean []float64
	dy, x               []float32
}

func (c columnSums) add(s *Scratch, what string) {
	checkRows(what, len(c.x), len(c.mean))
	threads := s.Threads(PassCost(len(c.x)))
	if threads == 2 && len(c.x) <= CachedFloats { // fetching the rows from the caller's cache costs more than it saves
		threads = 1
	}
	ShareLines(s, Static(threads), len(c.mean), c, columnSums.columns)
}

func (c columnSums) columns(_ *Scratch, first, end int) {
	n := len(c.mean)
	some := rowsOfCall(end - first)
	for i := 0; i < len(c.x); i += some * n {
		rows := min(some, (len(c.x)-i)/n)
		for lo, hi := piece(first, end); lo < hi; lo, hi = piece(hi, end) {
			if c.dy == nil {
				normSumsKernel.run(c.first[lo:hi], c.second[lo:hi], c.x[i+lo:], c.mean[lo:hi], rows, n)
			} else {
				normGradSumsKernel.run(c.first[lo:hi], c.second[lo:hi], c.dy[i+lo:], c.x[i+lo:], c.mean[lo:hi], rows, n)
			}
		}
	}
	quietAll(c.first[first:end], c.second[first:end])
}

// NormApply shifts and scales columns:
//
//	for i in 0..m, j in 0..n:
//		y[i,j] = float32((float64(x[i,j])-mean[j])*scale[j] + shift[j])
//
// y may be x.
func NormApply(y, x []float32, mean, scale, shift []float64) {
	NormLimit(y, x, mean, scale, shift, Unlimited)
}

// Limits are the bounds of a clamping activation.
type Limits struct {
	low, high float32
	unknown   float32 // the result for NaN
}

// The limits of no activation, of [ReLU] and of [ReLU6].
var (
	Unlimited  = Limits{float32(math.Inf(-1)), float32(math.Inf(1)), math.Float32frombits(nanBits32)}
	ReLULimit  = Limits{0, float32(math.Inf(1)), 0}
	ReLU6Limit = Limits{0, 6, math.Float32frombits(nanBits32)}
)

// NormLimit is NormApply with an activation at the end.
func NormLimit(y, x []float32, mean, scale, shift []float64, to Limits) {
	n := len(mean)
	same("NormApply: y", len(y), len(x))
	sameColumns("NormApply", n, scale, shift)
	grid("NormApply", len(x), n, func(lo, hi, from, end, rows int) {
		normApplyKernel.run(y[lo:hi], x[lo:hi], mean[from:end], scale[from:end], shift[from:end], to, rows)
	})
}

// NormGradSums adds up the columns of a gradient, and their products with x - mean:
//
//	for i in 0..m, j in 0..n:
//		sum[j] = sum[j] + float64(dy[i,j])
//		along[j] = along[j] + float64(dy[i,j])*(float64(x[i,j])-mean[j])
//
// A NaN is the canonical NaN in the end.
func NormGradSums(s *Scratch, sum, along []float64, dy, x []float32, mean []float64) {
	same("NormGradSums: dy", len(dy), len(x))
	sameColumns("NormGradSums", len(mean), sum, along)
	columnSums{sum, along, mean, dy, x}.add(s, "NormGradSums")
}

// NormGrad computes the gradient of the input:
//
//	for i in 0..m, j in 0..n:
//		dx[i,j] = float32((p[j]*float64(dy[i,j]) + q[j]*(float64(x[i,j])-mean[j])) + r[j])
//
// dx may be dy.
func NormGrad(dx, dy, x []float32, mean, p, q, r []float64) {
	n := len(mean)
	same("NormGrad: dx", len(dx), len(x))
	same("NormGrad: dy", len(dy), len(x))
	sameColumns("NormGrad", n, p, q)
	sameColumns("NormGrad", n, r)
	grid("NormGrad", len(x), n, func(lo, hi, from, to, rows int) {
		normGradKernel.run(dx[lo:hi], dy[lo:hi], x[lo:hi], mean[from:to], p[from:to], q[from:to], r[from:to], rows)
	})
}

func sameColumns(what string, n int, vectors ...[]float64) {
	for _, v := range vectors {
		same(what, len(v), n)
	}
}

// maxCallRows is the maximum number of rows per call. A call passes over them a few columns at a time, so the cache lines shared with
// the next columns are still in L1.
const maxCallRows = 128

// rowsOfCall returns how many rows of n elements a call has. A row takes a register at least.
func rowsOfCall(n int) int { return min(maxCallRows, max(1, 8192/max(n, 8))) }

// grid cuts a matrix with rows of n elements into pieces for one call each: some rows, or a
// part of one. A piece has elements [lo, hi), which lie in columns [from, to).
func grid(what string, elements, n int, do func(lo, hi, from, to, rows int)) {
	checkRows(what, elements, n)
	if n == 0 {
		return
	}
	some := rowsOfCall(n) * n
	for i := 0; i < elements; i += some {
		for from, to := piece(0, n); from < to; from, to = piece(to, n) {
			hi := i + to
			if some > n {
				hi = min(i+some, elements)
			}
			do(i+from, hi, from, to, (hi-i-from)/(to-from))
		}
	}
}

func quietAll(vectors ...[]float64) {
	for _, v := range vectors {
		for j, x := range v {
			if x != x {
				v[j] = quiet64(x)
			}
		}
	}
}

func sumRowsGeneric(dst, x []float32, rows, stride int) {
	for i := range rows {
		addGeneric(dst, x[i*stride:][:len(dst)])
	}
}

func normSumsGeneric(sum, square []float64, x []float32, mean []float64, rows, stride int) {
	n := len(mean)
	for i := range rows {
		for j, v := range x[i*stride:][:n] {
			d := float64(v) - mean[j]
			sum[j] += d
			square[j] += float64(d * d)
		}
	}
}

func normApplyGeneric(y, x []float32, mean, scale, shift []float64, to Limits, rows int) {
	n := len(mean)
	for i := range rows {
		row := y[i*n:][:n]
		for j, v := range x[i*n:][:n] {
			row[j] = to.limit(float32(float64((float64(v)-mean[j])*scale[j]) + shift[j]))
		}
	}
}

func (l Limits) limit(x float32) float32 {
	switch {
	case x != x:
		return l.unknown
	case !(x > l.low):
		return l.low
	case x > l.high:
		return l.high
	}
	return x
}

func normGradSumsGeneric(sum, along []float64, dy, x []float32, mean []float64, rows, stride int) {
	n := len(mean)
	for i := range rows {
		from := x[i*stride:][:n]
		for j, g := range dy[i*stride:][:n] {
			sum[j] += float64(g)
			along[j] += float64(float64(g) * (float64(from[j]) - mean[j]))
		}
	}
}

func normGradGeneric(dx, dy, x []float32, mean, p, q, r []float64, rows int) {
	n := len(mean)
	for i := range rows {
		to, from := dx[i*n:][:n], x[i*n:][:n]
		for j, g := range dy[i*n:][:n] {
			to[j] = quiet32(float32(float64(p[j]*float64(g)) + float64(q[j]*(float64(from[j])-mean[j])) + r[j]))
		}
	}
}
