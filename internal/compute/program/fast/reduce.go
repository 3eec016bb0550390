package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// A fold is the part of a reduction that runs in a loop. It reduces [outer, terms, width] to [outer, blocks, width].
type fold struct {
	terms, width int
	block        int
	isMax        bool // otherwise it is a sum
}

func (f *fold) isOfRows() bool { return f.width == 1 }

func (f *fold) blocks() int { return ceilDiv(f.terms, f.block) }

// tilesLike reports whether two folds of one kind need the same tiles. The other one may be nil.
func (f *fold) tilesLike(other *fold) bool {
	return other == nil || f.terms == other.terms && f.width == other.width
}

// tilesWithin reports whether a fold of rows can share a loop with one of columns. Either may be nil.
func (f *fold) tilesWithin(columns *fold) bool {
	return f == nil || columns == nil || f.terms <= f.block && columns.width%f.terms == 0
}

// add folds the tile x, which begins at element lo.
func (f *fold) add(partial, x []float32, lo int) {
	switch {
	case !f.isOfRows():
		f.addColumns(partial, x, lo)
	case f.terms <= f.block:
		f.eachRow(partial[lo/f.terms:][:len(x)/f.terms], x)
	default:
		partial = partial[lo/f.terms*f.blocks()+lo%f.terms/f.block:]
		whole := len(x) / f.block
		if whole > 0 {
			f.eachRow(partial[:whole], x[:whole*f.block])
		}
		if rest := x[whole*f.block:]; len(rest) > 0 {
			f.eachRow(partial[whole:][:1], rest)
		}
	}
}

func (f *fold) eachRow(dst, x []float32) {
	if f.isMax {
		kernel.MaxEachRow(dst, x)
	} else {
		kernel.SumEachRow(dst, x)
	}
}

// addColumns takes whole rows of one block at a time, or a part of one row.
func (f *fold) addColumns(partial, x []float32, lo int) {
	for len(x) > 0 {
		row, col := lo/f.width, lo%f.width
		outer, term := row/f.terms, row%f.terms
		rows, cols := 1, min(f.width-col, len(x))
		if cols == f.width {
			rows = min(len(x)/cols, f.block-term%f.block, f.terms-term)
		}
		dst := partial[(outer*f.blocks()+term/f.block)*f.width+col:][:cols]
		f.accumulate(dst, x[:rows*cols], term%f.block == 0)
		x, lo = x[rows*cols:], lo+rows*cols
	}
}

func (f *fold) accumulate(dst, rows []float32, isFirst bool) {
	if !f.isMax {
		kernel.SumRows(dst, rows, !isFirst)
		return
	}
	if isFirst {
		copy(dst, rows)
	}
	for ; len(rows) > 0; rows = rows[len(dst):] {
		kernel.Greatest(dst, dst, rows[:len(dst)])
	}
}

// reduce returns the sum, the maximum or the minimum of float32 along ascending axes.
func (g *graph) reduce(combiner program.Code, x view, axes []int) view {
	if combiner == program.Minimum {
		negated := g.elementwise(program.Negate, program.Float32, x)
		return g.elementwise(program.Negate, program.Float32, g.reduce(program.Maximum, negated, axes))
	}
	kept := program.OtherAxes(len(x.Dims), axes)
	isTrivial := func(axis int) bool { return x.Dims[axis] == 1 }
	reduced := slices.DeleteFunc(slices.Clone(axes), isTrivial)
	if len(reduced) == 0 {
		return g.combineWithIdentity(combiner, x.transposed(kept))
	}
	outer, inner := splitKeptAxes(x.layout, slices.DeleteFunc(slices.Clone(kept), isTrivial), reduced)
	f := &fold{terms: x.Permuted(reduced).Len(), width: x.Permuted(inner).Len(), block: plain.ColumnBlock}
	f.isMax = combiner == program.Maximum
	if f.isOfRows() {
		f.block = plain.RowBlock
	}
	result := g.foldAll(f, x.transposed(slices.Concat(outer, reduced, inner)))
	return view{result, strided.StoredAs(x.Dims, slices.Concat(outer, inner)).Permuted(kept)}
}

// combineWithIdentity returns a sum or maximum of one term. It differs from that term only for a sum of -0.
func (g *graph) combineWithIdentity(combiner program.Code, x view) view {
	if combiner != program.Add {
		return x
	}
	return g.elementwise(program.Add, x.of.typ, x, g.zero(x.of.typ).repeated(x.Dims))
}

// splitKeptAxes returns the kept axes that a fold visits outside and inside the reduced ones. Whether there are inner
// axes decides the order of a sum. Within that rule, the axes follow the memory.
func splitKeptAxes(x layout, kept, reduced []int) (outer, inner []int) {
	order := x.InMemoryOrder(kept)
	if len(kept) == 0 || kept[len(kept)-1] < reduced[len(reduced)-1] {
		return order, nil
	}
	split := 0
	for split < len(order)-1 && x.Strides[order[split]] > x.Strides[reduced[0]] {
		split++
	}
	return order[:split], order[split:]
}

// foldAll returns the whole reduction of x, whose elements are in the order of the fold.
func (g *graph) foldAll(f *fold, x view) *tensor {
	outer := x.Len() / (f.terms * f.width)
	partial := g.newTensor(program.Float32, outer*f.blocks()*f.width)
	g.add(&node{fold: f, args: []view{x.with(x.Merged())}, results: []*tensor{partial}})
	if f.blocks() == 1 {
		return partial
	}
	if f.isMax {
		return g.foldAll(&fold{f.blocks(), f.width, f.block, true}, partial.as(partial.len))
	}
	result := g.newTensor(program.Float32, outer*f.width)
	g.addTask(&blockSum{result, partial, f.blocks(), f.width}, result, partial.as(partial.len))
	return result
}

// A blockSum adds the sums of blocks in float64: [outer, blocks, width] to [outer, width].
type blockSum struct {
	result, partial *tensor
	blocks, width   int
}

// sumStrip is the number of columns in an item of a blockSum.
const sumStrip = 512

func (b *blockSum) run(w *Workspace) error {
	items := b.result.len / b.width * ceilDiv(b.width, sumStrip)
	w.share(b, items, kernel.PassCost(b.partial.len/items))
	return nil
}

func (b *blockSum) compute(w *Workspace, s *kernel.Scratch, lo, hi int) {
	const vector = 32 // columns from which a kernel is faster
	result, partial, strips := w.floats(b.result), w.floats(b.partial), ceilDiv(b.width, sumStrip)
	for item := lo; item < hi; item++ {
		outer, col := item/strips, item%strips*sumStrip
		sums := s.WideRoom(sumStrip)[:min(sumStrip, b.width-col)]
		clear(sums)
		for block := range b.blocks {
			terms := partial[(outer*b.blocks+block)*b.width+col:][:len(sums)]
			if len(terms) >= vector {
				kernel.SumShort(sums, sums, terms)
				continue
			}
			for i, term := range terms {
				sums[i] += float64(term)
			}
		}
		for i, sum := range sums {
			result[outer*b.width+col+i] = float32(sum)
		}
	}
}
