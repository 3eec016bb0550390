// Package delta computes the gated delta rule (Yang et al. 2025), a linear attention whose memory is a matrix S for each head:
//
//	u = β·(v - α·Sᵀk)      S ← α·S + k·uᵀ      y = Sᵀq
//
// α is e^-decay, k is scaled to an L2 norm of 1, and q to an L2 norm of 1/√KeyDim.
//
// S is updated only once for each chunk of timesteps, which turns nearly all the work into matrix products. With γ[t] the product of
// the chunk's α up to timestep t, and D[t,s] that of the α after s up to t:
//
//	u[t] = β[t]·(v[t] - γ[t]·Sᵀk[t] - Σ D[t,s]·(k[t]·k[s])·u[s])      over s < t
//	y[t] =              γ[t]·Sᵀq[t] + Σ D[t,s]·(q[t]·k[s])·u[s]       over s ≤ t
//	S    ← γ[last]·S + Σ D[last,s]·k[s]·u[s]ᵀ
//
// A chunk consists of unmasked timesteps, so padding changes no bit. Neither does the way in which a sequence is divided among calls of
// [Rule.Forward], since the state keeps the unfinished chunk.
package delta

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// These constants are part of the numerics.
const (
	chunkSteps = 32
	epsilon    = 1e-6  // added to the squared length of a query or key
	forgotten  = 1e-15 // a smaller product of α counts as 0, since subnormal numbers are slow
)

// Rule is the gated delta rule for one head.
type Rule struct{ KeyDim, ValueDim int }

// Operands are the inputs of a head at each timestep, or their gradients. Decay and Beta have one element.
type Operands struct{ Q, K, V, Decay, Beta kernel.Steps }

// Span is some consecutive timesteps of a sequence.
type Span struct {
	Steps int
	Mask  []float32 // 0 for a timestep that leaves the state as it is, and whose output is 0; nil if there is none
}

// FLOPs estimates the operations of Forward for one timestep.
func (r Rule) FLOPs() int { return 6*r.KeyDim*r.ValueDim + 4*chunkSteps*(r.KeyDim+r.ValueDim) }

// StateLen returns the length of a state. The state of an empty sequence is all zeros.
func (r Rule) StateLen() int { return r.KeyDim*r.ValueDim + chunkSteps*(r.KeyDim+r.ValueDim+1) + 2 }

// ForwardRoom returns the scratch memory of Forward.
func (r Rule) ForwardRoom() int { return chunkSteps * (2*r.KeyDim + 2*r.ValueDim + 3*chunkSteps + 2) }

// memory hands out the parts of a buffer.
type memory []float32

func (m *memory) take(n int) []float32 {
	x := (*m)[:n:n]
	*m = (*m)[n:]
	return x
}

func (m *memory) matrix(rows, columns int) matrix { return matrix{m.take(rows * columns), columns} }

// matrix is a row-major matrix.
type matrix struct {
	x     []float32
	width int
}

func (m matrix) row(i int) []float32 { return m.x[i*m.width:][:m.width] }

func (m matrix) from(row int) matrix { return matrix{m.x[row*m.width:], m.width} }

// at returns n elements of timestep t.
func at(s kernel.Steps, t, n int) []float32 { return s.X[t*s.Stride:][:n] }

// chunk computes the timesteps of a chunk that one call adds to it.
type chunk struct {
	Rule
	scratch *kernel.Scratch

	// The state: S, and the timesteps of the chunk so far.
	s, keys, u matrix
	last       []float32 // the last row of D
	lastGamma  *float32
	length     *float32

	// The n new timesteps, which follow the chunk's past timesteps. The matrices have a row for each new timestep.
	past, n          int
	steps            [chunkSteps]int // their places in the span
	gamma, beta      []float32
	kFactor, qFactor [chunkSteps]float32 // of the normalization
	q, d             matrix
	kk, qk           matrix // -D·(k·k) below the diagonal, and D·(q·k) up to it; zeros elsewhere
	e                matrix // u/β
	keyRows, y       matrix // temporary
}

func (r Rule) newChunk(s *kernel.Scratch, state memory, work *memory) chunk {
	return chunk{
		Rule: r, scratch: s,
		s: state.matrix(r.KeyDim, r.ValueDim), keys: state.matrix(chunkSteps, r.KeyDim), u: state.matrix(chunkSteps, r.ValueDim),
		last: state.take(chunkSteps), lastGamma: &state.take(1)[0], length: &state.take(1)[0],
		gamma: work.take(chunkSteps), beta: work.take(chunkSteps),
		q: work.matrix(chunkSteps, r.KeyDim), keyRows: work.matrix(chunkSteps, r.KeyDim),
		e: work.matrix(chunkSteps, r.ValueDim), y: work.matrix(chunkSteps, r.ValueDim),
		d: work.matrix(chunkSteps, chunkSteps), kk: work.matrix(chunkSteps, chunkSteps), qk: work.matrix(chunkSteps, chunkSteps),
	}
}

// form says how a product treats its operands.
type form int

const (
	plain      form = 0
	transposeA form = 1 << iota
	transposeB
	accumulate
)

// product sets out [m, n] to a [m, k] · b [k, n].
func (c *chunk) product(f form, m, n, k int, out, a, b matrix) {
	kernel.Gemm(c.scratch, f&transposeA != 0, f&transposeB != 0, m, n, k, a.x, a.width, b.x, b.width, out.x, out.width, f&accumulate != 0)
}

// Forward continues the sequence in state with a span of timesteps, and writes their outputs to y.
func (r Rule) Forward(s *kernel.Scratch, span Span, x Operands, y kernel.Steps, state, work []float32) {
	c := r.newChunk(s, state, (*memory)(&work))
	for t, real := range span.Mask[:min(len(span.Mask), span.Steps)] {
		if real == 0 {
			clear(at(y, t, r.ValueDim))
		}
	}
	for next := c.choose(span, 0); c.n > 0; next = c.choose(span, next) {
		c.solve(x)
		c.attend(x)
		c.output(y)
		c.advance()
	}
}

// choose takes as many unmasked timesteps from t on as the chunk has room for, and returns the timestep after them.
func (c *chunk) choose(span Span, t int) int {
	c.past, c.n = int(*c.length), 0
	for ; t < span.Steps && c.past+c.n < chunkSteps; t++ {
		if span.Mask == nil || span.Mask[t] != 0 {
			c.steps[c.n] = t
			c.n++
		}
	}
	return t
}

// normalize sets dst to x scaled so that its L2 norm is length, and returns the scale factor.
func normalize(dst, x []float32, length float64) float32 {
	factor := float32(length / math.Sqrt(kernel.SumSquares(x)+epsilon))
	kernel.Scale(dst, x, factor)
	return factor
}

// decayed returns product·alpha.
func decayed(product, alpha float32) float32 {
	if product *= alpha; product < forgotten {
		return 0
	}
	return product
}

// gate computes β, γ and D.
func (c *chunk) gate(x Operands) {
	for i, t := range c.steps[:c.n] {
		c.gamma[i], c.beta[i] = -at(x.Decay, t, 1)[0], at(x.Beta, t, 1)[0]
	}
	kernel.Exp(c.gamma[:c.n], c.gamma[:c.n])
	if c.past == 0 {
		*c.lastGamma = 1
		clear(c.last)
	}
	for i := range c.n {
		alpha, last := c.gamma[i], c.last[:c.past+i]
		for s, d := range last {
			last[s] = decayed(d, alpha)
		}
		c.last[c.past+i], *c.lastGamma = 1, decayed(*c.lastGamma, alpha)
		c.gamma[i] = *c.lastGamma
		copy(c.d.row(i), c.last)
	}
}

// solve computes u by forward substitution.
func (c *chunk) solve(x Operands) {
	c.gate(x)
	k := c.keys.from(c.past)
	for i, t := range c.steps[:c.n] {
		c.kFactor[i] = normalize(k.row(i), at(x.K, t, c.KeyDim), 1)
	}
	c.product(plain, c.n, c.ValueDim, c.KeyDim, c.e, k, c.s)
	c.score(c.kk, k, 0)
	kernel.Scale(c.kk.x[:c.n*chunkSteps], c.kk.x[:c.n*chunkSteps], -1)
	for i, t := range c.steps[:c.n] {
		e := c.e.row(i)
		kernel.Blend(e, at(x.V, t, c.ValueDim), e, 1, -c.gamma[i])
		if c.past+i > 0 {
			c.product(accumulate, 1, c.ValueDim, c.past+i, c.e.from(i), c.kk.from(i), c.u)
		}
		kernel.Scale(c.u.row(c.past+i), e, c.beta[i])
	}
}

// score sets out to the products of the rows of x with the earlier keys, times D. own is 1 to include the key of the same timestep.
func (c *chunk) score(out, x matrix, own int) {
	c.product(transposeB, c.n, c.past+c.n, c.KeyDim, out, x, c.keys)
	c.decay(out, own)
}

// decay multiplies m by D below the diagonal, or up to it if own is 1, and clears the rest.
func (c *chunk) decay(m matrix, own int) {
	kernel.Multiply(m.x[:c.n*chunkSteps], m.x[:c.n*chunkSteps], c.d.x[:c.n*chunkSteps])
	for i := range c.n {
		clear(m.row(i)[c.past+i+own:])
	}
}

// attend computes q and qk.
func (c *chunk) attend(x Operands) {
	for i, t := range c.steps[:c.n] {
		c.qFactor[i] = normalize(c.q.row(i), at(x.Q, t, c.KeyDim), 1/math.Sqrt(float64(c.KeyDim)))
	}
	c.score(c.qk, c.q, 1)
}

// scaleRows sets each row of dst to the same row of x times its factor.
func scaleRows(dst, x matrix, factors []float32) {
	for i, f := range factors {
		kernel.Scale(dst.row(i), x.row(i), f)
	}
}

func (c *chunk) output(y kernel.Steps) {
	c.product(plain, c.n, c.ValueDim, c.KeyDim, c.y, c.q, c.s)
	scaleRows(c.y, c.y, c.gamma[:c.n])
	c.product(accumulate, c.n, c.ValueDim, c.past+c.n, c.y, c.qk, c.u)
	for i, t := range c.steps[:c.n] {
		copy(at(y, t, c.ValueDim), c.y.row(i))
	}
}

// advance adds the new timesteps to the state. If they complete the chunk, it updates S.
func (c *chunk) advance() {
	*c.length = float32((c.past + c.n) % chunkSteps)
	if *c.length == 0 {
		kernel.Scale(c.s.x, c.s.x, *c.lastGamma)
		scaleRows(c.keyRows, c.keys, c.last)
		c.product(transposeA|accumulate, c.KeyDim, c.ValueDim, chunkSteps, c.s, c.keyRows, c.u)
	}
}
