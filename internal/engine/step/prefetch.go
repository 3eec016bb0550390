package step

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/compute/team"
)

// prefetcher loads a worker's next microbatch in its own goroutine (run). The worker calls all other methods. A misprediction or a failed
// load only costs time: the worker then loads the microbatch itself.
type prefetcher struct {
	buffer    *samples
	loading   microbatch // the pending request; zero if there is none
	requests  chan microbatch
	done      chan struct{}   // receives a value after each request
	ctx       context.Context // cancels the current request
	cancel    context.CancelFunc
	lastCost  time.Duration // load time of the last microbatch, in either goroutine
	totalCost atomic.Int64  // total load time, as a time.Duration
	minCost   time.Duration // minPrefetchCost, except in tests
	turns     chan struct{} // holds a value for each prefetcher of the pool that is loading, at most one per thread
	hasCPU    bool          // a CPU is spare, so prefetching also helps for samples in memory
}

// minPrefetchCost is the load time above which prefetching helps. Waking a goroutine and having the samples in another core's cache costs
// tens of microseconds, more than loading a few images from memory.
const minPrefetchCost = 200 * time.Microsecond

func newPrefetcher(t *Task) *prefetcher {
	p := &prefetcher{buffer: newSamples(t), requests: make(chan microbatch, 1), done: make(chan struct{}, 1), minCost: minPrefetchCost}
	p.turns = make(chan struct{}, 1)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// run serves requests until close.
func (p *prefetcher) run() {
	for mb := range p.requests {
		select {
		case p.turns <- struct{}{}:
			p.buffer.ctx = p.ctx
			_ = p.load(p.buffer, mb) // the worker loads it again and gets the error itself
			<-p.turns
		case <-p.ctx.Done():
		}
		p.done <- struct{}{}
	}
}

// load loads a microbatch into s, and measures how long that takes.
func (p *prefetcher) load(s *samples, mb microbatch) error {
	start := time.Now()
	err := s.load(mb)
	p.lastCost = time.Since(start)
	p.totalCost.Add(int64(p.lastCost))
	return err
}

// worthwhile reports whether the next microbatch should be prefetched. No request may be running.
func (p *prefetcher) worthwhile() bool { return p.lastCost >= p.minCost }

// request starts loading mb, unless it is zero or already in the buffer.
func (p *prefetcher) request(mb microbatch) {
	if mb == (microbatch{}) || p.await(nil, mb) {
		return
	}
	p.loading = mb
	p.requests <- mb
}

// await ends the current request and reports whether the buffer then holds mb. It waits for a
// request of mb until cancelled is closed, and cancels a request of anything else.
func (p *prefetcher) await(cancelled <-chan struct{}, mb microbatch) bool {
	if p.loading == (microbatch{}) {
		return p.buffer.loaded == mb
	}
	done := false
	if p.loading == mb {
		select {
		case <-p.done:
			done = true
		case <-cancelled:
		}
	}
	if !done {
		p.cancel()
		<-p.done
		p.ctx, p.cancel = context.WithCancel(context.Background())
	}
	p.loading = microbatch{}
	return p.buffer.loaded == mb
}

// awaitWithHelp is like await, but lets idle threads help with the request through the worker's submitter.
func (p *prefetcher) awaitWithHelp(submitter *team.Submitter, cancelled <-chan struct{}, mb microbatch) bool {
	p.buffer.helpers.Store(submitter)
	defer p.buffer.helpers.Store(nil)
	return p.await(cancelled, mb)
}

// close cancels the current request and ends run.
func (p *prefetcher) close() {
	p.cancel()
	close(p.requests)
}
