package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// Attention for a batch with shared prefixes (prefix.go). A sample has queries only at its stored timesteps, and gathers its keys and values
// from the samples that store them. Each direction takes two passes, so that no thread reads or writes a row that another one writes:
//
//	forward    rotate the stored rows                              │ gather, attend
//	backward   gather, write dq and the sample's own dk and dv     │ sum those for each stored row, in the order of the samples; rotate back

func (a attentionArgs) forwardShared(w *Workspace, y []float32) {
	if a.wavelength > 0 {
		a.eachGroup(w, y, false, func(g headGroup) { g.rotateStored(g.x, false) })
	}
	a.eachGroup(w, y, true, headGroup.attend)
}

func (a attentionArgs) backwardShared(w *Workspace, dy []float32) {
	a.eachGroup(w, dy, true, headGroup.differentiate)
	a.eachGroup(w, dy, false, func(g headGroup) {
		g.sum()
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
	follows       bool // the thread has just computed this group of the previous sample
}

// eachGroup calls do for the head groups of all samples. A sample that stores a prefix has far more work than the others, so its groups
// are far apart, and go to different threads. splittable says whether do can share a single group among threads.
func (a attentionArgs) eachGroup(w *Workspace, y []float32, splittable bool, do func(headGroup)) {
	type call struct {
		attentionArgs
		do func(headGroup)
	}
	divide(w, a.division(w, splittable), w.n*a.Groups, call{a, do}, y, nil, func(c call, p part) {
		for item := p.lo; item < p.hi && !p.cancelled(); item++ {
			sample := item % p.w.n
			c.do(headGroup{c.attentionArgs, p, sample, item / p.w.n, item > p.lo && sample > 0 && !c.split})
		}
	})
}

// alone returns the kernel for the group's heads, its span, and its statistics.
func (g headGroup) alone() (core kernel.Attention, at kernel.Span, stats []float32) {
	core = g.Attention
	core.Heads, core.Groups = g.Heads/g.Groups, 1
	keys, past := g.keys.withPrefix(g.w, g.sample), g.w.prefixes[g.sample].steps+g.unread()
	at = kernel.Span{Queries: keys.len() - past, Keys: keys.len(), Past: past, Split: g.split, Mask: g.w.masks[g.keys.slot].of(g.sample)[keys.lo:keys.hi]}
	if g.follows {
		at.Known = g.w.sharedWithPrevious(g.sample)
	}
	stats = g.queries.sample(g.w, g.stats, g.sample, g.Heads*kernel.AttentionStats)
	return core, at, row(stats, g.group, len(stats)/g.Groups)
}

// unread returns the number of the sample's first queries that are skipped: see unread.go.
func (g headGroup) unread() int {
	if samples := g.w.microbatchOf(g.sample); g.sample > samples.lo || !g.w.shares(samples) {
		return 0
	}
	return g.w.unreadRows(g.tail, g.sample)
}

// heads returns the group's part of vectors that have dim elements for each query head, without the skipped queries.
func (g headGroup) heads(v vectors, dim int) kernel.Steps {
	return v.of(g.w, g.sample).After(g.unread()).Right(g.group * (g.Heads / g.Groups) * dim)
}

// result is heads for vectors that the kernel writes. It sets those of the skipped queries to zero.
func (g headGroup) result(v vectors, dim int) kernel.Steps {
	if v.x != nil {
		width := g.Heads / g.Groups * dim
		clearRows(v.of(g.w, g.sample).Right(g.group*width).X, g.unread(), width, v.stride)
	}
	return g.heads(v, dim)
}

// output returns dst.
func (g headGroup) output() vectors { return vectors{x: g.dst, time: g.queries, stride: g.width()} }

func (g headGroup) rotateStored(x qkv, reverse bool) {
	stored, _ := g.queries.stored(g.w, g.sample)
	g.rotate(g.part, g.sample, kernel.Span{Queries: stored.len(), Keys: stored.len(), First: g.group, Groups: 1}, x, reverse)
}

// gather copies the sample's keys and values to scratch memory, where the known ones already are. It returns them side by side, and the
// room of the kernel.
func (g headGroup) gather(known int) (pairs kernel.Steps, room []float32) {
	keys := g.maxKeys
	work := g.work(g.Room(keys) + keys*g.pairWidth())
	pairs = kernel.Steps{X: work[g.Room(keys):], Stride: g.pairWidth()}
	for owner, steps := range g.keys.owners(g.w, g.sample) {
		if first := max(steps.lo, known); first < steps.hi {
			k, v := g.x.k.of(g.w, owner).After(first-steps.lo), g.x.v.of(g.w, owner).After(first-steps.lo)
			kernel.CopySteps(pairs.After(first), k.Right(g.group*g.Dim), steps.hi-first, g.Dim)
			kernel.CopySteps(pairs.After(first).Right(g.Dim), v.Right(g.group*g.ValueDim), steps.hi-first, g.ValueDim)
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
	pairs, room := g.gather(at.Known)
	core.Forward(g.s, at, g.heads(g.x.q, g.Dim), pairs, pairs.Right(g.Dim), g.result(g.output(), g.ValueDim), stats, room)
}

func (g headGroup) differentiate() {
	core, at, stats := g.alone()
	pairs, room := g.gather(at.Known)
	d := g.pairGrads(g.sample)
	dy, dq := g.heads(g.output(), g.ValueDim), g.result(g.dx.q, g.Dim)
	core.Backward(g.s, at, g.heads(g.x.q, g.Dim), pairs, pairs.Right(g.Dim), dy, dq, d, d.Right(g.Dim), stats, room)
}

// sum sets the gradients of the keys and values that the sample stores, unless they are empty.
func (g headGroup) sum() {
	total := g.pairGrads(g.sample).After(g.w.prefixes[g.sample].steps)
	for i := g.sample + 1; i < g.w.n; i++ {
		for owner, steps := range g.keys.owners(g.w, i) {
			if owner == g.sample {
				addTo(total.X[:steps.len()*total.Stride], g.pairGrads(i).After(steps.lo).X)
			}
		}
	}
	g.scatter(g.dx.k, total, g.Dim)
	g.scatter(g.dx.v, total.Right(g.Dim), g.ValueDim)
}

// scatter copies dim elements of each step to the group's part of the sample's rows in dst, unless that is empty.
func (g headGroup) scatter(dst vectors, steps kernel.Steps, dim int) {
	if dst.x != nil {
		stored, _ := g.keys.stored(g.w, g.sample)
		kernel.CopySteps(dst.of(g.w, g.sample).Right(g.group*dim), steps, stored.len(), dim)
	}
}
