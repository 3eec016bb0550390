package delta

import "github.com/dlnode/dlnode/internal/compute/kernel"

// Forward keeps nothing for Backward, which first computes S at the start of each chunk again. It then visits the
// chunks from the last to the first, and passes the gradient of S from each chunk to the preceding chunk.

// BackwardRoom returns the scratch memory of Backward for some timesteps.
func (r Rule) BackwardRoom(steps int) int {
	square, chunks := r.KeyDim*r.ValueDim, (steps+chunkSteps-1)/chunkSteps
	return r.ForwardRoom() + r.StateLen() + (chunks+2)*square + chunkSteps*(2*r.KeyDim+2*r.ValueDim+2*chunkSteps)
}

// gradients holds the gradients of a chunk that begins at its first timestep.
type gradients struct {
	chunk
	ds             matrix // gradient of the state S: at the chunk's end on entry, at its start after the backward pass
	dq, dk, dy, de matrix
	dqk, dkk       matrix              // of the dot products
	dLog           [chunkSteps]float64 // of the logarithm of α
	terms          []float32           // of a dot product
}

// Backward computes the gradients dx for a whole sequence, given dy. It adds to dx, since heads may share their queries and keys.
func (r Rule) Backward(s *kernel.Scratch, span Span, x, dx Operands, dy kernel.Steps, work []float32) {
	mem, square := memory(work), r.KeyDim*r.ValueDim
	state := mem.take(r.StateLen())
	clear(state)
	g := gradients{
		chunk: r.newChunk(s, state, &mem), ds: mem.matrix(r.KeyDim, r.ValueDim), terms: mem.take(square),
		dq: mem.matrix(chunkSteps, r.KeyDim), dk: mem.matrix(chunkSteps, r.KeyDim),
		dy: mem.matrix(chunkSteps, r.ValueDim), de: mem.matrix(chunkSteps, r.ValueDim),
		dqk: mem.matrix(chunkSteps, chunkSteps), dkk: mem.matrix(chunkSteps, chunkSteps),
	}
	starts, chunks := matrix{mem, square}, 0
	for next := g.choose(span, 0); g.n > 0; next = g.choose(span, next) {
		copy(starts.row(chunks), g.s.x)
		chunks++
		if next < span.Steps && g.n == chunkSteps {
			g.solve(x)
			g.advance()
		}
	}
	clear(g.ds.x)
	for i := chunks - 1; i >= 0; i-- {
		g.s.x = starts.row(i)
		g.choose(span, span.unmasked(i*chunkSteps))
		g.solve(x)
		g.attend(x)
		g.values(dx, dy)
		g.throughState()
		g.throughScores()
		g.deliver(dx)
	}
}

// unmasked returns the timestep that follows the first n unmasked timesteps.
func (s Span) unmasked(n int) (t int) {
	if s.Mask == nil {
		return n
	}
	for ; n > 0; t++ {
		if s.Mask[t] != 0 {
			n--
		}
	}
	return t
}

func (g *gradients) dot(x, y []float32) float32 {
	kernel.Multiply(g.terms[:len(x)], x, y)
	return kernel.Sum(g.terms[:len(x)])
}

// values computes de by back substitution, and from it the gradients of v and β, dqk and dkk.
func (g *gradients) values(dx Operands, dy kernel.Steps) {
	n := g.n
	for i, t := range g.steps[:n] {
		copy(g.dy.row(i), at(dy, t, g.ValueDim))
	}
	scaleRows(g.keyRows, g.keys, g.last[:n])
	g.product(plain, n, g.ValueDim, g.KeyDim, g.de, g.keyRows, g.ds)
	g.product(transposeA|accumulate, n, g.ValueDim, n, g.de, g.qk, g.dy)
	for i := n - 1; i >= 0; i-- {
		if i+1 < n {
			column := matrix{g.kk.x[(i+1)*chunkSteps+i:], chunkSteps}
			g.product(transposeA|accumulate, 1, g.ValueDim, n-i-1, g.de.from(i), column, g.de.from(i+1))
		}
		de, dv := g.de.row(i), at(dx.V, g.steps[i], g.ValueDim)
		at(dx.Beta, g.steps[i], 1)[0] += g.dot(de, g.e.row(i))
		kernel.Scale(de, de, g.beta[i])
		kernel.Add(dv, dv, de)
	}
	g.product(transposeB, n, n, g.ValueDim, g.dqk, g.dy, g.u)
	g.product(transposeB, n, n, g.ValueDim, g.dkk, g.de, g.u)
}

// throughState sets dq, dk and dLog to the parts that come from reading and updating S, and moves ds to the start of the chunk.
func (g *gradients) throughState() {
	n := g.n
	scaleRows(g.dy, g.dy, g.gamma[:n])
	for i, gamma := range g.gamma[:n] {
		kernel.Scale(g.de.row(i), g.de.row(i), -gamma)
	}
	g.product(transposeB, n, g.KeyDim, g.ValueDim, g.dq, g.dy, g.s)
	g.product(transposeB, n, g.KeyDim, g.ValueDim, g.dk, g.de, g.s)
	g.product(transposeB, n, g.KeyDim, g.ValueDim, g.keyRows, g.u, g.ds)
	scaleRows(g.keyRows, g.keyRows, g.last[:n])
	kernel.Scale(g.ds.x, g.ds.x, *g.lastGamma)

	// α[i] is a factor of γ from i on, and of the last row of D before i.
	sum := float64(g.dot(g.ds.x, g.s.x))
	for i := n - 1; i >= 0; i-- {
		sum += float64(g.dot(g.dq.row(i), g.q.row(i))) + float64(g.dot(g.dk.row(i), g.keys.row(i)))
		g.dLog[i] = sum
	}
	sum = 0
	for i := 1; i < n; i++ {
		sum += float64(g.dot(g.keyRows.row(i-1), g.keys.row(i-1)))
		g.dLog[i] += sum
	}
	kernel.Add(g.dk.x[:n*g.KeyDim], g.dk.x[:n*g.KeyDim], g.keyRows.x[:n*g.KeyDim])
	g.product(transposeA|accumulate, g.KeyDim, g.ValueDim, n, g.ds, g.q, g.dy)
	g.product(transposeA|accumulate, g.KeyDim, g.ValueDim, n, g.ds, g.keys, g.de)
}

// throughScores adds to dq, dk and dLog the parts that come from the timesteps within the chunk.
func (g *gradients) throughScores() {
	n := g.n
	for t := range n { // α[i] is a factor of D[t,s] for s < i ≤ t
		qk, dqk, kk, dkk, sum := g.qk.row(t), g.dqk.row(t), g.kk.row(t), g.dkk.row(t), 0.0
		for s := range t {
			sum += float64(float32(qk[s]*dqk[s]) + float32(kk[s]*dkk[s]))
			g.dLog[s+1] += sum
		}
	}
	kernel.Scale(g.dkk.x[:n*chunkSteps], g.dkk.x[:n*chunkSteps], -1)
	g.decay(g.dqk, 1)
	g.decay(g.dkk, 0)
	g.product(accumulate, n, g.KeyDim, n, g.dq, g.dqk, g.keys)
	g.product(transposeA|accumulate, n, g.KeyDim, n, g.dk, g.dqk, g.q)
	g.product(accumulate, n, g.KeyDim, n, g.dk, g.dkk, g.keys)
	g.product(transposeA|accumulate, n, g.KeyDim, n, g.dk, g.dkk, g.keys)
}

// deliver adds the gradients of the decay, and those of the queries and keys before their normalization, to dx.
func (g *gradients) deliver(dx Operands) {
	denormalize := func(sum, d, x []float32, factor, perSquare float32) {
		kernel.Blend(d, d, x, factor, -factor*perSquare*g.dot(d, x))
		kernel.Add(sum, sum, d)
	}
	for i, t := range g.steps[:g.n] {
		at(dx.Decay, t, 1)[0] -= float32(g.dLog[i])
		denormalize(at(dx.Q, t, g.KeyDim), g.dq.row(i), g.q.row(i), g.qFactor[i], float32(g.KeyDim))
		denormalize(at(dx.K, t, g.KeyDim), g.dk.row(i), g.keys.row(i), g.kFactor[i], 1)
	}
}
