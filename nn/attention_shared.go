package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// Attention for a batch with shared prefixes (prefix.go). A sample has queries only at its stored timesteps, and gathers its keys and values
// from the samples that store them. Each direction takes two passes, so that no thread reads or writes a row that another one writes:
//
//	forward    rotate the stored rows                              │ gather, attend
//	backward   gather, write dq and the sample's own dk and dv     │ sum those for each stored row, in the order of the samples; rotate back

func (a attentionArgs) forwardShared(w *Workspace, y []float32) {
	if a.wavelength > 0 {
		a.eachGroup(w, y, func(g headGroup) { g.rotateStored(g.x, false) })
	}
	a.eachGroup(w, y, headGroup.attend)
}

func (a attentionArgs) backwardShared(w *Workspace, dy []float32) {
	a.eachGroup(w, dy, headGroup.differentiate)
	a.eachGroup(w, dy, func(g headGroup) {
		g.sum(g.dx.k, 0, g.Dim)
		g.sum(g.dx.v, g.Dim, g.ValueDim)
		g.rotateStored(g.dx, true)
	})
}

// pairWidth is the length of a key and a value of one head group, side by side.
func (a *attention) pairWidth() int { return a.Dim + a.ValueDim }

// reserveShared reserves the memory for samples of up to a.maxKeys timesteps.
func (a *attention) reserveShared(mem *arena, maxBatch int) {
	pairs := a.maxKeys * a.pairWidth()
	mem.share(a.Room(a.maxKeys) + pairs)
	mem.pairGrads = max(mem.pairGrads, maxBatch*a.Groups*pairs)
}

// headGroup is the attention of one sample for the heads that have the same keys and values.
type headGroup struct {
	attentionArgs
	part          // dst is the output of all samples, or its gradient
	sample, group int
}

// eachGroup calls do for the head groups of all samples. A sample that stores a prefix has far more work than the others, so its groups
// are far apart, and go to different threads.
func (a attentionArgs) eachGroup(w *Workspace, y []float32, do func(headGroup)) {
	type call struct {
		attentionArgs
		do func(headGroup)
	}
	divide(w, a.division(w), w.n*a.Groups, call{a, do}, y, nil, func(c call, p part) {
		for item := p.lo; item < p.hi && !p.cancelled(); item++ {
			c.do(headGroup{c.attentionArgs, p, item % p.w.n, item / p.w.n})
		}
	})
}

// alone returns the kernel for the group's heads, its span, and its statistics.
func (g headGroup) alone() (core kernel.Attention, at kernel.Span, stats []float32) {
	core = g.Attention
	core.Heads, core.Groups = g.Heads/g.Groups, 1
	keys, past := g.keys.withPrefix(g.w, g.sample), g.w.prefixes[g.sample].steps
	at = kernel.Span{Queries: keys.len() - past, Keys: keys.len(), Past: past, Mask: g.w.masks[g.keys.slot].of(g.sample)[keys.lo:keys.hi]}
	stats = g.queries.sample(g.w, g.stats, g.sample, g.Heads*kernel.AttentionStats)
	return core, at, row(stats, g.group, len(stats)/g.Groups)
}

// heads returns the group's part of vectors that have dim elements for each query head.
func (g headGroup) heads(v vectors, dim int) kernel.Steps {
	return v.of(g.w, g.sample).Right(g.group * (g.Heads / g.Groups) * dim)
}

// output returns the group's part of dst.
func (g headGroup) output() kernel.Steps {
	return g.heads(vectors{x: g.dst, time: g.queries, stride: g.width()}, g.ValueDim)
}

func (g headGroup) rotateStored(x qkv, reverse bool) {
	stored, _ := g.queries.stored(g.w, g.sample)
	g.rotate(g.w, g.sample, kernel.Span{Queries: stored.len(), Keys: stored.len(), First: g.group, Groups: 1}, x, reverse)
}

// gather copies the sample's keys and values to scratch memory. It returns them side by side, and the room of the kernel.
func (g headGroup) gather(keys int) (pairs kernel.Steps, room []float32) {
	work := g.work(g.Room(keys) + keys*g.pairWidth())
	pairs = kernel.Steps{X: work[g.Room(keys):], Stride: g.pairWidth()}
	for owner, steps := range g.keys.owners(g.w, g.sample) {
		k, v := g.x.k.of(g.w, owner), g.x.v.of(g.w, owner)
		for t := range steps.len() {
			pair := pairs.After(steps.lo + t).X
			copy(pair, row(k.After(t).X, g.group, g.Dim))
			copy(pair[g.Dim:], row(v.After(t).X, g.group, g.ValueDim))
		}
	}
	return pairs, work[:g.Room(keys)]
}

// pairGrads returns the memory for the gradient of what sample i gathers for this group.
func (g headGroup) pairGrads(i int) kernel.Steps {
	return kernel.Steps{X: row(g.w.pairGrads, i*g.Groups+g.group, g.maxKeys*g.pairWidth()), Stride: g.pairWidth()}
}

func (g headGroup) attend() {
	core, at, stats := g.alone()
	pairs, room := g.gather(at.Keys)
	core.Forward(g.s, at, g.heads(g.x.q, g.Dim), pairs, pairs.Right(g.Dim), g.output(), stats, room)
}

func (g headGroup) differentiate() {
	core, at, stats := g.alone()
	pairs, room := g.gather(at.Keys)
	d := g.pairGrads(g.sample)
	core.Backward(g.s, at, g.heads(g.x.q, g.Dim), pairs, pairs.Right(g.Dim), g.output(), g.heads(g.dx.q, g.Dim), d, d.Right(g.Dim), stats, room)
}

// sum sets the gradient of the keys or values that the sample stores, unless it is empty. They are dim elements of a pair, from at on.
func (g headGroup) sum(gradient vectors, at, dim int) {
	total := gradient.of(g.w, g.sample)
	for i := g.sample; i < g.w.n && total.X != nil; i++ {
		terms := g.pairGrads(i).Right(at)
		for owner, steps := range g.keys.owners(g.w, i) {
			for t := 0; t < steps.len() && owner == g.sample; t++ {
				sum, term := row(total.After(t).X, g.group, dim), terms.After(steps.lo + t).X[:dim]
				if i == owner {
					copy(sum, term)
				} else {
					addTo(sum, term)
				}
			}
		}
	}
}
