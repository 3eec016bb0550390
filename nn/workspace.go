package nn

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// Batch is the input of one Forward. The workspace reads X and IDs until the Backward after it
// has returned.
type Batch struct {
	N   int
	X   []float32 // [N, InputLen]
	Y   []float32 // [N, Target.Len], class numbers as whole numbers; nil: only predictions
	W   []float32 // [N], factors of the samples' losses; nil: 1 each
	IDs []uint64  // [N], which identify the samples; needed in training only
}

// Key selects the random numbers of a training forward.
type Key struct {
	Seed uint64
	Step uint64
}

// Workspace holds the memory for one batch at a time. It belongs to one goroutine. The slices
// that its methods return are valid until the next Forward.
type Workspace struct {
	// Cancelled, if set, is called before every operation. Once it returns true, Forward and
	// Backward return at once, and Aborted returns true.
	Cancelled func() bool

	m        *Model
	maxBatch int
	stages   []*stageOp
	heads    []*headOp
	joined   []float32 // the outputs of several heads
	counted  []float32 // labels without those of padding; nil if no head has a mask
	others   []float32 // gradients of operations that share the weights of others
	again    bool      // such an operation is at work
	rooms    rooms     // for outputs, in a workspace for predictions
	tallies  []*tally  // of the metrics that count; nil for means
	grad     []float32 // two gradients at a time, one at each end: see otherGrad
	upper    bool      // whether the last one is at the upper end
	last     int       // its length
	losses   []float64 // [maxBatch]
	values   []float64 // [metrics, maxBatch], of means
	bytes    int
	scratch  kernel.Scratch
	work     []float32   // scratch memory of an op during a call
	band     []float32   // of the gradient of a dense layer; grows on first use
	read     []float32   // what a convolution reads of a batch normalization
	written  []bool      // which tables of embeddings have a gradient already: see reversal
	masks    [][]float32 // [n, t] each: 0 for padding, 1 for other steps

	// Of the batch at hand; params, grads, ids and ready only during a call.
	n             int
	past          int // steps of the sequences before this batch: see Decoder
	fresh         int // steps of each sequence in this batch of a Decoder; else 0
	labels        int // values of a label
	train         bool
	key           Key
	ids           []uint64
	params, grads []float32
	ready         taker
	low           int // grads[low:] is final
	out, y        []float32
	weights       []float32 // of the samples; nil: none
	scored        bool      // losses and metrics are those of this batch
	spent         bool      // Backward has run, and overwritten what operations had kept
	aborted       bool
}

// arena hands out parts of one allocation. While buf is nil it only measures.
type arena struct {
	buf    []float32
	used   int
	shared int // the most scratch memory that an op needs during a call
	read   int // the most that a convolution reads of a batch normalization at a time
	wide   int // float64s in allocations of their own

	rooms bool // outputs get their memory from rooms
	most  int  // floats of the largest output
}

// share reserves n floats of Workspace.work, which all ops use in turn.
func (a *arena) share(n int) { a.shared = max(a.shared, n) }

// wider returns n zeroed float64s.
func (a *arena) wider(n int) []float64 {
	a.wide += n
	if a.buf == nil {
		return nil
	}
	return make([]float64, n)
}

// streams returns room for as many streams, of the size of a float64 each.
func (a *arena) streams(n int) []rng.Stream {
	a.wide += n
	if a.buf == nil {
		return nil
	}
	return make([]rng.Stream, n)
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

// output is take for what forward returns, if that writes all of it. In a workspace for predictions it returns nil. The
// operation gets its memory from Workspace.output in any case.
func (a *arena) output(n int) []float32 {
	if a.rooms {
		a.most = max(a.most, n)
		return nil
	}
	return a.take(n)
}

// NewWorkspace allocates all memory that batches of up to maxBatch samples need.
func (m *Model) NewWorkspace(maxBatch int) *Workspace { return m.newWorkspace(maxBatch, false) }

// NewPredictionWorkspace returns a workspace without a Backward. It needs much less memory.
func (m *Model) NewPredictionWorkspace(maxBatch int) *Workspace {
	return m.newWorkspace(maxBatch, true)
}

func (m *Model) newWorkspace(maxBatch int, predicts bool) *Workspace {
	if maxBatch < 1 {
		panic("nn: NewWorkspace for no samples")
	}
	w := &Workspace{m: m, maxBatch: maxBatch, losses: make([]float64, maxBatch), masks: make([][]float32, m.masks), written: make([]bool, len(m.tables))}
	mem := arena{rooms: predicts}
	w.bind(&mem)
	if predicts {
		w.rooms = newRooms(mem.most, m)
	}
	mem = arena{buf: pages.Float32s(mem.used), rooms: predicts}
	w.bind(&mem)
	for _, h := range m.heads {
		w.heads = append(w.heads, &headOp{head: h, of: h.lossKind.make(w.stages[h.stage].lastOp(), h.smoothing)})
	}
	w.values = make([]float64, maxBatch*len(m.metrics))
	w.bytes = 4*len(mem.buf) + 8*(mem.wide+len(w.losses)+len(w.values))
	w.tallies = make([]*tally, len(m.metrics))
	for i, metric := range m.metrics {
		if !metric.Mean {
			w.tallies[i] = newTally(metric.Width, min(metric.Width, metric.head.steps*metric.counter.most(metric.head.units)), maxBatch)
			w.bytes += w.tallies[i].bytes()
		}
	}
	return w
}

// bind gives every op its memory, and makes room for two gradients at a time.
func (w *Workspace) bind(mem *arena) {
	w.stages = make([]*stageOp, len(w.m.stages))
	for i, s := range w.m.stages {
		w.stages[i] = s.bindTo(mem, w.maxBatch, beforeJoint, len(s.chain.plans))
		for _, from := range s.from {
			w.stages[i].sources = append(w.stages[i].sources, w.stages[from])
		}
	}
	if !mem.rooms {
		w.shareGradients(mem)
	}
	if n := len(w.m.shared); n > 0 {
		last := w.m.shared[n-1]
		w.others = mem.take(last.at + last.Len)
	}
	if slices.ContainsFunc(w.m.heads, func(h *head) bool { return h.mask >= 0 }) {
		w.counted = mem.take(w.maxBatch * w.m.TargetLen())
	}
	if len(w.m.heads) > 1 {
		w.joined = mem.take(w.maxBatch * w.m.output)
	}
	if !mem.rooms {
		w.grad = mem.take(w.maxBatch*w.m.widest + 15)
	}
	w.work, w.read = mem.take(mem.shared), mem.take(mem.read)
}

// Bytes returns how much memory the workspace holds, in bytes, without the buffers
// for packing and for bands, which are allocated on first use.
func (w *Workspace) Bytes() int { return w.bytes }

// Forward computes the model's output for a batch, [N, OutputLen], as Keras' predict does:
// probabilities after softmax and sigmoid. With labels it computes losses and metrics, too.
// With train, layers behave as in training: dropout drops, for example. It returns nil if it
// was cancelled.
func (w *Workspace) Forward(params []float32, b *Batch, key Key, train bool) (out []float32) {
	w.begin(params, b, key, train)
	for i, s := range w.stages {
		w.rooms.stage = i
		if w.out = s.forward(w, b.X); w.aborted {
			break
		}
	}
	if len(w.heads) > 0 && !w.aborted {
		w.out = w.outputs()
	}
	w.params, w.ids = nil, nil
	if w.y != nil && !w.aborted {
		w.skipPadding()
		w.score()
	}
	return w.out
}

// begin checks the lengths of a batch and makes it the one at hand.
func (w *Workspace) begin(params []float32, b *Batch, key Key, train bool) {
	switch m := w.m; {
	case len(params) != m.params:
		panic("nn: Forward with parameters of another model")
	case b.N < 1 || b.N > w.maxBatch:
		panic("nn: Forward with a batch that is empty or greater than the workspace")
	case len(b.X) != b.N*m.input:
		panic("nn: Forward with samples of another length")
	case b.Y != nil && len(b.Y) != b.N*m.TargetLen():
		panic("nn: Forward with labels of another length")
	case b.Y != nil && w.rooms.size > 0:
		panic("nn: Forward with labels in a workspace for predictions")
	case b.W != nil && len(b.W) != b.N:
		panic("nn: Forward with weights of another number of samples")
	case train && len(b.IDs) != b.N:
		panic("nn: Forward in training without the ids of the samples")
	}
	w.labels = w.m.TargetLen()
	w.n, w.params, w.key, w.train, w.ids, w.y, w.weights = b.N, params, key, train, b.IDs, b.Y, b.W
	w.scored, w.spent, w.aborted, w.last = false, false, false, 0
}

// skipPadding takes the labels from steps that are padding, so that no loss and no metric counts them.
func (w *Workspace) skipPadding() {
	if w.counted == nil {
		return
	}
	w.y = w.counted[:copy(w.counted, w.y)]
	for _, h := range w.heads {
		if h.mask < 0 {
			continue
		}
		for i := range w.n {
			y := h.y(row(w.y, i, w.labels))
			for t, real := range row(w.masks[h.mask], i, h.steps) {
				if real == 0 {
					y[t] = padding
				}
			}
		}
	}
}

// score computes losses and metrics of every sample.
func (w *Workspace) score() {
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
		if value := float64(h.share * loss); k == 0 {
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
				w.values[j*w.maxBatch+i] = h.meanOf(m.number, p, y)
			}
		}
	}
}

// count makes the marks of all samples for a metric that counts.
func (w *Workspace) count(m *Metric, tally *tally) {
	tally.marks = tally.marks[:0]
	for i := range w.n {
		p, y := m.head.p(row(w.out, i, w.m.output)), m.head.y(row(w.y, i, w.labels))
		for t := range m.head.steps {
			if pt, yt := m.head.step(p, y, t); !m.head.skips(yt) {
				m.counter.count(tally, pt, yt)
			}
		}
		tally.next()
	}
}

// weighted reports whether the losses of a head have factors in this batch.
func (w *Workspace) weighted(h *head) bool { return w.weights != nil || w.train && len(h.weights) > 0 }

// weight returns the factor of a head's loss of sample i: the sample's own weight, times that of its class in training.
func (w *Workspace) weight(h *head, i int, label []float32) float64 {
	weight := 1.0
	if w.weights != nil {
		weight = float64(w.weights[i])
	}
	if w.train && len(h.weights) > 0 {
		weight = float64(weight * h.weight(h.y(label)))
	}
	return weight
}

// Losses returns the losses of the batch, [N], or nil without labels or after a cancelled
// Forward.
func (w *Workspace) Losses() []float64 {
	if !w.scored {
		return nil
	}
	return w.losses[:w.n]
}

// MetricValues returns the value of each sample for metric i of [Model.Metrics], [N], if that
// is a mean. It returns nil where Losses does, and for other metrics.
func (w *Workspace) MetricValues(i int) []float64 {
	if !w.scored || w.tallies[i] != nil {
		return nil
	}
	return w.values[i*w.maxBatch:][:w.n]
}

// Marks returns what the samples of the batch add to the sums of metric i of [Model.Metrics],
// if that counts. It returns nil where Losses does, and for means.
func (w *Workspace) Marks(i int) []Mark {
	if !w.scored || w.tallies[i] == nil {
		return nil
	}
	return w.tallies[i].marks
}

// Backward writes the gradient of the summed losses of the last Forward, with the same
// params. It may be called once for each Forward, since layers overwrite what they have kept
// with gradients.
//
// It overwrites all of grads, [NumParams]. When a part [lo, hi) is final it calls ready, if
// that is not nil: layer by layer from the last to the first, until all of grads was covered
// once. The gradient of a frozen tensor is zero; for a statistic see [Statistic]. After a
// cancelled call, parts for which ready was not called are undefined.
func (w *Workspace) Backward(params, grads []float32, ready func(lo, hi int)) {
	w.backward(params, grads, taker{window: ready})
}

// BandUnit divides the distance of each band from the beginning of its tensor: see [Workspace.BackwardInParts]. Training relies on
// it being a multiple of the blocks of package allreduce/exact.
const BandUnit = 8192

// BackwardInParts is Backward for a caller that takes the gradient as it becomes final: ready gets its elements from lo on.
//
// With bands, large dense layers compute their gradient band by band in memory that stays in the cache, and don't write it to
// grads. Such a part is valid until ready returns.
func (w *Workspace) BackwardInParts(params, grads []float32, bands bool, ready func(lo int, part []float32)) {
	// The gradient of a shared tensor is a sum, which finalFrom makes in grads.
	w.backward(params, grads, taker{part: ready, bands: bands && len(w.m.shared) == 0})
}

// taker takes the gradient during a backward pass, by one of its functions or by none.
type taker struct {
	window func(lo, hi int)
	part   func(lo int, part []float32)
	bands  bool
}

func (w *Workspace) backward(params, grads []float32, ready taker) {
	if w.aborted {
		return
	}
	if w.rooms.size > 0 {
		panic("nn: Backward in a workspace for predictions")
	}
	if !w.scored || len(params) != w.m.params || len(grads) != w.m.params {
		panic("nn: Backward without a labelled Forward, or with vectors of another model")
	}
	if w.spent {
		panic("nn: Backward a second time after one Forward")
	}
	w.spent = true
	w.params, w.grads, w.ready, w.low = params, grads, ready, len(grads)
	for _, t := range w.m.tensors {
		if t.Use == Frozen {
			w.clear(t.of(grads))
		}
	}
	w.clear(w.others)
	clear(w.written)
	w.propagate()
	w.params, w.grads, w.ready = nil, nil, taker{}
}

// propagate runs backward from the losses to the first op that learns.
func (w *Workspace) propagate() {
	for i := len(w.stages) - 1; i >= 0 && !w.aborted; i-- {
		s := w.stages[i]
		last := len(s.chain.ops) - 1
		var d []float32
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
	if w.again {
		return
	}
	for _, t := range w.m.shared {
		if t.Off >= lo && t.Off < w.low {
			w.addTo(t.of(w.grads), t.others(w))
		}
	}
	w.handOver(lo, w.grads[lo:w.low])
}

// handOver reports that the gradient is final from element lo on; part has what is new.
func (w *Workspace) handOver(lo int, part []float32) {
	if w.ready.window != nil {
		w.ready.window(lo, w.low)
	}
	if w.ready.part != nil {
		w.ready.part(lo, part)
	}
	w.low = lo
}

// Prefetch has the next batch's products bring parts of memory into the processor's caches, such as the samples of the batch
// after it. It changes no result.
func (w *Workspace) Prefetch(parts [][]byte) { w.scratch.Prefetch(parts) }

// prefetch has the products that follow bring up to four vectors into the caches.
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
		panic("nn: an operation without ownGradient asks for memory for its gradient")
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
