package step

import (
	"sort"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/nn"
)

// A microbatch uses few rows of a large embedding table. If a node sums several microbatches, it adds only those rows of each, so that
// the whole table costs one pass per step, as in the optimizer. The sums are the same either way.

// sparseTable is the gradient of an embedding table of which only some rows were written.
type sparseTable struct {
	nn.Tensor
	rows []int // ascending
}

// row returns the elements of row i of those that were written.
func (t sparseTable) row(i int) exact.Window {
	lo := t.Off + t.rows[i]*t.Shape[1]
	return exact.Window{Lo: lo, Hi: lo + t.Shape[1]}
}

// acceptsSparse reports whether the engine's sum can take sparse gradients in the current attempt. Injected faults may hit any element.
func (e *Engine) acceptsSparse() bool { return !e.grad.Direct() && !e.grad.Short() && e.fault == nil }

// roundSparse is worker.round for a sparse table.
func (w *worker) roundSparse(t sparseTable) {
	first, end := w.engine.blockAt(t.Off), w.engine.blockAt(t.Off+t.Len)
	w.sparse = append(w.sparse, t)
	r := sparseRounding{w, first, t}
	// The first microbatch of a step clears the sum of the whole table.
	kernel.Share(&w.scratch, w.scratch.Dynamic(kernel.PassCost(t.Len)), end-first, r, sparseRounding.blocks)
}

// sparseRounding holds the arguments of worker.roundSparse.
type sparseRounding struct {
	*worker
	firstBlock int
	table      sparseTable
}

// blocks rounds blocks [first, end), relative to firstBlock.
func (r sparseRounding) blocks(s *kernel.Scratch, first, end int) {
	e, t, most := r.engine, r.table, 0
	var windows []exact.Window
	if s == &r.scratch {
		windows = r.windows
		defer func() { r.windows = windows }()
	}
	for b := r.firstBlock + end - 1; b >= r.firstBlock+first; b-- {
		block := e.grad.Block(b)
		windows = windows[:0]
		for i := sort.Search(len(t.rows), func(i int) bool { return t.row(i).Hi > block.Lo }); i < len(t.rows) && t.row(i).Lo < block.Hi; i++ {
			windows = append(windows, exact.Window{Lo: max(t.row(i).Lo, block.Lo), Hi: min(t.row(i).Hi, block.Hi)})
		}
		e.locks[b].Lock()
		added, excess := e.grad.AddSparse(b, r.grads, windows)
		e.locks[b].Unlock()
		e.added(b, added)
		most = max(most, excess)
	}
	r.noteExcess(most)
}

// fillSparse writes the zeros that sparse tables have left out of worker.grads.
func (w *worker) fillSparse() {
	for _, t := range w.sparse {
		lo := t.Off
		for i := range t.rows {
			clear(w.grads[lo:t.row(i).Lo])
			lo = t.row(i).Hi
		}
		clear(w.grads[lo : t.Off+t.Len])
	}
}
