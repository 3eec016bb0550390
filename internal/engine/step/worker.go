package step

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/engine/rowsum"
	"github.com/dlnode/dlnode/nn"
)

// worker computes units of work, one or a few at a time, and adds them to the engine's sums.
type worker struct {
	*slot              // the slot of the current unit; slots[0], except while the worker fuses
	slots      []*slot // one for each microbatch of a pass
	fused      fusedPass
	task       *Task
	engine     *Engine
	index      int             // in Engine.workers
	ws         *nn.Workspace   // may be nil: see share.go
	prefetch   *prefetcher     // of the next one; nil without a Pool
	submitter  *team.Submitter // through which idle threads help; nil without a Pool
	scratch    kernel.Scratch  // for its loops outside the model
	windows    []exact.Window  // memory for roundSparse
	rowScratch rowsum.Scratch  // memory for addRows
	costs      costMemory
	deal       deal // of the last round
	hash       sampleHash
	count      uint64 // samples of the attempt so far
	idSum      uint64 // of their ids
	sentParts  uint64 // as exchangeReport.Sent
	lockstep   lockstepPass
	found      findings                // in their rows
	scalars    map[Kind]*exact.Scalars // sums of loss and metrics, in updates and in evaluations
	ctx        context.Context         // of the computation; the model checks it between layers
	attempt    *Attempt
	checking   bool        // computing only for a digest: nothing is added to the sums
	parallel   ParallelFor // runs on the idle threads

	team        kernel.Team // of the thread that runs the worker now; nil if no others help
	isCancelled func() bool // any thread may call it

	gradReady   func(lo int, g []float32)         // the backward pass calls it with each part of the gradient that is final
	sparseReady func(table nn.Tensor, rows []int) // or this one, with the rows of an embedding table
	now         func() time.Duration              // nil: nothing is timed
	loadTime    atomic.Int64                      // spent waiting for samples, excluding the backbone's forward pass
	roundTime   atomic.Int64
	work        atomic.Uint64 // total operations computed and samples loaded
	loading     atomic.Bool   // waiting for samples
	wait        dataWait
	meter       passMeter
}

// slot holds a unit of work while a worker computes it.
type slot struct {
	current *samples       // the microbatch being computed
	grads   []float32      // its gradient, except for parts delivered in bands
	sparse  []sparseTable  // the tables in grads of which only some rows were written
	excess  int            // how far the unit exceeds its grids, see exact.Beyond; 0 if it fits
	virtual *virtualMemory // nil without sync
}

func newWorker(e *Engine, index int, a allotment) *worker {
	t := e.task
	w := &worker{
		task: t, engine: e, index: index, fused: fusedPass{fusion: a.fusion},
		ctx: context.Background(), parallel: Sequential,
	}
	w.scalars = map[Kind]*exact.Scalars{
		Update:   t.newScalars(Update, t.maxUpdateSamples()),
		Evaluate: t.newScalars(Evaluate, t.maxEvaluatedSamples()),
	}
	for range max(1, a.fusion.microbatches) {
		s := &slot{current: newSamples(t)}
		if !a.noGradients && a.shared == 0 && (!a.lazyGradients || index == 0) {
			s.grads, s.virtual = pages.Float32s(t.GradientLen()), newVirtualMemory(t)
		}
		s.current.loans = &e.loans
		s.current.work, w.slots = &w.work, append(w.slots, s)
	}
	w.slot = w.slots[0]
	w.rowScratch.FirstStripe = 5 * index // an odd factor gives the workers different stripes
	if a.shared == 0 {
		w.newWorkspace(a.workspace)
	}
	w.isCancelled = func() bool {
		w.work.Add(1)
		return w.ctx.Err() != nil
	}
	w.gradReady = func(lo int, g []float32) {
		w.receive(lo, g)
		w.timed(&w.roundTime, func() { w.round(lo, g) })
	}
	w.sparseReady = func(table nn.Tensor, rows []int) {
		w.timed(&w.roundTime, func() { w.roundSparse(sparseTable{table, rows}) })
	}
	return w
}

// newWorkspace gives the worker a workspace of at most some bytes, if the task has layers.
func (w *worker) newWorkspace(bytes int) {
	if w.task.Program != nil {
		return
	}
	samples, length := w.task.passShape(w.fused.fusion)
	w.ws = w.task.Trained.NewLimitedWorkspace(samples, length, bytes)
	w.ws.Quantized = w.engine.quantized
	w.ws.Cancelled = func() bool {
		w.advancePass()
		return w.ctx.Err() != nil
	}
	if w.task.mayExchange() {
		w.ws.Exchange = w.exchange
	}
}

// setSubmitter lets the idle threads of a team help the worker.
func (w *worker) setSubmitter(s *team.Submitter) {
	helpers := w.engine.standIn
	if helpers == nil {
		helpers = s
	}
	w.submitter, w.team, w.parallel = s, helpers, helpers.ParallelFor
	if w.ws != nil { // see Engine.equip; with exchanges, each pass sets the submitter again
		w.ws.ShareWith(helpers)
	}
	w.scratch.ShareWith(helpers)
	for _, slot := range w.slots {
		slot.current.helpers.Store(s)
	}
}

func (w *worker) begin(a *Attempt) {
	w.count, w.idSum, w.sentParts, w.meter.attempt = 0, 0, 0, a
	w.fused.units, w.fused.filled = w.fused.units[:0], 0
	w.wait.spent = 0
	w.found.reset()
	w.meter.done.Store(0)
	w.meter.running.Store(0)
	if s := w.scalars[a.Kind]; s != nil {
		s.Reset(a.ScalarExps)
	}
}

// load gets the samples of a microbatch, from the prefetcher if it has them. A spot check bypasses all caches.
func (w *worker) load(mb microbatch) (err error) {
	w.current.ctx = w.ctx
	if w.checking {
		return w.current.loadUncached(mb)
	}
	var start time.Duration
	if w.now != nil {
		start = w.now()
	}
	switch {
	case w.prefetch == nil:
		err = w.current.load(mb)
	case w.prefetch.awaitWithHelp(w.submitter, w.ctx.Done(), mb):
		w.current, w.prefetch.buffer = w.prefetch.buffer, w.current
		w.current.helpers.Store(w.prefetch.buffer.helpers.Swap(nil))
	default:
		err = w.prefetch.load(w.current, mb)
	}
	if w.now != nil { // the backbone's forward pass counts as compute time
		w.loadTime.Add(int64(max(0, w.now()-start-w.current.backboneTime())))
	}
	return err
}

// prefetchSamples makes the matrix products of the current microbatch prefetch the samples of mb into the CPU caches. It reports whether
// they are in memory; if not, it prefetches nothing.
func (w *worker) prefetchSamples(mb microbatch) (inMemory bool) {
	var places [][]byte
	if mb != (microbatch{}) {
		w.current.plan(mb)
		places = w.current.places
	}
	if w.ws != nil { // a program has no workspace
		w.ws.Prefetch(places)
	}
	return len(places) > 0
}

// fetch loads microbatch mb, and starts prefetching then if that is worthwhile.
func (w *worker) fetch(mb, then microbatch) error {
	w.loading.Store(true)
	defer w.loading.Store(false)
	if w.task.Sharded() || w.task.MayWaitForData() {
		defer w.endWait(w.beginWait(mb))
	}
	if err := w.load(mb); err != nil {
		if err = w.engine.retry(w.ctx, err, func() error { return w.load(mb) }); err != nil {
			return err
		}
	}
	if err := w.checkRowGroups(); err != nil || w.checking || w.prefetch == nil {
		return err
	}
	if inMemory := w.prefetchSamples(then); w.prefetch.worthwhile() && (w.prefetch.hasCPU || !inMemory) {
		w.prefetch.request(then)
	}
	return nil
}

// computeUnit adds a unit of work to the sums of an attempt. then is the microbatch that the worker will probably need afterwards.
func (w *worker) computeUnit(a *Attempt, unit int, params []float32, then microbatch) (err error) {
	w.beginUnit(a)
	if a.Kind == Update {
		err = w.task.scheme.compute(w, unit, params, then)
	} else {
		err = w.pass(a.microbatch(unit), then, params, false, nil)
	}
	if err == nil {
		w.endUnit(unit)
	}
	return err
}

// beginUnit prepares the current slot for a unit of an attempt.
func (w *worker) beginUnit(a *Attempt) {
	w.attempt, w.excess, w.sparse = a, 0, w.sparse[:0]
	if w.virtual != nil {
		w.virtual.hash = sampleHash{}
	}
}

// endUnit records the values that other ranks may compare for the unit in the current slot.
func (w *worker) endUnit(unit int) {
	if i := slices.Index(w.attempt.SpotChecks, unit); i >= 0 && w.attempt.Dispute.aboutVirtualWorker() {
		w.engine.spotDigests[i] = w.unitDigest()
	}
	w.noteOverflow(unit)
}

// pass computes a microbatch and adds its losses and metrics to the sums. In an update, ready receives the gradient as in
// nn.Workspace.BackwardInParts.
func (w *worker) pass(mb, then microbatch, params []float32, bands bool, ready func(lo int, g []float32)) error {
	began := w.backboneClock()
	if err := w.fetch(mb, then); err != nil {
		return err
	}
	loaded := w.backboneClock()
	w.sparse = w.sparse[:0]
	if err := w.engine.passes.run(w, params, bands, ready); err != nil {
		return err
	}
	if w.lockstep.record != nil {
		w.noteParts()
	}
	w.recordPass(began, loaded)
	return nil
}

// recordPass adds the current microbatch's losses and metrics to the sums. The pass started at began, and had its samples at loaded.
func (w *worker) recordPass(began, loaded time.Duration) {
	if !w.checking {
		w.count += w.current.found.skipped
		w.idSum += w.current.idSum
	}
	if !w.checking && !w.current.isEmpty {
		w.count += uint64(w.current.batch.N)
		w.engine.passes.addResults(w)
	}
	w.noteSpotCheck(w.attempt)
	w.work.Add(1)
	w.endPass(began, loaded)
}

// receive is the first to see a part of a microbatch's gradient, from element lo on.
func (w *worker) receive(lo int, g []float32) {
	w.injectFault(lo, g)
	if m := w.engine.squares; m != nil && !w.checking {
		m.add(lo, g)
	}
}

// round converts g, the gradient from element lo on, to fixed point and adds it to the engine's sum while it is in the
// cache. The parts of a gradient consist of whole blocks, and may come in any order. Workers reach the same layers at
// the same time, so each starts at a different block to avoid lock contention.
func (w *worker) round(lo int, g []float32) {
	first, end := w.engine.blockAt(lo), w.engine.blockAt(lo+len(g))
	r := rounding{w, first, lo, g}
	kernel.Share(&w.scratch, w.scratch.Dynamic(2*kernel.PassCost(len(g))), end-first, r, rounding.blocks)
}

// rounding holds the arguments of worker.round.
type rounding struct {
	*worker
	firstBlock int
	lo         int
	g          []float32
}

// blocks rounds blocks [first, end), relative to firstBlock.
func (r rounding) blocks(s *kernel.Scratch, first, end int) {
	e, n, excess := r.engine, end-first, 0
	for i := range n {
		block := r.firstBlock + first + (i+n*r.index/len(e.workers))%n
		part := e.grad.Block(block)
		excess = max(excess, e.add(block, r.g[part.Lo-r.lo:part.Hi-r.lo], s.WideRoom(part.Hi-part.Lo)))
	}
	r.noteExcess(excess)
}

// noteExcess raises the excess of the current unit. Several threads may call it.
func (w *worker) noteExcess(excess int) {
	if excess > 0 {
		w.engine.overflowMu.Lock()
		defer w.engine.overflowMu.Unlock()
		w.excess = max(w.excess, excess)
	}
}

// noteOverflow records the digest of the unit just computed if it has the largest overflow so far, for other ranks to compare.
func (w *worker) noteOverflow(unit int) {
	if w.excess == 0 || w.attempt.Alone {
		return
	}
	e := w.engine
	e.overflowMu.Lock()
	defer e.overflowMu.Unlock()
	if o := &e.overflow; w.excess > o.excess || w.excess == o.excess && unit < o.unit {
		*o = overflow{unit, w.excess, w.unitDigest()}
	}
}

// overflow identifies a rank's unit with the largest overflow. The lowest index wins ties.
type overflow struct {
	unit   int
	excess int    // see exact.Beyond; 0 if all units fit
	digest uint64 // see worker.unitDigest
}

// timed adds the time that f takes to sum, if the worker has a clock.
func (w *worker) timed(sum *atomic.Int64, f func()) {
	if w.now == nil {
		f()
		return
	}
	start := w.now()
	f()
	sum.Add(int64(w.now() - start))
}
