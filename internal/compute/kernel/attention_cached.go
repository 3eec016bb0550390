package kernel

import "slices"

// PageSteps is the number of timesteps in a page of a KV cache.
const PageSteps = 32

// Cache is the part of a sequence's KV cache that belongs to one head group of one layer. In each page, it has the form in which the
// products read it:
//
//	keys [Dim, PageSteps]   values [PageSteps, ValueDim]   mask [PageSteps]
type Cache struct {
	Pages  [][]float32
	Before int // values of a timestep that belong to the groups and layers before this one
}

// CacheWidth returns the number of values that a [Cache] has for each timestep.
func (a Attention) CacheWidth() int { return a.Dim + a.ValueDim + 1 }

// cachedSteps are consecutive timesteps within one page.
type cachedSteps struct {
	n            int
	keys, values matrix
	mask         []float32
}

// cached returns the timesteps from lo to hi, or to the end of the page.
func (a Attention) cached(c Cache, lo, hi int) cachedSteps {
	keys, at := c.Pages[lo/PageSteps][c.Before*PageSteps:], lo%PageSteps
	values, n := keys[a.Dim*PageSteps:], min(PageSteps-at, hi-lo)
	return cachedSteps{n, matrix{keys[at:], PageSteps, 1}, matrix{values[at*a.ValueDim:], a.ValueDim, 1}, values[PageSteps*a.ValueDim+at:][:n]}
}

// nextPage returns the first timestep of the page after that of timestep t.
func nextPage(t int) int { return t - t%PageSteps + PageSteps }

// Extend is causal [Attention.Forward] for the heads of one group, with the same bits. The first at.Past keys and values are in the
// cache. k, v and at.Mask hold only the others, which Extend appends to it. All operands begin with the group.
func (a Attention) Extend(s *Scratch, at Span, c Cache, q, k, v, o Steps, room []float32) {
	a.store(at, c, k, v)
	if at.Mask != nil {
		at.Mask = a.cachedMask(c, room[:at.Keys])
	}
	room = room[padded(at.Keys):]
	heads := a.Heads / a.Groups
	if at.Queries == 1 && heads <= a.rows() { // the heads become the rows of the products, which then read the cache once
		a.attendCached(s, at, c, a.tile(at, 0), heads, Steps{q.X, a.Dim}, Steps{o.X, a.ValueDim}, room)
		return
	}
	for h := range heads {
		for i := 0; i < at.Queries; i += a.tileRows(at) {
			a.attendCached(s, at, c, a.tile(at, i), 1, q.After(i).Right(h*a.Dim), o.After(i).Right(h*a.ValueDim), room)
		}
	}
}

// store writes the keys, the values and the mask of the new timesteps to the cache.
func (a Attention) store(at Span, c Cache, k, v Steps) {
	for j := at.Past; j < at.Keys; j = nextPage(j) {
		to, first := a.cached(c, j, at.Keys), j-at.Past
		transposeSteps(to.keys.x, k.from(first, 0), to.n, a.Dim, PageSteps, k.Stride)
		for t := range to.n {
			copy(to.values.from(t, 0)[:a.ValueDim], v.from(first+t, 0))
		}
		if at.Mask != nil {
			copy(to.mask, at.Mask[first:])
		}
	}
}

// cachedMask fills mask from the cache and returns it, or nil if it hides no key.
func (a Attention) cachedMask(c Cache, mask []float32) []float32 {
	for j := 0; j < len(mask); j += PageSteps {
		copy(mask[j:], a.cached(c, j, len(mask)).mask)
	}
	if !slices.Contains(mask, 0) {
		return nil
	}
	return mask
}

// attendCached computes the same tile of some heads, whose rows follow each other in q and o. The chain of an output continues from page
// to page.
func (a Attention) attendCached(s *Scratch, at Span, c Cache, t tile, heads int, q, o Steps, room []float32) {
	rows, end := heads*t.rows, t.first+t.keys
	p, stats := room[:rows*t.width], room[rows*t.width:]
	for j := t.first; j < end; j = nextPage(j) {
		page := a.cached(c, j, end)
		s.gemmAlone(rows, page.n, a.Dim, q.matrix(0), page.keys, p[j-t.first:], t.width, false, epilogue{})
	}
	for r := 0; r < rows; r += t.rows {
		a.adjust(at, t, p[r*t.width:], nil)
		a.softmax(t, p[r*t.width:], stats[r*AttentionStats:])
	}
	for j := t.first; j < end; j = nextPage(j) {
		page := a.cached(c, j, end)
		s.gemmAlone(rows, a.ValueDim, page.n, matrix{p[j-t.first:], t.width, 1}, page.values, o.X, o.Stride, j > t.first, epilogue{})
	}
	a.normalize(o, rows, stats)
}
