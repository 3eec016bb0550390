package step

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/compute/team"
)

// prefetcher loads the next microbatch of a worker in a goroutine of its own (run). The worker
// calls all other methods. A wrong guess or a failed load costs time and nothing else: the
// worker then loads what it needs itself.
type prefetcher struct {
	buffer    *samples
	loading   microbatch // what was requested and not awaited yet; zero if nothing is
	requests  chan microbatch
	done      chan struct{}   // gets a value after each request
	ctx       context.Context // cancels the current request
	cancel    context.CancelFunc
	lastCost  time.Duration // time that the last microbatch took to load, in either goroutine
	totalCost atomic.Int64  // of all, as a time.Duration
	minCost   time.Duration // minPrefetchCost, but for tests
	hasCPU    bool          // no worker needs the CPU that it runs on, so it pays for samples in memory, too
}

// minPrefetchCost is the loading time from which on another goroutine should do it. To wake it
// up, and to have the samples in the cache of another core, costs some tens of microseconds:
// more than loading a few images that are in memory.
const minPrefetchCost = 200 * time.Microsecond

func newPrefetcher(t *Task) *prefetcher {
	p := &prefetcher{buffer: newSamples(t), requests: make(chan microbatch, 1), done: make(chan struct{}, 1), minCost: minPrefetchCost}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// run serves requests until close.
func (p *prefetcher) run() {
	for mb := range p.requests {
		p.buffer.ctx = p.ctx
		_ = p.load(p.buffer, mb) // the worker loads it again and gets the error itself
		p.done <- struct{}{}
	}
}

// load loads a microbatch into s, and measures how long that takes.
func (p *prefetcher) load(s *samples, mb microbatch) error {
	begun := time.Now()
	err := s.load(mb)
	p.lastCost = time.Since(begun)
	p.totalCost.Add(int64(p.lastCost))
	return err
}

// pays reports whether the next microbatch should be requested. No request may be running.
func (p *prefetcher) pays() bool { return p.lastCost >= p.minCost }

// request has a microbatch loaded, unless it is in the buffer already or is none.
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

// hurry is await for a worker with a seat, at which the request gets the help of free threads meanwhile.
func (p *prefetcher) hurry(seat *team.Seat, cancelled <-chan struct{}, mb microbatch) bool {
	p.buffer.helpers.Store(seat)
	defer p.buffer.helpers.Store(nil)
	return p.await(cancelled, mb)
}

// close cancels the current request and ends run.
func (p *prefetcher) close() {
	p.cancel()
	close(p.requests)
}
