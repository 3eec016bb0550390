package nn

import (
	"iter"
	"slices"
)

// A batch may consist of several microbatches, which are then fused into one pass. Products with frozen weights take
// the rows of all microbatches at once, so they read the weights once. The gradient of a trained tensor is a sum over
// rows, and is computed for each microbatch:
//
//	rows             │ microbatch 0 │ microbatch 1 │ microbatch 2 │
//	x·W, dy·Wᵀ       │◄────────────── one product ───────────────►│
//	dA, dB           │ gradient 0   │ gradient 1   │ gradient 2   │
//
// Rows are independent, and what looks across samples stays within a microbatch (prefix.go, unread.go). So each microbatch has the bits
// that it has in a pass of its own.

// Fuses reports whether a batch in training may have several microbatches: see [Batch.Microbatch]. That requires a model with LoRA
// adapters that trains nothing else but dense layers. If all weights are trained, their gradients take as long as fusing saves.
func (m *Model) Fuses() bool { return m.fuses }

// separates records that the gradients of these tensors are computed separately for each microbatch.
func (b *builder) separates(tensors ...Tensor) {
	for _, t := range tensors {
		if t.Use == Weight && b.reused == nil {
			b.separated += t.Len
		}
	}
}

// canFuse reports whether the finished model can train on several microbatches in one pass.
func (b *builder) canFuse() bool {
	m := b.m
	return m.HasAdapters() && !m.siamese && len(m.shared) == 0 && b.separated == m.params-m.frozen
}

// BackwardFused is [Workspace.Backward] for a batch of several microbatches. It overwrites one vector of grads for each
// microbatch. A range that it passes to ready is final in all these vectors.
func (w *Workspace) BackwardFused(params []float32, grads [][]float32, ready func(lo, hi int)) {
	w.backward(params, grads, gradSink{window: ready})
}

// Select limits [Workspace.Losses], [Workspace.MetricValues] and [Workspace.Marks] to some samples, until the next Forward.
func (w *Workspace) Select(lo, hi int) { w.selected = interval{lo, hi} }

// microbatchOf returns the samples of the microbatch that sample i belongs to.
func (w *Workspace) microbatchOf(i int) interval {
	first := i - i%w.micro
	return interval{first, min(first+w.micro, w.n)}
}

// rowsOf returns the rows of some samples in a value that has the given mask and number of rows.
func (w *Workspace) rowsOf(samples interval, mask, rows int) interval {
	switch {
	case samples.len() == w.n:
		return interval{0, rows}
	case mask < 0:
		return interval{samples.lo * (rows / w.n), samples.hi * (rows / w.n)}
	}
	start := w.masks[mask].start
	each := rows / start[w.n]
	return interval{start[samples.lo] * each, start[samples.hi] * each}
}

// microbatches yields the rows of each microbatch in a value that has the given mask and number of rows. During each
// yield, w.grads is the gradient of that microbatch.
func (w *Workspace) microbatches(mask, rows int) iter.Seq[interval] {
	return func(yield func(interval) bool) {
		for k, grads := range w.gradients {
			w.grads = grads
			if !yield(w.rowsOf(w.microbatchOf(k*w.micro), mask, rows)) {
				break
			}
		}
	}
}

// checkGradients panics unless there is a gradient vector for each microbatch.
func (w *Workspace) checkGradients(grads [][]float32) {
	wrongLength := func(g []float32) bool { return len(g) != w.m.NumDenseParams() }
	if len(grads) != (w.n+w.micro-1)/w.micro || slices.ContainsFunc(grads, wrongLength) {
		panic("nn: Backward needs one gradient for each microbatch, with NumDenseParams elements")
	}
}
