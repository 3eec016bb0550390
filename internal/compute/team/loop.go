package team

import (
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// loop distributes the parts of successive parallel loops by work stealing. The parts are divided into lanes, one per thread. A
// thread takes parts from the front of its own lane, and then steals from the back of the others:
//
//	lane 0   0 1 2 3      lane 1   4 5 6 7
//	         ► ► ► ►               ► ► ► ◄     thread 0 was faster
//
// So a thread gets the same rows in successive loops and finds them in its cache, and threads compete only at the end.
//
// A thread may still be looking at the lanes when the next loop opens. It then takes a part of that one, which is why it reads do only
// after it has a part.
type loop struct {
	width atomic.Int32 // lanes in use; 0 between loops
	lanes []lane
	do    func(s *kernel.Scratch, part int)

	_       linePad
	left    atomic.Int64  // parts that are not done
	waiting atomic.Bool   // close sleeps, or is about to
	ended   chan struct{} // wakes it; may hold a value from an earlier loop
	_       linePad
}

// lane is a range of unclaimed parts.
type lane struct {
	parts atomic.Uint64 // first<<32 | end
	_     linePad
}

func newLoop(threads int) *loop {
	return &loop{lanes: make([]lane, threads), ended: make(chan struct{}, 1)}
}

// open begins a loop.
func (l *loop) open(threads, parts int, do func(s *kernel.Scratch, part int)) {
	l.do = do
	l.left.Store(int64(parts))
	for i := range uint64(threads) {
		first, end := uint64(parts)*i/uint64(threads), uint64(parts)*(i+1)/uint64(threads)
		l.lanes[i].parts.Store(first<<32 | end)
	}
	l.width.Store(int32(threads))
}

// work computes parts until all are taken, and reports whether it got any.
func (l *loop) work(s *kernel.Scratch, thread int) bool {
	width, done := int(l.width.Load()), int64(0)
	for i := range width {
		lane := &l.lanes[(thread+i)%width]
		for part, ok := lane.take(i == 0); ok; part, ok = lane.take(i == 0) {
			l.do(s, part)
			done++
		}
	}
	if done > 0 && l.left.Add(-done) == 0 && l.waiting.Load() {
		select {
		case l.ended <- struct{}{}:
		default:
		}
	}
	return done > 0
}

// take removes the first or the last part of a lane.
func (l *lane) take(front bool) (part int, ok bool) {
	for {
		old := l.parts.Load()
		first, end := uint32(old>>32), uint32(old)
		switch {
		case first == end:
			return 0, false
		case front && l.parts.CompareAndSwap(old, old+1<<32):
			return int(first), true
		case !front && l.parts.CompareAndSwap(old, old-1):
			return int(end - 1), true
		}
	}
}

// close waits until all parts are done. All of them must be taken.
func (l *loop) close(wait *spinner, poll bool) {
	l.width.Store(0)
	done := func() bool { return l.left.Load() == 0 }
	if !done() && !(poll && wait.poll(done)) {
		l.waiting.Store(true)
		for !done() {
			wait.sleep(l.ended)
		}
		l.waiting.Store(false)
	}
	wait.found()
	l.do = nil
}
