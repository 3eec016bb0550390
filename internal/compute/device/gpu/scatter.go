package gpu

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// A scatterer computes a Scatter. Each element of the result combines its terms in the order of their index vectors.
type scatterer struct {
	*graph
	*slicer
	how        program.Code
	x, updates view
	free       []int // the axes of the index vectors that are no batch axes
}

func (g *graph) scatter(op *program.Op, x, indices, updates view) view {
	if updates.Len() == 0 {
		return x
	}
	s := &scatterer{graph: g, slicer: newSlicer(op.Indexing, x, indices, updates.Dims), how: op.Combiner, x: x}
	s.updates = updates.transposed(slices.Concat(s.vectorAxes, s.windowAxes))
	s.free = program.OtherAxes(len(s.vectorAxes), s.indexBatch)
	if product(s.freeDims()) <= g.options.unlessSmall(4, 1) {
		return s.visitingAll()
	}
	return s.sorting()
}

func (s *scatterer) freeDims() []int { return strided.Pick(s.updates.Dims, s.free) }

// vector returns the indices of an index vector.
func (s *scatterer) vector(batch, free []ptx.Index) []ptx.Index {
	vector := make([]ptx.Index, len(s.vectorAxes))
	place(vector, s.indexBatch, batch)
	place(vector, s.free, free)
	return vector
}

// place sets the indices along some axes.
func place(at []ptx.Index, axes []int, indices []ptx.Index) {
	for i, axis := range axes {
		at[axis] = indices[i]
	}
}

// update returns the term of an index vector for a position within its slice, which has the axes of the operand.
func (s *scatterer) update(e *emitter, vector, within []ptx.Index) ptx.Value {
	return e.at(s.updates, slices.Concat(vector, strided.Pick(within, s.windowed)))
}

// combiningIf returns the link of a term that exists only where isHit is true.
func (s *scatterer) combiningIf(e *emitter, isHit ptx.Value, load func() ptx.Value) link {
	term := e.when(isHit, e.zero(s.x.of.typ), load)
	return func(total []ptx.Value) {
		total[0] = isHit.Select(combine(s.how, s.x.of.typ, total[0], term), total[0])
	}
}

// visitingAll is for a few index vectors in each batch. Each element of the result looks at all of them.
func (s *scatterer) visitingAll() view {
	t := &tensor{typ: s.x.of.typ, args: slices.Concat(reading(aligned, s.x), reading(repeated, s.indices, s.updates))}
	return s.array(t.chained(s.freeDims(), 6), s.x.Dims, func(e *emitter, at []ptx.Index) ptx.Value {
		return e.chain(s.freeDims(), []ptx.Value{e.at(s.x, at)}, func(free []ptx.Index) link {
			vector := s.vector(strided.Pick(at, s.operandBatch), free)
			within, isHit := s.start(e, vector)
			for axis, size := range s.sizes {
				within[axis] = at[axis].PlusTimes(within[axis], -1)
				isHit = isHit.And(e.Below(within[axis], size))
			}
			return s.combiningIf(e, isHit, func() ptx.Value { return s.update(e, vector, within) })
		})[0]
	})
}

// A grouping divides the slices of a Scatter into pieces that are equal or disjoint, and sorts these by their targets.
//
// A piece has the size 1 along the indexed axes. Its target numbers its indices along them, or is the number of all
// targets if its slice is out of range.
type grouping struct {
	*scatterer
	batches []int // dimensions
	pieces  []int // the dimensions of those of a batch: the free ones, and the sizes of a slice along the indexed axes
	targets []int // the operand's dimensions along the indexed axes
	inner   []int // the axes of the operand within a piece

	order, sorted view // [batches..., pieces]: the number and the target of each piece
}

// sorting is for any number of index vectors. Its result is a formula, so a large and sparse one is written only once.
func (s *scatterer) sorting() view {
	g := &grouping{
		scatterer: s, batches: strided.Pick(s.x.Dims, s.operandBatch), targets: strided.Pick(s.x.Dims, s.indexed),
		pieces: slices.Concat(s.freeDims(), strided.Pick(s.sizes, s.indexed)),
		inner:  program.OtherAxes(len(s.sizes), s.operandBatch, s.indexed),
	}
	targets := g.targetsOfPieces()
	g.order = s.sortedOrder([]view{targets}, false, product(g.pieces))
	g.sorted = s.reordered(targets, g.order, len(g.batches))
	firsts, totals := g.firsts(), g.totals()

	t := &tensor{typ: s.x.of.typ, cost: 3, kind: "scatter"}
	t.args = slices.Concat(reading(aligned, s.x), reading(repeated, firsts, totals))
	return s.array(t, s.x.Dims, func(e *emitter, at []ptx.Index) ptx.Value {
		batch := strided.Pick(at, s.operandBatch)
		first := e.at(firsts, slices.Concat(batch, strided.Pick(at, s.indexed)))
		isHit := first.AtLeast(0)
		for _, axis := range g.inner {
			isHit = isHit.And(e.Below(at[axis], s.sizes[axis]))
		}
		own := slices.Concat(extended(batch, ptx.Atom(first, product(g.pieces))), strided.Pick(at, g.inner))
		return e.when(isHit, e.at(s.x, at), func() ptx.Value { return e.at(totals, own) })
	})
}

// piece returns the index vector of a piece, and its position in the slice along each of the indexed axes.
func (g *grouping) piece(e *emitter, batch []ptx.Index, number ptx.Index) (vector, offsets []ptx.Index) {
	digits := e.Digits(number, g.pieces)
	return g.vector(batch, digits[:len(g.free)]), digits[len(g.free):]
}

func (g *grouping) targetsOfPieces() view {
	t, last := &tensor{typ: program.Int32, args: reading(repeated, g.indices), cost: 20}, len(g.batches)
	return g.array(t, append(slices.Clip(g.batches), product(g.pieces)), func(e *emitter, at []ptx.Index) ptx.Value {
		vector, offsets := g.piece(e, at[:last], at[last])
		start, wasInRange := g.start(e, vector)
		numbering := strided.RowMajor(g.targets...)
		target := positionOf(numbering, strided.Pick(start, g.indexed)).Plus(positionOf(numbering, offsets))
		return wasInRange.Select(e.Int(target), numbering.Len())
	})
}

// targetAt returns the target of a piece in the sorted order, and -1 beyond both ends.
func (g *grouping) targetAt(e *emitter, batch []ptx.Index, i ptx.Index) ptx.Value {
	load := func() ptx.Value { return e.at(g.sorted, extended(batch, i)) }
	return e.when(e.Below(i, product(g.pieces)), e.Const(ptx.S32, -1), load)
}

// firsts returns [batches..., targets...]: where the pieces of each target begin in the sorted order, or -1.
func (g *grouping) firsts() view {
	t, n := &tensor{typ: program.Int32, args: reading(repeated, g.sorted), cost: 60, kind: "scatter"}, product(g.pieces)
	return g.array(t, slices.Concat(g.batches, g.targets), func(e *emitter, at []ptx.Index) ptx.Value {
		batch, target := at[:len(g.batches)], e.Int(positionOf(strided.RowMajor(g.targets...), at[len(g.batches):]))
		isLess := func(i ptx.Index) ptx.Value { return e.at(g.sorted, extended(batch, i)).Less(target) }
		first := e.countLeading(e.Const(ptx.S32, n), n, isLess)
		return g.targetAt(e, batch, ptx.Atom(first, n+1)).Equal(target).Select(first, -1)
	})
}

// totals returns [batches..., pieces, inner...] in the sorted order. The first piece of each target has the result for
// it. Its threads load many terms at a time, since padding may give most pieces one target.
func (g *grouping) totals() view {
	n, last, count := product(g.pieces), len(g.batches), g.options.unlessSmall(16, 2)
	t := &tensor{typ: g.x.of.typ, cost: 8 * count, isSerial: true, kind: "scatter"}
	t.args = slices.Concat(reading(moved, g.x, g.updates), reading(repeated, g.order, g.sorted))
	dims := slices.Concat(g.batches, []int{n}, strided.Pick(g.sizes, g.inner))
	return g.array(t, dims, func(e *emitter, own []ptx.Index) ptx.Value {
		batch, first := own[:last], own[last]
		target := g.targetAt(e, batch, first)
		isFirst := target.NotEqual(g.targetAt(e, batch, first.Next(-1))).And(target.Less(product(g.targets)))
		at := make([]ptx.Index, len(g.sizes))
		place(at, g.operandBatch, batch)
		place(at, g.indexed, e.Digits(ptx.Atom(target, product(g.targets)), g.targets))
		place(at, g.inner, own[last+1:])

		total := e.Variable(e.when(isFirst, e.zero(t.typ), func() ptx.Value { return e.at(g.x, at) }))
		next, belongs := e.Variable(e.Int(first)), func(i ptx.Index) ptx.Value {
			return g.targetAt(e, batch, i).Equal(target).And(isFirst).And(e.guard)
		}
		e.Repeat(func() ptx.Value {
			from := ptx.Atom(next.Get(), n)
			sum := e.chain([]int{count}, []ptx.Value{total.Get()}, func(term []ptx.Index) link {
				i := from.Plus(term[0])
				return g.combiningIf(e, belongs(i), func() ptx.Value {
					vector, offsets := g.piece(e, batch, ptx.Atom(e.at(g.order, extended(batch, i)), n))
					within := slices.Clone(at)
					place(within, g.indexed, offsets)
					return g.update(e, vector, within)
				})
			})
			total.Set(sum[0])
			next.Set(e.Int(from.Next(count)))
			return belongs(from.Next(count))
		})
		return total.Get()
	})
}
