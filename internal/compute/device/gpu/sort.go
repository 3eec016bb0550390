package gpu

import (
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// sort returns the results of a Sort or TopK.
func (g *graph) sort(op *program.Op, args []view) (results []view) {
	dims, axis := withCopies(args[0].copies(), op.Results[0].Dims), op.Axis+1
	if op.Code == program.TopK {
		axis = len(dims) - 1
	}
	axes := append(program.OtherAxes(len(dims), []int{axis}), axis)
	var keys []view
	for _, key := range args[:max(op.Keys, 1)] {
		keys = append(keys, key.transposed(axes))
	}
	order := g.sortedOrder(keys, op.Descending, dims[axis])
	order = order.with(order.Broadcast(dims, axes))
	for _, x := range args {
		results = append(results, g.reordered(x, order, axis))
	}
	if op.Code == program.TopK {
		return append(results, order)
	}
	return results
}

// reordered returns the elements of x whose indices along an axis are in order.
func (g *graph) reordered(x, order view, axis int) view {
	t := &tensor{typ: x.of.typ, args: reading(moved, x, order), cost: 3}
	return g.array(t, order.Dims, func(e *emitter, at []ptx.Index) ptx.Value {
		return e.at(x, replaced(at, axis, ptx.Atom(e.at(order, at), x.Dims[axis])))
	})
}

// A sorter is a stable merge sort of the lines along the last axis of some keys. It has a launch for each pass, and a
// thread for each element.
//
// Each pass returns a view [lines..., runs, width] with the indices of the elements, sorted within each run. A run
// keeps only as many as are wanted in the end. The last run may be short, and what follows its end is undefined.
type sorter struct {
	*graph
	keys           []view
	isDescending   bool
	lines          []int // the other dimensions of the keys
	length, wanted int   // of a line, and of the result
}

// sortedOrder returns the indices of the elements that come first in each line of the keys.
func (g *graph) sortedOrder(keys []view, isDescending bool, wanted int) view {
	last := len(keys[0].Dims) - 1
	s := &sorter{g, keys, isDescending, keys[0].Dims[:last], keys[0].Dims[last], wanted}
	run := min(s.length, g.options.unlessSmall(64, 3))
	order := s.counted(run)
	for ; run < s.length; run *= 2 {
		order = s.merged(order, run)
	}
	return order.of.as(append(slices.Clip(s.lines), wanted)...)
}

// A ranker returns the index of the element that a thread moves, and the run and the rank to which it goes.
type ranker func(e *emitter, line []ptx.Index, run, i ptx.Index) (element, to ptx.Index, rank ptx.Value)

// pass makes runs of the length after from those of the length before, in which width elements have threads.
func (s *sorter) pass(before, width, after int, reads []view, f ranker) view {
	dimsOf := func(run, width int) []int { return append(slices.Clip(s.lines), ceilDiv(s.length, run), width) }
	threads, result := dimsOf(before, width), strided.RowMajor(dimsOf(after, min(after, s.wanted))...)
	t := &tensor{typ: program.Int32, len: result.Len(), kind: "sort"}
	t.args = reading(repeated, slices.Concat(s.keys, reads)...)
	t.task = &task{threads: product(threads), run: func(e *emitter, thread ptx.Index) {
		at := e.Digits(thread, threads)
		line, run, i := at[:len(s.lines)], at[len(s.lines)], at[len(s.lines)+1]
		e.under(e.Below(i.PlusTimes(run, before), s.length), func() {
			element, to, rank := f(e, line, run, i)
			place, isKept := clamped(rank, min(after, s.wanted)-1)
			e.under(isKept, func() { e.store(t, positionOf(result, extended(line, to, place)), e.Int(element)) })
		})
	}}
	return view{s.add(t), result}
}

// counted is the first pass. An element counts those of its run that precede it.
func (s *sorter) counted(length int) view {
	f := func(e *emitter, line []ptx.Index, run, i ptx.Index) (_, _ ptx.Index, _ ptx.Value) {
		own := i.PlusTimes(run, length)
		precedes := s.preceding(e, line, own)
		return own, run, e.chain([]int{length}, []ptx.Value{e.zero(program.Int32)}, func(term []ptx.Index) link {
			other := term[0].PlusTimes(run, length)
			return combining(program.Add, program.Int32, e.when(e.Below(other, s.length), e.zero(program.Int32),
				func() ptx.Value { return truth(precedes(other)).As(ptx.S32) }))
		})[0]
	}
	return s.pass(length, length, length, nil, f)
}

// merged merges pairs of runs. An element searches for its place in the other run.
func (s *sorter) merged(order view, length int) view {
	width := order.Dims[len(order.Dims)-1]
	f := func(e *emitter, line []ptx.Index, run, i ptx.Index) (_, _ ptx.Index, _ ptx.Value) {
		element := func(run, i ptx.Index) ptx.Index { return ptx.Atom(e.at(order, extended(line, run, i)), s.length) }
		pair, side := e.DivMod(run, 2)
		own, other := element(run, i), pair.Times(2).PlusTimes(side, -1).Next(1)
		precedes, count := s.preceding(e, line, own), e.Int(other.Times(-length).Next(s.length)).Min(width)
		before := e.countLeading(count, width, func(j ptx.Index) ptx.Value { return precedes(element(other, j)) })
		return own, pair, before.Add(e.Int(i))
	}
	return s.pass(length, width, 2*length, []view{order}, f)
}

// preceding returns the predicate of the elements of a line that come before own.
func (s *sorter) preceding(e *emitter, line []ptx.Index, own ptx.Index) func(other ptx.Index) ptx.Value {
	var ownKeys []ptx.Value
	for _, key := range s.keys {
		ownKeys = append(ownKeys, e.at(key, extended(line, own)))
	}
	return func(other ptx.Index) ptx.Value {
		precedes := e.Int(other).Less(e.Int(own))
		for i, key := range slices.Backward(s.keys) {
			early, late := e.at(key, extended(line, other)), ownKeys[i]
			if s.isDescending {
				early, late = late, early
			}
			precedes = beats(late, early, true).Or(beats(early, late, true).Not().And(precedes))
		}
		return precedes
	}
}

// countLeading returns for how many indices below n a predicate holds, by a binary search. They must be the first ones,
// and n must not exceed most.
func (e *emitter) countLeading(n ptx.Value, most int, holds func(i ptx.Index) ptx.Value) ptx.Value {
	count := e.zero(program.Int32)
	for step := 1 << bits.Len(uint(most)) / 2; step > 0; step /= 2 {
		last := count.Add(step - 1)
		exists := last.Less(n)
		e.under(exists, func() { count = exists.And(holds(ptx.Atom(last, most))).Select(last.Add(1), count) })
	}
	return count
}
