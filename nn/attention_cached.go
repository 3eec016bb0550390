package nn

import "github.com/dlnode/dlnode/internal/compute/kernel"

// cachedAttention is the [attention] of a [Decoder]: it receives the next timesteps of each sequence and caches all keys and values.
type cachedAttention struct {
	attention
	newest int // slot of the mask of the new keys; -1: none
}

// withCache returns the attention with its buffers.
func (a attention) withCache(mem *arena, maxBatch int) *cachedAttention {
	o := &cachedAttention{attention: a, newest: a.keys.slot}
	o.keys = timeAxis{-1, a.positions}
	o.bindTo(mem, maxBatch)
	return o
}

// forward distributes the head groups of all sequences among threads. It takes one group after another, so that the pages that sequences
// share stay in the CPU's cache.
func (a *cachedAttention) forward(w *Workspace, x qkv) []float32 {
	const reading = 8 // the keys and values costs as much as this many queries
	type call struct {
		*cachedAttention
		x qkv
	}
	var cost kernel.Cost
	for _, e := range w.decoding.extensions {
		cost += kernel.ProductCost(e.Steps+reading, a.within(e.Past+e.Steps), a.Heads*(a.Dim+a.ValueDim))
	}
	y := w.output(w.n * a.width())
	divide(w, w.scratch.Dynamic(cost), len(w.decoding.extensions)*a.Groups, call{a, x}, y, nil, func(c call, p part) {
		sequences := len(p.w.decoding.extensions)
		for item := p.lo; item < p.hi; item++ {
			c.attend(p, c.x, item%sequences, item/sequences)
		}
	})
	w.decoding.cached += a.Groups * a.CacheWidth()
	return y
}

// attend caches the new keys and values of head group g of sequence i, and computes the output of its heads.
func (a *cachedAttention) attend(p part, x qkv, i, g int) {
	pass, heads := p.w.decoding, a.Heads/a.Groups
	e, first := pass.extensions[i], pass.firstRows[i]
	q := x.q.from(first).Right(g * heads * a.Dim)
	k := x.k.from(first).Right(g * a.Dim)
	v := x.v.from(first).Right(g * a.ValueDim)
	if a.wavelength > 0 {
		turns := a.turns[e.Past*a.Dim:]
		kernel.Rotate(q, turns, e.Steps, heads, a.Dim, false)
		kernel.Rotate(k, turns, e.Steps, 1, a.Dim, false)
	}
	at := kernel.Span{Queries: e.Steps, Keys: e.Past + e.Steps, Past: e.Past}
	if a.newest >= 0 {
		at.Mask = p.w.masks[a.newest].values[first:]
	}
	cache := kernel.Cache{Pages: e.Pages(), Before: pass.cached + g*a.CacheWidth()}
	y := vectors{x: p.dst, stride: a.width(), at: g * heads * a.ValueDim}
	a.Extend(p.s, at, cache, q, k, v, y.from(first), p.work(a.Room(a.positions)))
}

func (a *cachedAttention) backward(*Workspace, []float32, qkv, qkv) {
	panic("nn: a Decoder has no backward pass")
}
