package step

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/shard"
)

// Pool runs the workers of an Engine, one thread each. An idle worker takes the next unit of work; the assignment doesn't affect the sums.
// Threads without a unit help the workers that have one, and between computations they run parallel loops (ParallelFor).
//
// If loading is slow, a goroutine per worker prefetches its next microbatch: of this attempt or, after the last one, of the next step.
// Samples in memory are prefetched only if a CPU is spare.
type Pool struct {
	engine   *Engine
	team     *team.Team
	started  chan func()    // computations of Compute
	anchor   team.Anchor    // of the goroutine that receives from started
	reserved []atomic.Int64 // the microbatch that each worker computes next, or none; an idle worker may take it over
	busy     atomic.Bool    // a computation of Compute is running
	retired  atomic.Bool    // Retire has dropped the memory of the workers
	runner   sync.WaitGroup // of the goroutine that receives from started
	wg       sync.WaitGroup // of the prefetchers
}

// none stands for no microbatch.
const none = -1

// computation is a contribution that is being computed.
type computation struct {
	ctx         context.Context
	attempt     *Attempt
	params      []float32
	lo, hi      int64        // this rank's microbatches, as positions in Attempt.Order like all indices in this file
	workers     int          // that it needs
	fused       int          // the most units that a worker computes in one pass, so that other workers get their part
	next        atomic.Int64 // microbatches from here to hi are neither reserved nor computed
	checks      []int        // spot checks outside these microbatches
	checksTaken atomic.Int32
	progress    func(units int) // receives unitsDone; may be nil
	mu          sync.Mutex      // guards unitsDone and err
	unitsDone   int
	err         error
	failed      atomic.Bool // err is set
}

// NewPool starts the threads of an engine. The caller closes the pool.
func NewPool(e *Engine) *Pool { return newPool(e, team.Config{Threads: e.threads}) }

// newPool is like NewPool with a configured team, which must have the threads of Engine.concurrentWorkers.
func newPool(e *Engine, c team.Config) *Pool {
	p := &Pool{engine: e, team: team.New(c), started: make(chan func(), 1)}
	p.reserved = make([]atomic.Int64, e.concurrentWorkers())
	prefetchTurns := make(chan struct{}, len(p.reserved))
	for i, w := range e.workers {
		w.setSubmitter(p.team.Submitter(i % len(p.reserved)))
		w.prefetch = newPrefetcher(e.task)
		w.prefetch.buffer.work, w.prefetch.hasCPU = &w.work, p.team.HasSpareCPU()
		w.prefetch.buffer.loans, w.prefetch.turns = &e.loans, prefetchTurns
		p.wg.Go(w.prefetch.run)
	}
	p.runner.Go(func() {
		defer p.anchor.Release()
		for compute := range p.started {
			compute()
		}
	})
	return p
}

// ParallelFor is a [ParallelFor] on the caller's thread and those of the pool that are free.
func (p *Pool) ParallelFor(n int, do func(i int)) { p.team.ParallelFor(n, do) }

// Compute starts computing the microbatches in r. It calls ready as described at Engine.begin, and done once, from another goroutine. The
// next computation must not start before that.
func (p *Pool) Compute(ctx context.Context, a *Attempt, r shard.Range, params []float32, ready func(lo, hi int), done func(Contribution, error)) {
	p.team.Linger(a.Alone) // otherwise the all-reduce needs a CPU, too
	c := p.begin(ctx, a, r, params, ready)
	p.busy.Store(true)
	p.started <- func() {
		began := time.Now()
		part, err := p.engine.run(c, p)
		mayAnchor := !p.engine.task.mayExchange() // see lockstep.go
		if mayAnchor && a.Alone && p.team.HasSpareCPU() && time.Since(began) >= team.TimeSlice {
			p.anchor.Hold()
		} else {
			p.anchor.Release() // the all-reduce and short steps switch goroutines often
		}
		p.busy.Store(false)
		done(part, err)
	}
}

// Retire drops the gradients and activations of a pool that will not compute again, unless it is still computing. It returns the bytes
// that have become garbage, so 0 if the pool is already retired. ParallelFor remains usable.
func (p *Pool) Retire() (garbage int) {
	if p.busy.Load() || p.retired.Swap(true) {
		return 0
	}
	p.engine.Abandon()
	Sums{p.engine.grad, p.engine.mean}.Release()
	for _, w := range p.engine.workers {
		for _, s := range w.slots {
			pages.Release(s.grads)
			s.virtual = nil
		}
		if w.ws != nil {
			garbage += w.ws.Bytes()
		}
		w.ws = nil
	}
	return garbage + p.engine.passes.release()
}

// computeAndWait is the blocking form of Compute. Without exchanges, the caller's goroutine is the first thread.
func (p *Pool) computeAndWait(
	ctx context.Context, a *Attempt, r shard.Range, params []float32,
) (part Contribution, err error) {
	p.team.Linger(true)
	c := p.begin(ctx, a, r, params, nil)
	if !HasExchanges(p.engine.task, a) {
		return p.engine.run(c, p)
	}
	done := make(chan struct{})
	p.started <- func() { // the caller may be locked to its thread: see lockstep.go
		part, err = p.engine.run(c, p)
		close(done)
	}
	<-done
	return part, err
}

func (p *Pool) runWorkers(c *computation) (exchange []byte, err error) {
	if a := c.attempt; HasExchanges(p.engine.task, a) {
		if a.InGroup {
			// The runtime may have given a sender to another thread on this CPU. Until that runs, all other ranks wait
			// for this rank's last part, and then this one waits for them.
			yieldToSenders()
			samehost.Yield()
		}
		p.engine.startPasses(a, c.params)
		if exchange, err := p.engine.computeInLockstep(c.ctx, a, p.resumeOnThreads); exchange != nil || err != nil {
			return exchange, err
		}
	}
	p.team.Tasks(c.workers, func(i int) { p.work(p.engine.workers[i], c) })
	return nil, c.err
}

// begin prepares a computation. Each of its workers has its first microbatch reserved: worker i takes number i, so that
// it can be loaded before the step begins.
func (p *Pool) begin(
	ctx context.Context, a *Attempt, r shard.Range, params []float32, ready func(lo, hi int),
) *computation {
	p.engine.begin(a, r, ready)
	c := &computation{ctx: ctx, attempt: a, params: params, lo: int64(r.Lo), hi: int64(r.Hi)}
	c.checks = a.extraSpotChecks(p.engine.task, r)
	if HasExchanges(p.engine.task, a) { // runWorkers computes the share in lockstep, and leaves only the spot checks
		c.hi, r = c.lo, shard.Range{}
	}
	workers := max(1, min(len(p.reserved), r.Len()+len(c.checks)))
	c.workers = workers
	c.fused = min(p.engine.workers[0].fused.microbatches, (r.Len()+workers-1)/workers)
	for i := range p.reserved {
		p.reserved[i].Store(none)
		if first := c.lo + int64(i); i < workers && first < c.hi {
			p.reserved[i].Store(first)
		}
	}
	c.next.Store(c.lo + int64(workers))
	return c
}

// work is one worker's part of a computation.
func (p *Pool) work(w *worker, c *computation) {
	w.ctx = c.ctx
	if w.task.mayExchange() { // another thread may have run the worker last
		w.setSubmitter(p.team.Submitter(w.index))
	}
	if !c.attempt.Alone {
		yieldToSenders()
	}
	for mb := p.claim(w.index, c); mb != none && !c.failed.Load(); mb = p.claim(w.index, c) {
		c.count(w.take(c.attempt, c.attempt.Unit(int(mb)), c.fused, c.params, p.reserveNext(w.index, c)))
	}
	if !c.failed.Load() {
		c.count(w.flush(c.params))
	}
	for i := int(c.checksTaken.Add(1)) - 1; i < len(c.checks) && !c.failed.Load(); i = int(c.checksTaken.Add(1)) - 1 {
		if err := w.spotCheck(c.ctx, c.attempt, c.checks[i], c.params); err != nil {
			c.fail(err)
		}
	}
}

// yieldToSenders lets other goroutines run before this one occupies its processor for tens of milliseconds, above all those that send the
// last frames of the previous all-reduce, which other nodes wait for. It yields several times because one may wake another.
func yieldToSenders() {
	for range 4 {
		runtime.Gosched()
	}
}

// claim returns the microbatch that worker i computes now, or none: the one reserved for it,
// else the next free one, else one that is reserved for another worker.
func (p *Pool) claim(i int, c *computation) int64 {
	if mb := p.reserved[i].Swap(none); mb != none {
		return mb
	}
	if mb := c.takeFree(); mb != none {
		return mb
	}
	for k := range p.reserved {
		if mb := p.reserved[k].Swap(none); mb != none {
			return mb
		}
	}
	return none
}

// takeFree returns a microbatch that is neither reserved nor computed, or none.
func (c *computation) takeFree() int64 {
	if mb := c.next.Add(1) - 1; mb < c.hi {
		return mb
	}
	return none
}

// reserveNext reserves a microbatch for worker i and returns it for prefetching. If none is left, it returns the one that the worker will
// probably compute first in the next step.
func (p *Pool) reserveNext(i int, c *computation) microbatch {
	a, t := c.attempt, p.engine.task
	if mb := c.takeFree(); mb != none {
		p.reserved[i].Store(mb)
		return a.firstMicrobatch(t, a.Unit(int(mb)))
	}
	return p.engine.firstOfNextStep(a, i)
}

// count reports the progress after some units of work, or their failure.
func (c *computation) count(units int, err error) {
	if err != nil {
		c.fail(err)
	}
	if c.progress == nil || err != nil || units == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unitsDone += units
	c.progress(c.unitsDone)
}

func (c *computation) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = err
	}
	c.failed.Store(true)
}

// Close stops the workers, and waits for a computation that is still running. The caller should cancel that first.
func (p *Pool) Close() {
	close(p.started)
	p.runner.Wait()
	p.engine.Abandon()
	for _, w := range p.engine.workers {
		w.prefetch.close()
	}
	p.wg.Wait()
	p.team.Close()
}
