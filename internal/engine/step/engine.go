package step

import (
	"cmp"
	"context"
	"runtime"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/shard"
)

// Contribution is one rank's part of an attempt: exact sums over its microbatches.
type Contribution struct {
	// Exchange, if not nil, means that the computation has paused at an exchange, and that no other field is set. All
	// ranks must pass their values to [ReceiveExchange], and then compute the attempt again. See Attempt.InGroup.
	Exchange []byte

	Count   uint64         // samples, as loaded, including skipped rows
	IDSum   uint64         // of shard.Mix(id), mod 2^64
	Grad    *exact.Sum     // the gradient, except for the sparse tables
	Rows    *RowSums       // that of the sparse tables; nil if there are none, or if the attempt is no update
	Scalars *exact.Scalars // loss and metrics
	Mean    []float32      // buffer for the mean gradient
	Threads int            // of the rank that compute microbatches of their own
	Input   Input

	DataWait time.Duration // the longest that a worker has waited for samples; 0 without shards
	Uncached int           // units of a full step that the node's cache has no room for; set by the caller

	SpotDigests   []uint64      // of the microbatches in Attempt.SpotChecks
	SpotCheckTime time.Duration // spent on microbatches that were computed only for their digest

	Compiling time.Duration // spent on preparing a device, which later steps need not do again

	squares   *squareMeter // see NoiseWatch; may be nil
	overflow  overflow
	nextCosts costs
	found     findings
	exchanges exchangeReport
	trailers  []byte    // of a program: see appendTrailer
	carried   []float32 // as in Gradient
	fetch     fetcher   // likewise
	canUseCPU bool      // see flagCanUseCPU
}

// Input is the time spent loading samples. It is for display only.
type Input struct {
	Waited time.Duration // by a worker, on average
	Read   time.Duration // in all goroutines, since the previous contribution
}

// Engine computes contributions. It allocates all memory in advance. Its workers may run concurrently: each computes whole microbatches,
// and the backward pass adds each layer's gradient to the engine's shared sum as soon as it is final. Sums are integers, so their order
// doesn't matter.
type Engine struct {
	task     *Task
	threads  int
	workers  []*worker // at most one for each thread, or with exchanges one for each microbatch
	note     string    // see MemoryNote
	grad     *exact.Sum
	rows     *RowSums         // nil without sparse tables
	mean     []float32        // buffer for the mean gradient; if nil, the first worker's gradient is reused
	locks    []sync.Mutex     // one per block of grad
	buckets  []bucket         // in order
	ready    func(lo, hi int) // see begin
	loadTime time.Duration    // totalLoadTime at the last begin
	readTime time.Duration    // totalReadTime at the last collect

	loans   loans   // of other ranks' shards
	retrier Retry   // may be nil
	standIn Helpers // replaces the idle threads; nil except in a benchmark: see ShareWith

	squares       *squareMeter // as in Contribution
	spotDigests   []uint64     // likewise
	spotCheckTime atomic.Int64 // likewise
	overflowMu    sync.Mutex
	overflow      overflow
	share         shard.Range   // the rank's microbatches in the current attempt
	fault         GradientFault // for tests

	paused          *Attempt  // whose passes have begun and not ended: see lockstep.go
	recomputedParts []uint64  // the checksum of each microbatch's parts, in a dispute with exchanges
	partFault       PartFault // for tests

	passes   passes      // of the trainer
	inCaller computation // of Compute, which thus allocates nothing

	concurrent int                 // workers that can compute at the same time
	quantized  nn.QuantizedWeights // that their workspaces share

	sharedBytes                    int64 // allotment.shared; the next fields are unused if it is 0
	equipment                      equipment
	equippedShare, equippedMachine int // the units that it was chosen for
}

// bucket is a range of blocks that is passed to the all-reduce at once.
type bucket struct {
	lo, hi  int // elements
	blocks  int32
	missing atomic.Int32 // blocks still missing a microbatch
}

// A bucket has at least minBucketBlocks blocks, so that frames are not too small, and there are at most maxBuckets, so that large models
// don't cause too many calls. With fewer buckets, those of a large model would be evicted from the L2 cache before they are sent.
const (
	minBucketBlocks = 4
	maxBuckets      = 1024
)

// NewEngine returns an engine for a number of threads, in a process that trains alone.
func NewEngine(t *Task, threads int) *Engine { return NewNodeEngine(t, threads, 1, 0) }

// NewNodeEngine returns the engine of one of some nodes, which has its data and its state already. Each thread gets a worker, as far as
// memory allows and an update has work for it. The engine leaves some bytes to the observers of epochs.
func NewNodeEngine(t *Task, threads, nodes int, observers int64) *Engine {
	spare := func() int64 { return memlimit.SpareBeside(observers) }
	return newEngine(t, threads, t.trainer.allot(t, threads, nodes, spare))
}

func newEngine(t *Task, threads int, a allotment) *Engine {
	e := &Engine{task: t, threads: threads, note: a.note, grad: exact.NewSum(t.windows, t.maxUnits())}
	e.passes = t.trainer.newPasses(a.workers)
	if !a.noGradients {
		e.rows, e.squares = newRowSums(t), newSquareMeter(t)
	}
	if !t.scheme.sumsInPlace() {
		e.Sums()
	}
	e.locks = make([]sync.Mutex, e.grad.Blocks())
	e.buckets = make([]bucket, (e.grad.Blocks()+e.bucketLen()-1)/e.bucketLen())
	for i := range e.grad.Blocks() {
		b, part := &e.buckets[i/e.bucketLen()], e.grad.Block(i)
		if b.blocks++; b.blocks == 1 {
			b.lo = part.Lo
		}
		b.hi = part.Hi
	}
	e.quantized = t.Trained.QuantizeEach(a.quantized, func(n int, do func(int)) {
		if n > 0 {
			helpers := team.New(team.Config{Threads: threads})
			defer helpers.Close()
			helpers.ParallelFor(n, do)
		}
	})
	for i := range a.workers {
		e.workers = append(e.workers, newWorker(e, i, a))
	}
	e.concurrent = min(threads, cmp.Or(a.concurrent, a.workers))
	e.sharedBytes = a.shared
	if a.shared > 0 {
		e.equip(e.equipmentFor(0, 0))
	}
	return e
}

// MemoryNote tells users what the engine does to stay within its memory. It returns "" if there is enough.
func (e *Engine) MemoryNote() string { return e.note }

// concurrentWorkers returns how many workers can compute at the same time.
func (e *Engine) concurrentWorkers() int { return e.concurrent }

func (e *Engine) bucketLen() int { return bucketLen(e.grad.Blocks()) }

// bucketLen returns the number of blocks per bucket for a gradient of the given size. The last bucket may have fewer.
func bucketLen(blocks int) int { return max(minBucketBlocks, (blocks+maxBuckets-1)/maxBuckets) }

// Sums holds the buffers of an engine that an all-reduce uses while the attempt is still being computed.
type Sums struct {
	Grad *exact.Sum // the gradient sum of this rank
	Mean []float32  // receives the mean gradient
}

// Release returns the memory of the buffers to the operating system until the next attempt. None may be running.
func (s Sums) Release() {
	if s.Grad != nil {
		pages.Release(s.Grad.Memory())
		pages.Release(s.Mean)
	}
}

// Sums returns the engine's buffers. The first call allocates a separate one for the mean gradient, so that it can arrive before the
// workers have finished.
func (e *Engine) Sums() Sums {
	if e.mean == nil {
		e.mean = pages.Float32s(SumLen(e.task))
	}
	return Sums{e.grad, e.mean}
}

// SetClock enables timing. Without a clock, the engine reports durations of 0.
func (e *Engine) SetClock(now func() time.Duration) {
	for _, w := range e.workers {
		w.now = now
	}
}

// A Retry receives the error with which a worker has failed to read samples, and may read them again. It returns the
// last result.
type Retry func(ctx context.Context, err error, again func() error) error

// SetRetry enables retries. Without them, the first error ends a computation.
func (e *Engine) SetRetry(r Retry) { e.retrier = r }

func (e *Engine) retry(ctx context.Context, err error, again func() error) error {
	if e.retrier == nil {
		return err
	}
	if err = e.retrier(ctx, err, again); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// WorkDone counts the operations that the workers have computed and the samples that they have
// loaded. As long as it grows, the engine is not stuck.
func (e *Engine) WorkDone() (sum uint64) {
	for _, w := range e.workers {
		sum += w.work.Load()
	}
	return sum + e.task.Supply.Cache.Activity().Work
}

// WaitingFor describes what a worker is blocked on, as a sentence. It returns "" if none is blocked.
func (e *Engine) WaitingFor() string {
	for _, w := range e.workers {
		if w.loading.Load() {
			return "it is waiting for samples of " + diag.DataName(e.task.Train.Info().Name)
		}
	}
	return ""
}

// totalLoadTime returns the time that workers have waited for samples, summed over the workers.
func (e *Engine) totalLoadTime() (sum time.Duration) {
	for _, w := range e.workers {
		sum += time.Duration(w.loadTime.Load())
	}
	return sum
}

// RoundTime returns the time spent converting gradients to fixed point and adding them, summed over the workers.
func (e *Engine) RoundTime() (sum time.Duration) {
	for _, w := range e.workers {
		sum += time.Duration(w.roundTime.Load())
	}
	return sum
}

// totalReadTime returns the time spent loading samples, by workers and prefetchers.
func (e *Engine) totalReadTime() (sum time.Duration) {
	for _, w := range e.workers {
		if w.prefetch != nil {
			sum += time.Duration(w.prefetch.totalCost.Load())
		}
	}
	return sum
}

// begin resets the sums for an attempt in which this rank computes the given microbatches. If ready is not nil, a worker calls
// it with each range of the gradient sum that is complete. If the attempt has paused at an exchange, begin does
// nothing.
func (e *Engine) begin(a *Attempt, share shard.Range, ready func(lo, hi int)) {
	if a == e.paused {
		return
	}
	e.Abandon()
	if HasExchanges(e.task, a) {
		e.equipFor(a, share.Len())
	}
	if HasExchanges(e.task, a) && !a.isReplay {
		a.exchanged = newExchangeRecord(e.task, a)
		e.recomputedParts = make([]uint64, len(a.exchanged.senders))
	}
	e.passes.begin(a)
	if a.Kind == Update {
		e.resetSum(a, share.Len(), ready != nil)
	}
	if a.Kind == Update && e.rows != nil {
		e.rows.reset(a)
	}
	e.share, e.ready = share, ready
	e.loans.begin(a)
	if a.ScoresPeriod {
		e.task.readPeriodAhead(a, share)
	}
	for i := range e.buckets {
		e.buckets[i].missing.Store(e.buckets[i].blocks)
	}
	for _, w := range e.workers {
		w.begin(a)
	}
	e.loadTime = e.totalLoadTime()
	e.spotDigests = make([]uint64, len(a.SpotChecks))
	e.spotCheckTime.Store(0)
	e.overflow = overflow{}
	e.squares.reset(share.Len())
}

// resetSum empties the gradient sum, in the smallest form that the attempt allows. It returns the memory of a larger form if the state is
// large, and in the first step, whose first attempt only finds the grids. Otherwise forms may alternate, and page faults would cost time.
func (e *Engine) resetSum(a *Attempt, microbatches int, open bool) {
	wasDirect, wasShort := e.grad.Direct(), e.grad.Short()
	switch {
	case a.Alone && e.task.scheme.sumsInPlace() &&
		e.grad.ResetDirect(a.GradExps, microbatches, e.task.scheme.divisor(e.task, a), e.workers[0].grads):
	case microbatches == 1 && open && e.mean != nil:
		e.grad.ResetShort(a.GradExps, e.mean)
	default:
		e.grad.Reset(a.GradExps)
	}
	shrunk := e.grad.Direct() && !wasDirect || e.grad.Short() && !wasShort
	if shrunk && (a.Step == 0 || e.task.StateBytes() > LargeState) {
		pages.Release(e.grad.Memory())
	}
}

// blockAt returns the first block of the sum that begins at or after an element, or the number of blocks.
func (e *Engine) blockAt(element int) int {
	return sort.Search(e.grad.Blocks(), func(i int) bool { return e.grad.Block(i).Lo >= element })
}

// add adds a block of a microbatch's gradient to the sum. It returns how far the block exceeds
// its grid, 0 if it fits. room is as in exact.Sum.AddBlockWith.
func (e *Engine) add(block int, g []float32, room []float64) (excess int) {
	e.locks[block].Lock()
	added, excess := e.grad.AddBlockWith(room, block, g)
	e.locks[block].Unlock()
	e.added(block, added)
	return excess
}

// added reports a bucket as ready if a block's number of terms completes it.
func (e *Engine) added(block, terms int) {
	if e.ready == nil || terms < e.share.Len() {
		return
	}
	if b := &e.buckets[block/e.bucketLen()]; b.missing.Add(-1) == 0 {
		e.ready(b.lo, b.hi)
		runtime.Gosched() // let the sender run while the bucket is in the cache
	}
}

// collect merges what the workers have computed. The result is valid until the next begin.
func (e *Engine) collect(ctx context.Context, a *Attempt, parallel ParallelFor) (Contribution, error) {
	first := e.workers[0]
	for _, w := range e.workers[1:] {
		if first.count == 0 {
			first = w
		}
	}
	c := Contribution{
		Count: first.count, IDSum: first.idSum, Grad: e.grad, Scalars: first.scalars[a.Kind], Mean: e.mean,
		Threads: e.concurrentWorkers(), Input: e.input(),
		SpotDigests: e.spotDigests, SpotCheckTime: time.Duration(e.spotCheckTime.Load()), overflow: e.overflow, nextCosts: first.nextCosts(a, e.share),
	}
	c.DataWait, c.squares = e.longestWait(), e.squares
	if a.exchanged != nil {
		c.exchanges = e.exchangeReport(a)
	}
	if a.Kind == Update && e.rows != nil {
		c.Rows = e.rows
		c.Rows.encode(a, parallel)
	}
	switch {
	case a.Kind == Update && e.grad.Direct():
		c.Mean = e.grad.Mean()
	case c.Mean == nil, a.Alone && e.task.scheme.sumsInPlace():
		c.Mean = first.grads // no all-reduce has begun to use e.mean, whose pages stay untouched
	}
	for _, w := range e.workers {
		c.found.add(w.found)
		if w == first || w.count == 0 {
			continue
		}
		c.Count += w.count
		c.IDSum += w.idSum
		c.Scalars.Merge(w.scalars[a.Kind])
	}
	return e.passes.collect(ctx, e.workers[0], a, c)
}

func (e *Engine) input() Input {
	before := e.readTime
	e.readTime = e.totalReadTime()
	waited := (e.totalLoadTime() - e.loadTime) / time.Duration(e.concurrentWorkers())
	return Input{Waited: waited, Read: e.readTime - before}
}

// firstOfNextStep returns the microbatch that worker i will probably compute first in the step after an attempt.
func (e *Engine) firstOfNextStep(a *Attempt, i int) microbatch {
	if a.fed != nil { // the next batch is not known
		return microbatch{}
	}
	if a.Kind != Update || a.Order != nil { // the next step's work is reassigned to the ranks
		return microbatch{}
	}
	t := e.task
	next := t.firstMicrobatch(Update, a.Step+UpdateSteps(t, a.Step), e.share.Lo+i)
	if e.loans.borrows(t, next) { // another rank will compute it
		return microbatch{}
	}
	return next
}

// Compute computes the units in r (see Attempt.Unit) with one worker, in the caller's goroutine. ready is as
// in Pool.Compute.
func (e *Engine) Compute(ctx context.Context, a *Attempt, r shard.Range, params []float32, ready func(lo, hi int)) (Contribution, error) {
	e.begin(a, r, ready)
	e.inCaller = computation{ctx: ctx, attempt: a, params: params, checks: a.extraSpotChecks(e.task, r)}
	defer func() { e.inCaller = computation{} }() // it would keep the parameters alive
	return e.run(&e.inCaller, callerThread{e})
}

// run computes a contribution that has begun.
func (e *Engine) run(c *computation, t threads) (Contribution, error) {
	if exchange, err := e.passes.compute(e, c, t); exchange != nil || err != nil {
		return Contribution{Exchange: exchange}, err
	}
	return e.collect(c.ctx, c.attempt, t.ParallelFor)
}

// callerThread is the goroutine that has called Engine.Compute.
type callerThread struct{ *Engine }

func (callerThread) ParallelFor(n int, do func(i int)) { Sequential(n, do) }

func (e callerThread) runWorkers(c *computation) (exchange []byte, err error) {
	a, left := c.attempt, e.share
	if HasExchanges(e.task, a) {
		e.startPasses(a, c.params)
		if exchange, err := e.computeInLockstep(c.ctx, a, resumeInOrder); exchange != nil || err != nil {
			return exchange, err
		}
		left = shard.Range{}
	}
	w := e.workers[0]
	w.ctx = c.ctx
	for i := left.Lo; i < left.Hi; i++ {
		if _, err := w.take(a, a.Unit(i), w.fused.microbatches, c.params, microbatch{}); err != nil {
			return nil, err
		}
	}
	if _, err := w.flush(c.params); err != nil {
		return nil, err
	}
	for _, mb := range c.checks {
		if err := w.spotCheck(c.ctx, a, mb, c.params); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
