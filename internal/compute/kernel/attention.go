package kernel

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Attention is scaled dot-product attention (Vaswani et al. 2017) between the steps of one sample, for all heads:
//
//	for h in 0..Heads, i in 0..queries:
//		g := h / (Heads/Groups)
//		for j in 0..n(i):                          // the keys that i sees, see Span
//			s[j] = Σ q[i,h,c]*k[j,g,c]             // one chain, like an element of GemmNN
//			s[j] += bias[h,j-i]*sqrt(Dim)          // if there is one
//		top := the greatest s[j]
//		p[j] = 2^((s[j]-top)*scale·log₂e)          // see power
//		o[i,h,:] = Σ p[j]*v[j,g,:] * (1/Σ p[j])    // a chain, and a sum in 16 lanes, like Sum
//
// where scale is 1/sqrt(Dim). A key that is masked or outside the window has p[j] = +0, and a query without any key o = 0.
//
// The full attention matrix is never formed: a block of queries at a time is compared with all its keys. The weights stay in the
// cache, and Backward recomputes them from the maximum score and the sum of each row. Results don't depend on the block size. Keys
// that a query doesn't see have no effect, so a single query with the keys up to its own position gives the same bits as the whole
// sequence.
type Attention struct {
	Heads, Groups int // query heads and key-value heads; each key-value head serves Heads/Groups query heads
	Dim, ValueDim int // of a head's queries and keys, and of its values
	Causal        bool
	Window        int // if set, a query sees only the keys at a smaller distance, and the others cost no time
}

// Span describes which keys each query of a sample attends to.
type Span struct {
	Queries, Keys int
	// In causal attention, query i sees the keys up to Past+i, and Queries+Past equals Keys. Otherwise every query sees all keys.
	Past int
	// Mask is 0 for each key that no query sees, or nil.
	Mask []float32
	// Drop is dropout of the weights after their division by the sum. The zero value drops nothing.
	Drop WeightDrop
	// Bias is empty, or has a row for each head with the bias of the scores at the distances from 1-Keys to Keys-1. Queries then equals
	// Keys. Backward adds its gradient to BiasGrad, which must be zero or empty.
	Bias, BiasGrad Steps
	// If Groups is set, only that many head groups are computed, starting at group First. Groups write disjoint results.
	First, Groups int
	// Known is a number of leading keys and values that are the same as in the previous call, and need not be packed again. Both calls must
	// be of the same method, for a single group, and with the same room. It is less than Keys.
	Known int
	// Split lets the idle threads of the Scratch's team share the span. The next call then knows no keys.
	Split bool

	there int // number of keys up to the last unmasked one
}

// measured returns the span with its trailing padding excluded from the keys, so that it costs no time.
func (at Span) measured() Span {
	at.there = at.Keys
	for at.Mask != nil && at.there > 0 && at.Mask[at.there-1] == 0 {
		at.there--
	}
	if !slices.Contains(at.Mask, 0) {
		at.Mask = nil
	}
	return at
}

// WeightDrop applies [Drop] to attention weights. Each row, which belongs to one query and head, starts at the next block of four
// words.
type WeightDrop struct {
	Stream    rng.Stream
	Threshold uint32
	Scale     float32

	// The random numbers are those of a padded sample with these numbers of queries and keys, of which the span is a part.
	Queries, Keys        int
	FirstQuery, FirstKey int // FirstKey is a multiple of 4
}

// attentionRows is the most queries that are compared with their keys at a time.
const (
	attentionRows = 64
	causalRows    = 48 // fewer, since they are compared with the keys between them, too
)

func (a Attention) rows() int {
	if a.Causal {
		return causalRows
	}
	return attentionRows
}

// AttentionStats is how many numbers Forward keeps for each query of each head.
const AttentionStats = 2

// attentionOperands are the arguments of Forward or Backward. In the latter, o is the gradient of the output.
type attentionOperands struct {
	q, k, v, o Steps
	dq, dk, dv Steps
	stats      []float32
	backward   bool
}

// Forward computes the output o from queries, keys and values. It keeps what Backward needs in stats, which has AttentionStats elements for each
// query of each head.
func (a Attention) Forward(s *Scratch, at Span, q, k, v, o Steps, stats, room []float32) {
	at, x := at.measured(), attentionOperands{q: q, k: k, v: v, o: o, stats: stats}
	if l, d, ok := a.split(s, at, x); ok {
		Share(s, d, l.hi, l, splitAttention.forward)
		return
	}
	packed := a.divide(room)
	for h, end := a.heads(at); h < end; h++ {
		bias := a.biasOf(at, h, room)
		if each := a.Heads / a.Groups; h%each == 0 {
			a.packGroup(at, x, packed, h/each)
		}
		for i := 0; i < at.Queries; i += a.tileRows(at) {
			a.forwardTile(s, at, &x, packed, h, a.tile(at, i), bias)
		}
	}
}

// packGroup packs the keys and values of a group, except for the known ones.
func (a Attention) packGroup(at Span, x attentionOperands, packed attentionRoom, g int) {
	at.packColumns(packed.keysT, x.k, g, a.Dim)
	if !x.backward {
		at.packRows(packed.values, x.v, g, a.ValueDim)
		return
	}
	at.packRows(packed.keys, x.k, g, a.Dim)
	at.packColumns(packed.valuesT, x.v, g, a.ValueDim)
}

// forwardTile computes the output of a tile of head h.
func (a Attention) forwardTile(s *Scratch, at Span, x *attentionOperands, packed attentionRoom, h int, t tile, bias []float32) {
	p := packed.p
	stripProduct{t.rows, t.keys, a.Dim, x.q.After(t.query).matrix(h * a.Dim), packed.keysT.from(0, t.first), Steps{p, t.width}, false}.byColumns(s)
	a.adjust(at, t, p, bias)
	own := x.stats[(h*at.Queries+t.query)*AttentionStats:][:t.rows*AttentionStats]
	a.softmax(t, p, own)
	at.Drop.apply(p, h, t)
	out := x.o.After(t.query).Right(h * a.ValueDim)
	stripProduct{t.rows, a.ValueDim, t.keys, matrix{p, t.width, 1}, packed.values.from(t.first, 0), out, false}.byColumns(s)
	a.normalize(out, t.rows, own)
}

// softmax replaces the scores p of a tile by their powers, and sets the statistics of its rows.
func (a Attention) softmax(t tile, p, stats []float32) {
	a.eachRows(t, func(r, rows, seen int) {
		softmaxKernel.run(p[r*t.width:], stats[r*AttentionStats:], rows, t.width, seen, a.slope(), padded(t.keys), a.log2Scale())
	})
}

// normalize divides rows of a head's output by the sums of their powers.
func (a Attention) normalize(o Steps, rows int, stats []float32) {
	for r := range rows {
		y := o.from(r, 0)[:a.ValueDim]
		scaleKernel.run(y, y, stats[r*AttentionStats+1])
	}
}

// Backward computes the gradients dq, dk and dv from that of the output, do. Empty ones are skipped.
func (a Attention) Backward(s *Scratch, at Span, q, k, v, do, dq, dk, dv Steps, stats, room []float32) {
	at, x := at.measured(), attentionOperands{q, k, v, do, dq, dk, dv, stats, true}
	if l, d, ok := a.split(s, at, x); ok {
		l.backward(s, d)
		return
	}
	packed := a.divide(room)
	for h, end := a.heads(at); h < end; h++ {
		bias := a.biasOf(at, h, room)
		if each := a.Heads / a.Groups; h%each == 0 {
			a.packGroup(at, x, packed, h/each)
			a.clearKeys(&x, h/each, 0, at.Keys)
		}
		for i := 0; i < at.Queries; i += a.tileRows(at) {
			t := a.tile(at, i)
			a.backwardTile(s, at, &x, packed, h, t, bias)
			a.addTile(s, &x, packed, h, t, 0, at.Keys)
		}
		if at.BiasGrad.X != nil {
			d := at.BiasGrad.from(h, 0)[:len(bias)]
			Scale(d, d, a.root())
		}
	}
}

// clearKeys sets the gradients of keys and values lo to hi of a group to zero.
func (a Attention) clearKeys(x *attentionOperands, g, lo, hi int) {
	if x.dk.X != nil {
		clearSteps(x.dk.After(lo), g*a.Dim, hi-lo, a.Dim)
	}
	if x.dv.X != nil {
		clearSteps(x.dv.After(lo), g*a.ValueDim, hi-lo, a.ValueDim)
	}
}

// backwardTile writes dq for a tile of head h. It leaves the weights in packed.p, and the gradient of the scores in packed.dp.
func (a Attention) backwardTile(s *Scratch, at Span, x *attentionOperands, packed attentionRoom, h int, t tile, bias []float32) {
	p, dp, width := packed.p, packed.dp, t.width
	queries, out := x.q.After(t.query).matrix(h*a.Dim), x.o.After(t.query).matrix(h*a.ValueDim)
	stripProduct{t.rows, t.keys, a.Dim, queries, packed.keysT.from(0, t.first), Steps{p, width}, false}.byColumns(s)
	stripProduct{t.rows, t.keys, a.ValueDim, out, packed.valuesT.from(0, t.first), Steps{dp, width}, false}.byColumns(s)
	a.adjust(at, t, p, bias)
	at.Drop.apply(dp, h, t)
	own := x.stats[(h*at.Queries+t.query)*AttentionStats:][:t.rows*AttentionStats]
	a.eachRows(t, func(r, rows, seen int) {
		softmaxGradKernel.run(p[r*width:], dp[r*width:], own[r*AttentionStats:], rows, width, seen, a.slope(), padded(t.keys), a.log2Scale(), a.scale())
	})
	for r := 0; r < t.rows && at.BiasGrad.X != nil && t.keys > 0; r++ {
		AddBias(t.distances(at, at.BiasGrad.from(h, 0), r), t.row(dp, r))
	}
	if x.dq.X != nil {
		stripProduct{t.rows, a.Dim, t.keys, matrix{dp, width, 1}, packed.keys.from(t.first, 0), x.dq.After(t.query).Right(h * a.Dim), false}.byColumns(s)
	}
	if x.dv.X != nil {
		at.Drop.apply(p, h, t)
	}
}

// addTile adds what backwardTile has left to the gradients of keys and values lo to hi.
func (a Attention) addTile(s *Scratch, x *attentionOperands, packed attentionRoom, h int, t tile, lo, hi int) {
	g := h / (a.Heads / a.Groups)
	if lo, hi = max(lo, t.first), min(hi, t.first+t.keys); lo >= hi {
		return
	}
	if x.dv.X != nil {
		out := x.o.After(t.query).matrix(h * a.ValueDim)
		s.gemm(hi-lo, a.ValueDim, t.rows, matrix{packed.p[lo-t.first:], 1, t.width}, out, x.dv.from(lo, g*a.ValueDim), x.dv.Stride, true, epilogue{})
	}
	if x.dk.X != nil {
		queries := x.q.After(t.query).matrix(h * a.Dim)
		s.gemm(hi-lo, a.Dim, t.rows, matrix{packed.dp[lo-t.first:], 1, t.width}, queries, x.dk.from(lo, g*a.Dim), x.dk.Stride, true, epilogue{})
	}
}

// heads returns the range of heads to compute.
func (a Attention) heads(at Span) (first, end int) {
	if at.Groups == 0 {
		return 0, a.Heads
	}
	each := a.Heads / a.Groups
	return at.First * each, (at.First + at.Groups) * each
}

// slope is how many keys more each query sees than the one before it.
func (a Attention) slope() int {
	if a.Causal {
		return 1
	}
	return 0
}

func (a Attention) root() float32 { return float32(math.Sqrt(float64(a.Dim))) }

func (a Attention) scale() float32 { return float32(1 / math.Sqrt(float64(a.Dim))) }

func (a Attention) log2Scale() float32 { return float32(log2e / math.Sqrt(float64(a.Dim))) }

// The kernels of attention work on rows of s = q·k, which lie stride apart. The first has seen elements that count, and each slope more
// than the one before. From there to end, a multiple of 16, a row is set to +0. stats has two numbers for each row: the
// greatest element and 1/Σ p, or +0 if all are masked.
var (
	softmaxKernel     = define("softmaxRows", softmaxRowsGeneric)
	softmaxGradKernel = define("softmaxRowsGrad", softmaxRowsGradGeneric)
)

// softmaxRowsGeneric replaces each s of a row by its power p, and sets stats.
func softmaxRowsGeneric(s, stats []float32, rows, stride, seen, slope, end int, scale float32) {
	for i := range rows {
		row := s[i*stride:][:end]
		n := seen + i*slope
		top := float32(-math.MaxFloat32)
		for _, x := range row[:n] {
			if x > top {
				top = x
			}
		}
		top += 0 // no -0
		var sum [lanes]float32
		for j, x := range row[:n] {
			row[j] = power(float32((x - top) * scale))
			sum[j%lanes] += row[j]
		}
		clear(row[n:])
		inverse := float32(0)
		if total := tree(&sum); total != 0 {
			inverse = 1 / total
		}
		stats[2*i], stats[2*i+1] = top, inverse
	}
}

// softmaxRowsGradGeneric replaces each s of a row by its weight w = p/Σ p, and the gradient d of a weight by that of q·k, which is
//
//	w * (d - Σ w*d) * factor
//
// where the sum has 16 lanes of fused multiply-adds.
func softmaxRowsGradGeneric(s, d, stats []float32, rows, stride, seen, slope, end int, scale, factor float32) {
	for i := range rows {
		w, dw := s[i*stride:][:end], d[i*stride:][:end]
		n := seen + i*slope
		var sum [lanes]float32
		for j, x := range w[:n] {
			w[j] = float32(power(float32((x-stats[2*i])*scale)) * stats[2*i+1])
			sum[j%lanes] = fmath.FMA32(w[j], dw[j], sum[j%lanes])
		}
		mean := tree(&sum) + 0 // no -0
		for j, x := range w[:n] {
			dw[j] = float32(float32(x*(dw[j]-mean)) * factor)
		}
		clear(w[n:])
		clear(dw[n:])
	}
}

// power returns 2^x for x ≤ 0, and +0 below -126.5. It rounds x to an integer k and approximates 2^(x-k) by a polynomial
// that is 1 at 0. The result has a relative error below 1.5·2^-23.
func power(x float32) float32 {
	if x < powerLimit {
		x = powerLimit
	}
	t := x + powerMagic
	f := x - (t - powerMagic)
	y := float32(powerLast)
	for _, c := range &powerCoeff {
		y = fmath.FMA32(y, f, c)
	}
	return float32(y * math.Float32frombits((math.Float32bits(t)+127)<<23))
}

const (
	powerLimit = -127     // the exponent of +0
	powerMagic = 0x1.8p23 // adding it to |x| < 2^22 puts the nearest integer into the lowest bits
	powerLast  = 0x1.5bba18p-10
)

// powerCoeff are the other coefficients, from that of f⁴ down.
var powerCoeff = [5]float32{0x1.3cea88p-7, 0x1.c6b752p-5, 0x1.ebf9bcp-3, 0x1.62e42ap-1, 1}
