package nn

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/compute/rowset"
)

// Batch is the input of one Forward. X and IDs must stay unchanged until the following Backward has returned.
type Batch struct {
	N   int
	X   []float32 // [N, InputLen]
	Y   []float32 // [N, Target.Len], labels, with class indices as integers; nil for inference
	W   []float32 // [N], sample weights; nil means 1 each
	IDs []uint64  // [N], sample IDs; required only in training

	// MeanSteps, [N, WeighedOutputs], has for each sample the mean number of unmasked timesteps in the batch of Keras
	// that it belongs to: see [Model.AddUnmaskedSteps]. If it is nil, each sample counts as a batch of its own.
	MeanSteps []float64

	// Microbatch, if not 0, divides the batch into microbatches of this many samples; the last microbatch may be short.
	// Each microbatch has the same results as in a pass of its own. In training, that requires [Model.Fuses] and
	// [Workspace.BackwardFused].
	Microbatch int
}

// Key selects the random numbers of a forward pass in training.
type Key struct {
	Seed uint64
	Step uint64
}

// Workspace holds the buffers for one batch at a time. It is not safe for concurrent use. The slices that its methods return are
// valid until the next Forward.
type Workspace struct {
	// Cancelled, if set, is called before every operation. Once it returns true, Forward and
	// Backward return at once, and Aborted returns true.
	Cancelled func() bool
	// Sparse, if set, may receive the gradient of an embedding table in place of the ready function of Backward. Only the listed rows, which
	// ascend, are written to grads. The gradient of all other rows is zero.
	Sparse func(table Tensor, rows []int)
	// Quantized, if set, saves the time of quantizing frozen weights in each pass: see [Model.Quantize]. It does not affect results.
	Quantized QuantizedWeights
	// Exchange, if set, is called in training at each of [Model.Exchanges]. It must replace part by the sum of the
	// parts of all microbatches of the step. If it is nil, the batch of Forward is the whole batch.
	Exchange func(part []float64)

	m        *Model
	maxBatch int      // like n, it counts each text of a siamese model as a sample
	siamese  *siamese // nil for other models
	stages   []*stageOp
	heads    []*headOp
	blocked  *blockedLoss // replaces the last operations and the head; nil if there is none
	joined   []float32    // the outputs of several heads
	counted  []float32    // labels without those of padding; nil if no head has a mask
	others   []float32    // gradients of operations with shared weights
	reusing  bool         // such an operation is running
	tallies  []*tally     // of the count-based metrics; nil for means
	grad     []float32    // two gradients at a time, one at each end: see otherGrad
	upper    bool         // whether the last one is at the upper end
	last     int          // its length
	losses   []float64    // [maxBatch]
	values   []float64    // [metrics, maxBatch], of means
	scratch  kernel.Scratch
	work     []float32 // scratch memory of an op during a call
	band     []float32 // of the gradient of a dense layer; grows on first use
	read     []float32 // what a convolution reads of a batch normalization
	written  []bool    // which embedding tables already have a gradient: see tiedProjection
	masks    []packing

	rowGradients []rowset.Set[float32] // of Model.sparseTables

	// See prefix.go.
	prefixes  []prefix  // [maxBatch], of the current batch
	sharing   bool      // one of them is not empty
	pairGrads []float32 // scratch memory of attention: see headGroup.pairGrads

	// See capacity.go.
	memory     []float32
	capacity   int // tokens
	planned    int // the capacity of a limited workspace for usual batches; 0 for others
	lossRows   int // of a block of the blockedLoss
	maxBytes   int
	scoreBytes int // of losses, values and tallies, which are outside memory

	// The outputs of operations: see output_memory.go.
	predicts        bool // an inference workspace, which has only the pool
	pool            outputPool
	store           []float32 // the end of memory, which each batch divides into kept and transient
	kept, transient outputStore
	segments        []interval // of the model; a batch recomputes the first few
	inSegment       bool       // the current stage is recomputed, so its outputs are transient

	// Of the current batch; params, grads, gradients and ready only during a call.
	n             int
	micro         int          // samples of a microbatch: see fuse.go
	selected      interval     // see Select
	decoding      *decoderPass // nil outside a Decoder
	labels        int          // values of a label
	train         bool
	key           Key
	ids           []uint64
	params, grads []float32
	gradients     [][]float32 // one for each microbatch; grads is the current one
	ready         gradSink
	low           int // grads[low:] is final
	x, out, y     []float32
	weights       []float32 // of the samples; nil: none
	meanSteps     []float64 // as in Batch
	scored        bool      // losses and metrics are those of this batch
	consumed      bool      // Backward has run, and overwritten what operations had kept
	aborted       bool
	spent, effort int // so far and in all: see progress.go
}

// arena hands out parts of one allocation. While buf is nil it only measures.
type arena struct {
	buf    []float32
	used   int
	shared int // the largest scratch memory that an op needs during a call
	read   int // the largest chunk that a convolution reads from a batch normalization
	wide   int // float64s in allocations of their own

	sharing   bool // samples may share prefixes
	pairGrads int  // the floats that an attention layer needs for that

	turns map[rotaryTable][]float32 // tables that attention layers share

	pooled  bool // outputs get their memory from the outputPool
	outputs int  // floats that the outputs of a full batch need

	tokens   int      // the capacity of the workspace
	lossRows int      // the most rows of a loss block
	fill     fraction // of a full batch, for the buffers of the current stage that have a part for each stored row
}

// share reserves n floats of Workspace.work, which all ops use in turn.
func (a *arena) share(n int) { a.shared = max(a.shared, n) }

// wider returns n zeroed float64s.
func (a *arena) wider(n int) []float64 { return eightBytes[float64](a, n) }

// ints returns n zeroed integers.
func (a *arena) ints(n int) []int { return eightBytes[int](a, n) }

// streams allocates random streams.
func (a *arena) streams(n int) []rng.Stream { return eightBytes[rng.Stream](a, n) }

// eightBytes allocates n values of the size of a float64.
func eightBytes[T any](a *arena, n int) []T {
	a.wide += n
	if a.buf == nil {
		return nil
	}
	return make([]T, n)
}

// lines is n rounded up to whole cache lines of floats.
func lines(n int) int { return (n + 15) &^ 15 }

// take returns n zeroed floats that begin at a cache line of the allocation.
func (a *arena) take(n int) []float32 {
	lo := a.used
	a.used += lines(n)
	if a.buf == nil {
		return nil
	}
	return a.buf[lo : lo+n : lo+n]
}

// output reserves up to n floats for a result that forward gets from Workspace.output.
func (a *arena) output(n int) { a.outputs += lines(n) }

// NewWorkspace allocates a workspace for batches of up to maxBatch samples.
func (m *Model) NewWorkspace(maxBatch int) *Workspace {
	return m.newWorkspace(maxBatch, false, nil).reserve(1)
}

// NewLossWorkspace returns a workspace for batches with labels whose outputs are not needed. The result of its Forward is undefined, and in
// training its losses and metrics are valid only after Backward. For a model with a label for each timestep, it computes nothing for
// padding, and holds the logits of only a few timesteps at a time. See also [Model.SharesPrefixes].
func (m *Model) NewLossWorkspace(maxBatch int) *Workspace {
	return m.newWorkspace(maxBatch, false, blockedLossOf(m)).reserve(1)
}

// NewPredictionWorkspace returns a workspace for inference. It does not support Backward, and needs much less memory.
func (m *Model) NewPredictionWorkspace(maxBatch int) *Workspace {
	return m.newWorkspace(maxBatch, true, nil).reserve(1)
}

// newWorkspace returns a workspace that has no capacity yet.
func (m *Model) newWorkspace(maxBatch int, predicts bool, blocked *blockedLoss) *Workspace {
	if maxBatch < 1 {
		panic("nn: NewWorkspace: the batch size must be at least 1")
	}
	w := &Workspace{m: m, predicts: predicts, blocked: blocked, maxBatch: maxBatch, losses: make([]float64, maxBatch), written: make([]bool, len(m.tables))}
	w.maxBytes, w.segments = math.MaxInt, m.segments()
	w.rowGradients = make([]rowset.Set[float32], len(m.sparseTables))
	if m.siamese {
		w.maxBatch *= m.texts
		w.siamese = &siamese{k: m.texts, width: m.output}
	}
	w.prefixes, w.gradients = make([]prefix, w.maxBatch), make([][]float32, 0, 1)
	if predicts {
		w.pool.last = m.lastConsumers()
	}
	w.values = make([]float64, maxBatch*len(m.metrics))
	w.scoreBytes = 8 * (len(w.losses) + len(w.values))
	w.tallies = make([]*tally, len(m.metrics))
	for i, metric := range m.metrics {
		if !metric.Mean {
			w.tallies[i] = newTally(metric.Width, min(metric.Width, metric.head.steps*metric.counter.maxMarks(metric.head.units)), maxBatch)
			w.scoreBytes += w.tallies[i].bytes()
		}
	}
	return w
}

// bind gives every op its buffers, and reserves space for two gradients at a time.
func (w *Workspace) bind(mem *arena) {
	w.masks = nil
	mem.sharing = w.m.sharesPrefixes && w.blocked != nil && w.maxBatch > 1
	widest := w.maxBatch * w.m.widest
	for _, m := range w.m.masks {
		w.masks = append(w.masks, m.in(w).bind(mem, w.maxBatch))
	}
	w.stages = make([]*stageOp, len(w.m.stages))
	for i, s := range w.m.stages {
		end := len(s.chain.plans)
		mem.fill = w.fillOf(s, mem.tokens)
		if w.blocked != nil && i == w.blocked.stage {
			end -= blockedOps
			w.blocked.bind(mem, w.maxBatch, len(w.m.metrics))
			widest = max(widest, mem.fill.of(w.maxBatch*w.blocked.steps*w.blocked.in))
		}
		widest = max(widest, mem.fill.of(w.maxBatch*s.chain.widest(end)))
		w.stages[i] = s.bindTo(mem, w.maxBatch, beforeMerge, end)
		for _, from := range s.from {
			w.stages[i].sources = append(w.stages[i].sources, w.stages[from])
		}
	}
	if !mem.pooled {
		w.shareGradients(mem)
		w.wrapProducts()
	}
	if n := len(w.m.shared); n > 0 {
		last := w.m.shared[n-1]
		w.others = mem.take(last.at + last.Len)
	}
	if slices.ContainsFunc(w.m.heads, (*head).masksLabels) {
		w.counted = mem.take(w.maxBatch * w.m.TargetLen())
	}
	if len(w.m.heads) > 1 || w.packsOutputs() {
		w.joined = mem.take(w.maxBatch * w.m.output)
	}
	if !mem.pooled {
		w.grad = mem.take(widest + 15)
	}
	w.work, w.read = mem.take(mem.shared), mem.take(mem.read)
	w.pairGrads = mem.take(mem.pairGrads)
}

// Forward computes the model's output for a batch, [N, OutputLen]. As with Keras' predict, outputs of softmax and sigmoid are
// probabilities. If the batch has labels, Forward also computes losses and metrics. If train is set, layers such as dropout run in
// training mode. Forward returns nil if it was cancelled.
func (w *Workspace) Forward(params []float32, b *Batch, key Key, train bool) (out []float32) {
	w.begin(params, b, key, train)
	for i := 0; i < len(w.stages) && !w.aborted; i++ {
		w.forwardStage(i)
		w.out = w.stages[i].y
	}
	if len(w.heads) > 0 && !w.aborted {
		w.out = w.outputs()
	}
	if !train && !w.aborted {
		w.m.raiseToFloors(w.out)
	}
	if w.y != nil && !w.aborted {
		w.skipPadding()
		w.score()
	}
	w.params = nil
	return w.out
}

// begin checks the lengths of a batch and makes it the current one.
func (w *Workspace) begin(params []float32, b *Batch, key Key, train bool) {
	switch m := w.m; {
	case len(params) != m.params:
		panic("nn: Forward: wrong length of the parameter vector")
	case b.N < 1 || b.N*m.texts > w.maxBatch:
		panic("nn: Forward: the batch is empty or too large for the workspace")
	case len(b.X) != b.N*m.InputLen():
		panic("nn: Forward: wrong length of the inputs")
	case b.Y != nil && len(b.Y) != b.N*m.TargetLen():
		panic("nn: Forward: wrong length of the labels")
	case b.Y != nil && (w.predicts || m.siamese && m.texts == 1):
		panic("nn: Forward: an inference workspace does not accept labels")
	case b.W != nil && len(b.W) != b.N:
		panic("nn: Forward: wrong number of sample weights")
	case b.MeanSteps != nil && len(b.MeanSteps) != b.N*len(m.weighed):
		panic("nn: Forward: wrong length of MeanSteps")
	case train && len(b.IDs) != b.N:
		panic("nn: Forward: training requires sample IDs")
	case b.Microbatch < 0 || train && !m.fuses && 0 < b.Microbatch && b.Microbatch < b.N:
		panic("nn: Forward: the model cannot fuse microbatches")
	}
	w.selected = interval{0, b.N}
	if w.siamese != nil {
		b = w.siamese.spread(w.m, b)
	}
	w.labels, w.x, w.micro = w.m.TargetLen(), b.X, cmp.Or(b.Microbatch, b.N)
	w.findPrefixes(b)
	tokens := w.tokensIn(b)
	w.fitCapacity(tokens, train)
	w.divideStore(tokens, train)
	w.n, w.params, w.key, w.train, w.ids, w.y, w.weights = b.N, params, key, train, b.IDs, b.Y, b.W
	w.meanSteps = b.MeanSteps
	w.scored, w.consumed, w.aborted, w.last = false, false, false, 0
	w.resetProgress()
}

// skipPadding removes the labels of padded timesteps, so that losses and metrics ignore them.
func (w *Workspace) skipPadding() {
	if w.counted == nil {
		return
	}
	w.y = w.counted[:copy(w.counted, w.y)]
	for _, h := range w.m.heads {
		if !h.masksLabels() {
			continue
		}
		for i := range w.n {
			y := h.y(row(w.y, i, w.labels))
			for t, real := range w.masks[h.mask].of(i) {
				if real == 0 {
					y[t] = padding
				}
			}
		}
	}
}

// score computes losses and metrics of every sample.
func (w *Workspace) score() {
	if w.siamese != nil {
		w.siamese.score(w)
		w.scored = true
		return
	}
	if w.blocked != nil {
		if !w.train { // otherwise Backward needs the logits, too
			w.blocked.run(w, w.out, false)
		}
		w.scored = !w.aborted
		return
	}
	pass(w, w.n, w, w.out, nil, func(w *Workspace, p part) {
		for i := p.lo; i < p.hi; i++ {
			w.scoreSample(i)
		}
	})
	for j, t := range w.tallies {
		if t != nil {
			w.count(&w.m.metrics[j], t)
		}
	}
	w.scored = true
}

// scoreSample computes the loss of sample i, and its values of the metrics that are means.
func (w *Workspace) scoreSample(i int) {
	out, label := row(w.out, i, w.m.output), row(w.y, i, w.labels)
	for k, h := range w.heads {
		p, y := h.p(out), h.y(label)
		loss := h.of.value(i, p, y)
		if w.weighted(h.head) {
			loss = float64(w.weight(h.head, i, label) * loss)
		}
		value := float64(h.lossWeight * loss)
		if k == 0 {
			w.losses[i] = value
		} else {
			w.losses[i] += value
		}
		for j := range w.m.metrics {
			switch m := &w.m.metrics[j]; {
			case !m.Mean || m.head != h.head:
			case m.number == nil:
				w.values[j*w.maxBatch+i] = loss
			default:
				w.values[j*w.maxBatch+i] = h.meanOf(m.number, p, y, w.metricMask(m, i))
			}
		}
	}
}

// count computes the marks of all samples for a count-based metric.
func (w *Workspace) count(m *Metric, tally *tally) {
	tally.reset(w.train)
	for i := range w.n {
		p, y := m.head.p(row(w.out, i, w.m.output)), m.head.y(row(w.y, i, w.labels))
		mask := w.metricMask(m, i)
		for t := range m.head.steps {
			if pt, yt := m.head.step(p, y, t); !m.head.skips(y, mask, t) {
				m.counter.count(tally, pt, yt)
			}
		}
		tally.next(i)
	}
}

// weighted reports whether a head's losses are weighted in this batch.
func (w *Workspace) weighted(h *head) bool {
	return w.weights != nil || w.meanSteps != nil || w.train && len(h.weights) > 0
}

// weight returns the weight of a head's loss for sample i: the sample weight, times the class weight in training.
func (w *Workspace) weight(h *head, i int, label []float32) float64 {
	weight := 1.0
	if w.weights != nil {
		weight = float64(w.weights[i])
	}
	if w.train && len(h.weights) > 0 {
		weight = float64(weight * h.weight(h.y(label)))
	}
	if w.meanSteps != nil {
		weight = float64(weight * w.stepWeight(h, i, h.y(label)))
	}
	return weight
}

// Losses returns the per-sample losses of the batch, [N]. It returns nil if the batch has no labels or Forward was cancelled.
func (w *Workspace) Losses() []float64 {
	if !w.scored {
		return nil
	}
	return w.losses[w.selected.lo:w.selected.hi]
}

// MetricValues returns the per-sample values, [N], of metric i of [Model.Metrics]. It returns nil if the metric is not a mean, or
// if Losses returns nil.
func (w *Workspace) MetricValues(i int) []float64 {
	if !w.scored || w.tallies[i] != nil {
		return nil
	}
	return w.values[i*w.maxBatch:][w.selected.lo:w.selected.hi]
}

// Marks returns the batch's contributions to the sums of metric i of [Model.Metrics]. It returns nil if the metric is a mean, or
// if Losses returns nil.
func (w *Workspace) Marks(i int) []Mark {
	if !w.scored || w.tallies[i] == nil {
		return nil
	}
	return w.tallies[i].of(w.selected)
}

// MarksBySample yields the marks of [Workspace.Marks], each with the index of its sample in [Workspace.Losses].
func (w *Workspace) MarksBySample(i int) iter.Seq2[int, Mark] {
	return func(yield func(int, Mark) bool) {
		marks := w.Marks(i)
		if len(marks) == 0 {
			return
		}
		samples := w.tallies[i].samples
		first, _ := slices.BinarySearch(samples, w.selected.lo)
		for k, mark := range marks {
			if !yield(samples[first+k]-w.selected.lo, mark) {
				return
			}
		}
	}
}

// Backward computes the gradient of the summed losses of the last Forward, which must have used the same params. It may be called
// only once per Forward, because layers overwrite their saved activations with gradients.
//
// It overwrites all of grads, [NumParams]. If ready is not nil, Backward calls it as each range [lo, hi) becomes final, from the
// last layer to the first; the ranges cover grads exactly once. The gradient of a frozen tensor is zero; for moving statistics see
// [Statistic]. After a cancelled call, the ranges that were not reported are undefined.
//
// In a model with [Model.SparseTables], grads has only [Model.NumDenseParams] elements: see [Workspace.RowGradient].
func (w *Workspace) Backward(params, grads []float32, ready func(lo, hi int)) {
	w.backward(params, [][]float32{grads}, gradSink{window: ready})
}

// bandUnit is the alignment of each band within its tensor, in elements: see [Workspace.BackwardInParts]. Training relies on it
// being a multiple of the block size of package allreduce/exact.
const bandUnit = 8192

// BackwardInParts is like Backward, but passes each part of the gradient to ready as it becomes final, along with its offset lo.
//
// If bands is set, large dense layers compute their gradient band by band in a buffer that stays in the cache, and don't write it
// to grads. Such a part is valid only until ready returns.
func (w *Workspace) BackwardInParts(params, grads []float32, bands bool, ready func(lo int, part []float32)) {
	// The gradient of a shared tensor is a sum, which finalFrom makes in grads.
	w.backward(params, [][]float32{grads}, gradSink{part: ready, bands: bands && len(w.m.shared) == 0})
}

// gradSink receives the gradient during a backward pass. At most one of its functions is set.
type gradSink struct {
	window func(lo, hi int)
	part   func(lo int, part []float32)
	bands  bool
}

func (w *Workspace) backward(params []float32, grads [][]float32, ready gradSink) {
	if w.aborted {
		return
	}
	if w.predicts {
		panic("nn: Backward called on an inference workspace")
	}
	if !w.scored || len(params) != w.m.params {
		panic("nn: Backward called without a Forward with labels, or with vectors of the wrong length")
	}
	w.checkGradients(grads)
	if w.consumed {
		panic("nn: Backward called twice after one Forward")
	}
	w.consumed = true
	w.params, w.grads, w.ready, w.low = params, grads[0], ready, len(grads[0])
	w.gradients = append(w.gradients[:0], grads...)
	for _, t := range w.m.tensors {
		if t.Use == Frozen {
			w.clearGradients(t)
		}
	}
	w.clear(w.others)
	clear(w.written)
	w.propagate()
	w.params, w.grads, w.ready = nil, nil, gradSink{}
	clear(w.gradients)
}

// clearGradients sets the gradient of a tensor to zero, for each microbatch.
func (w *Workspace) clearGradients(t Tensor) {
	for _, grads := range w.gradients {
		w.clear(t.of(grads))
	}
}

// propagate runs backward from the losses to the first trainable op.
func (w *Workspace) propagate() {
	for i := len(w.stages) - 1; i >= 0 && !w.aborted; i-- {
		w.recompute(i)
		if w.aborted {
			return
		}
		s := w.stages[i]
		last := len(s.chain.ops) - 1
		var d []float32
		if w.blocked != nil && i == w.blocked.stage {
			d = w.blocked.run(w, s.y, true)
		}
		for _, h := range w.heads {
			if h.stage != i {
				continue
			}
			if h.lossKind.fused() {
				s.beforeLoss(w)
				last--
			}
			d = w.lossGradient(h)
		}
		s.backward(w, d, last)
	}
	if w.low > 0 && !w.aborted {
		w.finalFrom(0)
	}
}

// final reports that the gradient is final from tensor t on. Layers call it with their first
// tensor that is not frozen.
func (w *Workspace) final(t Tensor) { w.finalFrom(t.Off) }

func (w *Workspace) finalFrom(lo int) {
	if w.reusing {
		return
	}
	for _, t := range w.m.shared {
		if t.Off >= lo && t.Off < w.low {
			w.addTo(t.of(w.grads), t.others(w))
		}
	}
	w.deliver(lo, w.grads[lo:w.low])
}

// deliver reports that the gradient is final from element lo on; part holds the newly final elements.
func (w *Workspace) deliver(lo int, part []float32) {
	if w.ready.window != nil {
		w.ready.window(lo, w.low)
	}
	if w.ready.part != nil {
		w.ready.part(lo, part)
	}
	w.low = lo
}

// Prefetch asks the matrix products of the next batch to prefetch memory into the CPU caches, such as the samples of the batch
// after it. It does not affect results.
func (w *Workspace) Prefetch(parts [][]byte) { w.scratch.Prefetch(parts) }

// prefetch makes the following products prefetch up to four vectors.
func (p part) prefetch(vectors ...[]float32) {
	var parts [4][]byte
	for i, v := range vectors {
		parts[i] = pages.BytesOf(v)
	}
	p.s.Prefetch(parts[:len(vectors)])
}

// otherGrad returns memory for the next gradient, for operations that were pushed with
// ownGradient. It begins at a cache line, at the end of w.grad where the last gradient is not.
func (w *Workspace) otherGrad(n int) []float32 {
	if n+w.last > len(w.grad) {
		panic("nn: otherGrad called by an operation without ownGradient")
	}
	w.upper, w.last = !w.upper, n
	if !w.upper {
		return w.grad[:n:n]
	}
	lo := (len(w.grad) - n) &^ 15
	return w.grad[lo : lo+n : lo+n]
}

// Aborted reports whether the last Forward, or the Backward after it, was cancelled.
func (w *Workspace) Aborted() bool { return w.aborted }

func (w *Workspace) cancelled() bool {
	if w.Cancelled != nil && w.Cancelled() {
		w.aborted = true
	}
	return w.aborted
}

// row is sample i of x [n, width].
func row(x []float32, i, width int) []float32 { return x[i*width : (i+1)*width : (i+1)*width] }
