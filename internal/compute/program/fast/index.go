package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// A locator finds the slices of a Gather or Scatter. They are numbered like their index vectors, in row-major order.
type locator struct {
	vectors  view   // the first index of each vector
	step     int    // from an index to the next one of its vector
	limits   []int  // the greatest start, for each index of a vector
	strides  []int  // of the operand, for each index of a vector
	batch    layout // the position in the operand that the batch axes give each slice
	inSlices layout // the position of each slice in the result or the updates

	// The layouts of one slice, without an offset.
	operandWindow, slicesWindow layout
}

func newLocator(ix *program.Indexing, operand layout, indices view, all layout) locator {
	last := len(indices.Dims) - 1
	l := locator{vectors: indices.transposed(firstAxes(last)), step: indices.Strides[last]}
	l.inSlices = all.Permuted(program.OtherAxes(len(all.Dims), ix.WindowAxes))
	l.batch = operand.Permuted(ix.OperandBatch).Broadcast(l.vectors.Dims, ix.IndexBatch)

	windowAxes := program.OtherAxes(len(operand.Dims), ix.Collapsed, ix.OperandBatch)
	l.slicesWindow = all.Permuted(ix.WindowAxes)
	l.slicesWindow.Offset = 0
	l.operandWindow = layout{Dims: l.slicesWindow.Dims, Strides: strided.Pick(operand.Strides, windowAxes)}
	for _, axis := range ix.Indexed {
		size := 1
		if i := slices.Index(windowAxes, axis); i >= 0 {
			size = l.slicesWindow.Dims[i]
		}
		l.limits, l.strides = append(l.limits, operand.Dims[axis]-size), append(l.strides, operand.Strides[axis])
	}
	l.vectors.layout, l.batch, l.inSlices = l.vectors.Merged(), l.batch.Merged(), l.inSlices.Merged()
	return l
}

// find returns the position of a slice in the operand after clamping, and whether the slice lies there without it.
func (l *locator) find(w *Workspace, slice int) (at int, isWithin bool) {
	at, isWithin = l.batch.Position(slice), true
	vector := l.vectors.Position(slice)
	for i, limit := range l.limits {
		start := w.index(l.vectors.of, vector+i*l.step)
		isWithin = isWithin && 0 <= start && start <= limit
		at += min(max(start, 0), limit) * l.strides[i]
	}
	return at, isWithin
}

// sliceCost returns the cost of finding and moving one slice.
func (l *locator) sliceCost() kernel.Cost { return kernel.PassCost(64 + l.slicesWindow.Len()) }

type gather struct {
	locator
	result, operand *tensor
	mover           *mover
}

func (g *graph) gather(op *program.Op, x, indices view) (_ view, ok bool) {
	results, _ := g.newResults(op.Results)
	result := results[0]
	l := newLocator(op.Indexing, x.layout, indices, result.layout)
	if x.isNarrow() && l.slicesWindow.IsContiguous() && l.operandWindow.IsContiguous() {
		g.addTask(&narrowGather{l, result.of, x.of}, result.of, x, indices)
		return result, l.sliceCost() <= maxItemCost
	}
	x = g.widened(x)
	g.addTask(&gather{l, result.of, x.of, newMover(x.of.typ, l.slicesWindow, l.operandWindow)}, result.of, x, indices)
	return result, l.sliceCost() <= maxItemCost
}

func (g *gather) run(w *Workspace) error {
	w.share(g, g.vectors.Len(), g.sliceCost())
	return nil
}

func (g *gather) compute(w *Workspace, _ *kernel.Scratch, lo, hi int) {
	result, operand, n := w.bytes(g.result), w.bytes(g.operand), g.slicesWindow.Len()
	for slice := lo; slice < hi; slice++ {
		at, _ := g.find(w, slice)
		g.mover.move(result, g.inSlices.Position(slice), operand, at, 0, n)
	}
}

// A scatter replaces slices, or adds float32 to them. It runs on one thread, since slices may overlap.
type scatter struct {
	locator
	all     *transfer
	updates *tensor
	mover   *mover
}

func (g *graph) scatter(op *program.Op, x, indices, updates view) (_ view, ok bool) {
	adds := op.Combiner == program.Add && x.of.typ == program.Float32
	if !adds && op.Combiner != program.Replace {
		return view{}, false
	}
	result := g.newTensor(x.of.typ, x.Len()).as(x.Dims...)
	l := newLocator(op.Indexing, result.layout, indices, updates.layout)
	task := &scatter{l, newTransfer(result, x), updates.of, newMover(x.of.typ, l.operandWindow, l.slicesWindow)}
	task.mover.adds = adds
	g.addTask(task, result.of, x, indices, updates).mayOverwrite(result.of, x)
	return result, l.sliceCost() <= maxItemCost
}

func (s *scatter) run(w *Workspace) error {
	s.all.runUnlessInPlace(w)
	result, updates, n := w.bytes(s.all.to), w.bytes(s.updates), s.slicesWindow.Len()
	perCheck := int(max(checkCost/s.sliceCost(), 1))
	for slice := range s.vectors.Len() {
		if slice%perCheck == 0 && w.stopped() {
			break
		}
		if at, isWithin := s.find(w, slice); isWithin {
			s.mover.move(result, at, updates, s.inSlices.Position(slice), 0, n)
		}
	}
	return nil
}
