package step

import (
	"sort"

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

// virtualWorkers provides the methods that the schemes with virtual workers share.
type virtualWorkers struct{}

func (virtualWorkers) units(t *Task, step uint64) int {
	if t.isPooled() {
		return microbatchUnits{}.units(t, step)
	}
	return t.Job.Sync.VirtualWorkers
}

// share divides the microbatches evenly. In the last step of an epoch, some virtual workers may get none.
func (virtualWorkers) share(t *Task, step uint64, unit int) shard.Range {
	if t.isPooled() {
		return microbatchUnits{}.share(t, step, unit)
	}
	microbatches := t.Plan.Microbatches(step)
	n, all := int64(microbatches), int64(t.Job.Sync.VirtualWorkers)
	if t.Sharded() { // a virtual worker has the same shards in every step
		n = int64(t.Plan.MaxMicrobatches())
	}
	return clip(shard.Range{Lo: int(int64(unit) * n / all), Hi: int(int64(unit+1) * n / all)}, microbatches)
}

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
	if t.Job.Sync == nil {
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
	switch s, params := t.Job.Sync, t.GradientLen(); {
	case s == nil:
		return 0, 0, 0
	case s.LocalSteps <= 1:
		return params, 0, 0
	case t.isPooled(), t.Plan.MaxMicrobatches() == s.VirtualWorkers:
		return SumLen(t), 0, params
	default:
		return SumLen(t), params, params
	}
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
			w.injectFault(lo, g)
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

// contribute quantizes elements [lo, hi) of a virtual worker's result and adds them to the sum.
// If from is not nil, the elements are first copied from it.
func (w *worker) contribute(unit, lo, hi int, from []float32) {
	t, result := w.task, w.virtual.result
	w.timed(&w.roundTime, func() {
		const block = kernel.QuantizeBlock
		first, end := lo/block, (hi+block-1)/block
		q := quantizing{t, t.noise(w.attempt, unit), result, from, lo, hi}
		kernel.Share(&w.scratch, w.scratch.Dynamic(6*kernel.PassCost(hi-lo)), end-first, q, quantizing.blocks)
		if !w.checking {
			w.round(lo, result[lo:hi])
		}
	})
}

// quantizing holds the arguments of worker.contribute.
type quantizing struct {
	task         *Task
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
		q.task.quantize(q.result[lo:hi], lo, q.noise)
	})
}

// ofMean stands for the mean of all virtual workers, in Task.noise.
const ofMean = -1

// noise returns the random stream that quantizes a virtual worker's contribution to an update.
func (t *Task) noise(a *Attempt, unit int) rng.Stream {
	return rng.New(t.Job.Seed, rng.Quantize, t.updateKey(a), uint64(unit+1), 0)
}

// tableNoise is noise for one of the sparse tables.
func (t *Task) tableNoise(step uint64, unit, table int) rng.Stream {
	return rng.New(t.Job.Seed, rng.Quantize, t.stepKey(step), uint64(unit+1), uint64(table+1))
}

// quantize quantizes the elements of a summed vector that belong to weights. x holds the elements from lo on, and may split a block of
// kernel.Quantize only at the end of a tensor. Batch statistics and second moments are not quantized: they are few, and must not change
// sign.
func (t *Task) quantize(x []float32, lo int, noise rng.Stream) {
	windows, hi := len(t.isQuantized), lo+len(x)
	first := sort.Search(windows, func(i int) bool { return t.windows[i].Hi > lo })
	for i := first; i < windows && t.windows[i].Lo < hi; i++ {
		from, to := max(lo, t.windows[i].Lo), min(hi, t.windows[i].Hi)
		if t.isQuantized[i] {
			kernel.Quantize(x[from-lo:to-lo], from, t.Job.Sync.Precision(), noise)
		}
	}
}

// quantizedSteps is the scheme of local_steps: 1. It differs from exactSteps only in what is summed, so it suits any optimizer.
type quantizedSteps struct {
	virtualWorkers
	everyStep
}

func (q quantizedSteps) compute(w *worker, unit int, params []float32, then microbatch) error {
	step, result := w.attempt.Step, w.virtual.result
	share := q.share(w.task, step, unit)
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
