package step

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/shard"
)

// Pool runs the workers of an Engine, each in a goroutine of its own. A worker that is free
// takes the next microbatch: which worker computes which one doesn't change the sums. Between
// computations the workers run parallel loops (ParallelFor).
//
// Each worker has a second goroutine that loads the samples of its next microbatch, if that
// takes long enough: of this attempt or, after the last one, of the next step. For samples in memory
// it does so only if there is a CPU for it.
type Pool struct {
	engine   *Engine
	tasks    []chan *computation // of each worker; nil asks it to take part in a parallel loop
	reserved []atomic.Int64      // the microbatch that each worker computes next, or none; an idle worker may take it over
	wg       sync.WaitGroup
	loop     parallelLoop
	room     bool         // each worker can have a CPU
	looks    atomic.Bool  // workers may look for tasks before they sleep
	looking  atomic.Int32 // workers that do
	caller   lookout      // of computeAndWait
}

// none stands for no microbatch.
const none = -1

// computation is a contribution that is being computed.
type computation struct {
	ctx         context.Context
	attempt     *Attempt
	params      []float32
	lo, hi      int64        // the microbatches of this rank
	next        atomic.Int64 // microbatches from here to hi are neither reserved nor computed
	checks      []int        // spot checks beside them
	checksBegun atomic.Int32
	working     atomic.Int32 // workers that have not finished
	mu          sync.Mutex   // of err
	err         error
	failed      atomic.Bool // err is set
	done        func(Contribution, error)
}

// NewPool starts the workers of an engine. The caller closes the pool.
func NewPool(e *Engine) *Pool {
	p := &Pool{engine: e, reserved: make([]atomic.Int64, len(e.workers)), loop: newParallelLoop()}
	cpus := min(runtime.GOMAXPROCS(0), runtime.NumCPU())
	p.room = len(e.workers) <= cpus
	for _, w := range e.workers {
		tasks := make(chan *computation, 1)
		p.tasks = append(p.tasks, tasks)
		w.prefetch = newPrefetcher(e.task)
		w.prefetch.buffer.work, w.prefetch.hasCPU = &w.work, len(e.workers) < cpus
		p.wg.Go(w.prefetch.run)
		p.wg.Go(func() {
			defer w.prefetch.close()
			for c, ok := <-tasks; ok; c, ok = p.nextTask(w, tasks) {
				if c == nil {
					p.loop.run()
				} else {
					p.work(w, c)
				}
			}
		})
	}
	return p
}

// nextTask waits for a worker's next task. ok is false if there will be none.
func (p *Pool) nextTask(w *worker, tasks <-chan *computation) (c *computation, ok bool) {
	if p.looks.Load() && !w.prefetch.busy() {
		p.looking.Add(1)
		c, ok, found := look(&w.lookout, tasks)
		p.looking.Add(-1)
		if found {
			return c, ok
		}
	}
	c, ok = <-tasks
	return c, ok
}

// await waits for a channel whose sender is computing.
func (p *Pool) await(l *lookout, done <-chan struct{}) {
	if p.looks.Load() {
		if _, _, found := look(l, done); found {
			return
		}
	}
	<-done
}

// Compute starts to compute the microbatches in r. It calls ready as Engine.begin says, and
// done once, from the worker that finishes last. Only then may the next computation start.
func (p *Pool) Compute(ctx context.Context, a *Attempt, r shard.Range, params []float32, ready func(lo, hi int), done func(Contribution, error)) {
	p.looks.Store(false) // the goroutine that waits for done needs a CPU, too
	c, workers := p.begin(ctx, a, r, params, ready, done)
	for _, tasks := range p.tasks[:workers] {
		tasks <- c
	}
}

// computeAndWait is Compute, but returns the contribution. The caller's goroutine works as the first worker.
func (p *Pool) computeAndWait(ctx context.Context, a *Attempt, r shard.Range, params []float32) (part Contribution, err error) {
	p.looks.Store(p.room)
	done := make(chan struct{}, 1)
	c, workers := p.begin(ctx, a, r, params, nil, func(got Contribution, failed error) {
		part, err = got, failed
		done <- struct{}{}
	})
	for _, tasks := range p.tasks[1:workers] {
		tasks <- c
	}
	p.work(p.engine.workers[0], c)
	p.await(&p.caller, done)
	return part, err
}

// begin prepares a computation and returns how many workers it needs. Each has its first
// microbatch reserved: worker i takes number i, so that it can be loaded before the step begins.
func (p *Pool) begin(ctx context.Context, a *Attempt, r shard.Range, params []float32, ready func(lo, hi int), done func(Contribution, error)) (c *computation, workers int) {
	p.engine.begin(a, r.Len(), ready)
	c = &computation{ctx: ctx, attempt: a, params: params, lo: int64(r.Lo), hi: int64(r.Hi), checks: a.extraSpotChecks(p.engine.task, r), done: done}
	workers = max(1, min(len(p.tasks), r.Len()+len(c.checks)))
	for i := range p.reserved {
		p.reserved[i].Store(none)
		if first := c.lo + int64(i); i < workers && first < c.hi {
			p.reserved[i].Store(first)
		}
	}
	c.next.Store(c.lo + int64(workers))
	c.working.Store(int32(workers))
	return c, workers
}

// work is one worker's part of a computation.
func (p *Pool) work(w *worker, c *computation) {
	w.ctx = c.ctx
	if !c.attempt.Alone {
		yieldToSenders()
	}
	for mb := p.claim(w.index, c); mb != none && !c.failed.Load(); mb = p.claim(w.index, c) {
		if err := w.computeUnit(c.attempt, int(mb), c.params, p.reserveNext(w.index, c)); err != nil {
			c.fail(err)
			break
		}
	}
	for i := int(c.checksBegun.Add(1)) - 1; i < len(c.checks) && !c.failed.Load(); i = int(c.checksBegun.Add(1)) - 1 {
		if err := w.spotCheck(c.ctx, c.attempt, c.checks[i], c.params); err != nil {
			c.fail(err)
		}
	}
	if c.working.Add(-1) > 0 {
		return
	}
	if c.err != nil {
		c.done(Contribution{}, c.err)
		return
	}
	c.done(p.engine.collect(c.attempt), nil)
}

// yieldToSenders lets other goroutines run before this one occupies its processor for some
// ten milliseconds: above all those that send the end of the last all-reduce, for which the
// other nodes wait. One may wake another, hence several times.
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

// reserveNext reserves a microbatch for worker i, and returns the one to load now: that one,
// or, if none is left, the one that the worker probably begins the next step with.
func (p *Pool) reserveNext(i int, c *computation) microbatch {
	a, t := c.attempt, p.engine.task
	if mb := c.takeFree(); mb != none {
		p.reserved[i].Store(mb)
		return t.firstMicrobatch(a.Kind, a.Step, int(mb))
	}
	if a.Kind != Update {
		return microbatch{}
	}
	return t.firstMicrobatch(Update, a.Step+UpdateSteps(t, a.Step), int(c.lo)+i)
}

func (c *computation) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = err
	}
	c.failed.Store(true)
}

// Close ends the workers. No computation may be running.
func (p *Pool) Close() {
	for _, tasks := range p.tasks {
		close(tasks)
	}
	p.wg.Wait()
}
