package step

import (
	"github.com/dlnode/dlnode/allreduce/exact"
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
	e, last := w.engine, len(t.rows)-1
	w.sparse = append(w.sparse, t)
	for w.unsummed > 0 && e.grad.Block(w.unsummed-1).Lo >= t.Off {
		w.unsummed--
		block := e.grad.Block(w.unsummed)
		for last >= 0 && t.row(last).Lo >= block.Hi {
			last--
		}
		w.windows = w.windows[:0]
		for i := last; i >= 0 && t.row(i).Hi > block.Lo; i-- {
			w.windows = append(w.windows, exact.Window{Lo: max(t.row(i).Lo, block.Lo), Hi: min(t.row(i).Hi, block.Hi)})
		}
		e.locks[w.unsummed].Lock()
		added, excess := e.grad.AddSparse(w.unsummed, w.grads, w.windows)
		e.locks[w.unsummed].Unlock()
		e.added(w.unsummed, added)
		w.excess = max(w.excess, excess)
	}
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
