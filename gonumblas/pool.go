package gonumblas

import (
	"runtime"
	"sync/atomic"
	"time"
)

// workerPool distributes the parts of matrix products among worker goroutines. Waking a goroutine takes as long as a small product, so
// an idle worker polls briefly for the next product before it exits.
type workerPool struct {
	free   atomic.Int32 // polling workers that no product has claimed
	offers chan *job    // one job for each claimed worker
}

var helpers = workerPool{offers: make(chan *job, 1024)}

// pollTime is how long a worker polls for work, and the caller for the end of the last part.
const pollTime = 100 * time.Microsecond

// job is a matrix product split into parts. Any idle worker takes the next part.
type job struct {
	do    func(part int)
	parts int32
	next  atomic.Int32  // the first unclaimed part
	left  atomic.Int32  // number of unfinished parts
	done  chan struct{} // receives a value when all parts are finished
}

// run calls do for each part and returns when all are finished. If workers must be woken first, it splits the work into late parts
// instead. These are smaller, so the caller can compute those that the workers don't reach in time.
func (c *workerPool) run(helpers, parts, late int, do func(part, parts int)) {
	claimed := 0
	for claimed < helpers && c.claim() {
		claimed++
	}
	if claimed < helpers {
		parts = late
	}
	j := &job{parts: int32(parts), done: make(chan struct{}, 1), do: func(p int) { do(p, parts) }}
	j.left.Store(j.parts)
	for range claimed {
		c.offers <- j
	}
	for range helpers - claimed {
		go c.help(j)
	}
	j.work()
	if !await(func() bool { return j.left.Load() == 0 }) {
		<-j.done
	}
}

// work computes parts until none is left.
func (j *job) work() {
	for {
		p := j.next.Add(1) - 1
		if p >= j.parts {
			return
		}
		j.do(int(p))
		if j.left.Add(-1) == 0 {
			j.done <- struct{}{}
		}
	}
}

// claim reserves a polling worker, if there is one.
func (c *workerPool) claim() bool {
	for {
		n := c.free.Load()
		if n == 0 {
			return false
		}
		if c.free.CompareAndSwap(n, n-1) {
			return true
		}
	}
}

// help works on j, and then on any job that arrives while it polls.
func (c *workerPool) help(j *job) {
	for j != nil {
		j.work()
		if int(c.free.Load()) >= runtime.GOMAXPROCS(0)-1 {
			return // enough other workers are polling
		}
		c.free.Add(1)
		j = nil
		await(func() bool {
			select {
			case j = <-c.offers:
			default:
			}
			return j != nil
		})
		if j == nil && !c.claim() {
			j = <-c.offers // another goroutine has claimed this worker
		}
	}
}

// await polls a condition for at most pollTime. It yields to other goroutines between polls.
func await(happened func() bool) bool {
	for start := time.Now(); time.Since(start) < pollTime; runtime.Gosched() {
		for range 50 {
			if happened() {
				return true
			}
		}
	}
	return false
}
