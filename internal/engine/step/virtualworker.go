package step

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/compute/rowset"
	"github.com/dlnode/dlnode/shard"
)

// A job with sync divides each step among a fixed number of virtual workers. A single worker computes a whole virtual worker, so it can
// accumulate the gradients of its microbatches in float32, in order. Each virtual worker's contribution is quantized, and so is the mean:
//
//	virtual worker 0 ──► quantize ──┐
//	virtual worker 1 ──► quantize ──┼─► exact sum ──► mean ──► quantize ──► all nodes
//	virtual worker 2 ──► quantize ──┘
//
// Partial sums are never quantized: they depend on which node had which virtual workers. Package packing encodes an
// element of 4 bits in five, and one of 8 bits in ten.

// virtualMemory holds a worker's buffers for computing virtual workers.
type virtualMemory struct {
	result   []float32 // the contribution; during a round, the virtual worker's parameters
	gradient []float32 // of a local step with several microbatches
	second   []float32 // Adam's second moment during a round
	hash     sampleHash

	rows []rowset.Set[float32] // the contribution to each sparse table
}

// newVirtualMemory returns nil for a job without sync.
func newVirtualMemory(t *Task) *virtualMemory {
	if t.scheme.quantization == nil {
		return nil
	}
	result, gradient, second := t.virtualLengths()
	m := &virtualMemory{result: pages.Float32s(result), gradient: pages.Float32s(gradient), second: pages.Float32s(second)}
	for _, table := range t.tables() {
		m.rows = append(m.rows, rowset.Set[float32]{Width: table.Shape[1]})
	}
	return m
}

// virtualLengths returns the lengths of the vectors of a virtualMemory.
func (t *Task) virtualLengths() (result, gradient, second int) {
	if t.scheme.quantization == nil {
		return 0, 0, 0
	}
	return t.scheme.vectorLengths(t)
}

// virtualRowBytes returns an upper bound of the memory for the rows of a virtual worker.
func (t *Task) virtualRowBytes() (n int64) {
	if t.scheme.quantization == nil {
		return 0
	}
	for _, table := range t.tables() {
		samples := t.Plan.Global/t.Job.Sync.VirtualWorkers + t.Plan.Micro
		n += rowset.Bytes(maxRows(table, samples), 4*table.Shape[1])
	}
	return n
}

// repeatContribution prepares unitDigest for a unit that a device has added to the sum. Its gradient is in w.grads.
func (w *worker) repeatContribution(unit int) {
	t, v := w.task, w.virtual
	if !t.scheme.hasVirtualWorkers(w.attempt) {
		return
	}
	v.hash = sampleHash{}
	w.engine.passes.hashResults(w, &v.hash)
	copy(v.result, w.grads)
	t.scheme.quantization.apply(v.result, 0, t.noise(w.attempt, unit))
}

// unitDigest returns the digest of the unit just computed.
func (w *worker) unitDigest() uint64 {
	if w.task.scheme.hasVirtualWorkers(w.attempt) {
		hash := w.virtual.hash
		for i := range w.virtual.rows {
			hash.addRows(w.virtual.rows[i].Rows)
		}
		return hash.with(w.virtual.result)
	}
	return w.digest()
}

// shareGradient sets sum to the gradient of the microbatches in share, and returns their number of samples. For a single microbatch, sum
// may be w.grads. If complete is not nil, it is called with each range of sum that is final: whole tensors, from the last to the first.
func (w *worker) shareGradient(step uint64, share shard.Range, then microbatch, params, sum []float32, complete func(lo, hi int)) (samples int, err error) {
	for mb := share.Lo; mb < share.Hi; mb++ {
		next, last := microbatch{kind: Update, step: step, index: mb + 1}, mb+1 == share.Hi
		if last {
			next = then
		}
		this := microbatch{kind: Update, step: step, index: mb, fed: w.attempt.fedBatchOf(mb)}
		err := w.pass(this, next, params, false, func(lo int, g []float32) {
			w.receive(lo, g)
			if part := sum[lo : lo+len(g)]; len(g) > 0 && &part[0] != &g[0] {
				accumulate(w.parallel, part, g, mb == share.Lo)
			}
			if last && complete != nil {
				complete(lo, lo+len(g))
			}
		})
		if err != nil {
			return 0, err
		}
		w.accumulateRows()
		w.engine.passes.hashResults(w, &w.virtual.hash)
		samples += w.current.batch.N
	}
	return samples, nil
}

// accumulate adds g to sum, or copies it there if it is the first term.
func accumulate(parallel ParallelFor, sum, g []float32, first bool) {
	inPieces(parallel, 0, len(g), func(lo, hi int) {
		if first {
			copy(sum[lo:hi], g[lo:hi])
		} else {
			kernel.Blend(sum[lo:hi], sum[lo:hi], g[lo:hi], 1, 1)
		}
	})
}

// contributeGradient adds elements [lo, hi) of the gradient of the worker's last pass to the sum, as those of a unit
// that has no other microbatch.
func (w *worker) contributeGradient(unit, lo, hi int) {
	if w.task.scheme.quantization == nil {
		w.gradReady(lo, w.grads[lo:hi])
		return
	}
	w.receive(lo, w.grads[lo:hi])
	w.contribute(unit, lo, hi, w.grads)
}

// contribute quantizes elements [lo, hi) of a virtual worker's result and adds them to the sum.
// If from is not nil, the elements are first copied from it.
func (w *worker) contribute(unit, lo, hi int, from []float32) {
	t, result := w.task, w.virtual.result
	w.timed(&w.roundTime, func() {
		const block = kernel.QuantizeBlock
		first, end := lo/block, (hi+block-1)/block
		q := quantizing{t.scheme.quantization, t.noise(w.attempt, unit), result, from, lo, hi}
		kernel.Share(&w.scratch, w.scratch.Dynamic(6*kernel.PassCost(hi-lo)), end-first, q, quantizing.blocks)
		if !w.checking {
			w.round(lo, result[lo:hi])
		}
	})
}

// quantizing holds the arguments of worker.contribute.
type quantizing struct {
	quantization *quantization
	noise        rng.Stream
	result, from []float32
	lo, hi       int
}

// blocks quantizes some blocks of kernel.Quantize, counted from the block of element lo.
func (q quantizing) blocks(_ *kernel.Scratch, first, end int) {
	const block = kernel.QuantizeBlock
	at := q.lo - q.lo%block
	inPieces(Sequential, max(q.lo, at+first*block), min(q.hi, at+end*block), func(lo, hi int) {
		if q.from != nil {
			copy(q.result[lo:hi], q.from[lo:hi])
		}
		q.quantization.apply(q.result[lo:hi], lo, q.noise)
	})
}

// contributeShare adds the gradient of a virtual worker's share of a step to the sum.
func (w *worker) contributeShare(unit int, params []float32, then microbatch) error {
	step, result := w.attempt.Step, w.virtual.result
	share := w.task.scheme.share(w.task, step, unit)
	for i := range w.virtual.rows {
		w.virtual.rows[i].Reset()
	}
	if share.Len() == 0 {
		clear(result)
		w.contribute(unit, 0, len(result), nil)
		return nil
	}
	_, err := w.shareGradient(step, share, then, params, result, func(lo, hi int) { w.contribute(unit, lo, hi, nil) })
	if err == nil {
		w.contributeRows(unit)
	}
	return err
}
