package team

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/sys/clock"
	"github.com/dlnode/dlnode/internal/sys/cores"
)

// spinner polls for an event that another thread will trigger soon. Waking a sleeping thread takes 50 µs or more, which is longer
// than many loops, and the scheduler may then move it to another CPU with a cold cache.
//
// If processes share the CPUs, the other thread may not be running, and polling delays it further. Under a CPU quota, polling
// consumes the quota. So a search, from the first poll until work is found, is free only if it succeeds within shortSearch. All
// other polling is charged to a credit, which grows with its income.
type spinner struct {
	income  *income
	credit  time.Duration
	earned  time.Duration // the income so far
	started time.Time     // of the search; zero if there is none
	limit   time.Duration // of the search
	spent   time.Duration // by the search
}

const (
	shortSearch = 150 * time.Microsecond // longer than most work between two loops
	reserve     = 2 * time.Millisecond   // credit that only short searches may use
	maxCredit   = 8 * time.Millisecond
	creditShare = 8                // 1/creditShare of a thread's CPU time becomes credit
	countEvery  = time.Millisecond // asking for the CPU time is a system call
)

// poll begins or continues a search. It returns true as soon as ready does, and false if the search is given up.
func (l *spinner) poll(ready func() bool) bool {
	if l.started.IsZero() {
		now := clock.Now()
		total := l.income.total(now)
		l.credit, l.earned = min(l.credit+total-l.earned, maxCredit), total
		if l.credit < shortSearch {
			return false
		}
		l.started, l.limit = now, max(shortSearch, l.credit-reserve)
	}
	for l.spent = clock.Since(l.started); l.spent < l.limit; l.spent = clock.Since(l.started) {
		for range 8 {
			if ready() {
				return true
			}
			pause()
		}
	}
	l.end(l.limit)
	return false
}

// found ends a search with success.
func (l *spinner) found() { l.end(max(0, l.spent-shortSearch)) }

// end ends the search, if there is one, and charges price to the credit.
func (l *spinner) end(price time.Duration) {
	l.credit, l.started, l.spent = l.credit-price, time.Time{}, 0
}

// sleep ends a search and waits for a channel. The income during the wait goes only to the threads that are awake.
func (l *spinner) sleep(wake <-chan struct{}) {
	l.found()
	<-wake
	l.earned = l.income.total(clock.Now())
}

// income is the credit that each thread of a team receives: a small fraction of the CPU time of a thread that is awake.
// Sleeping threads use no CPU time, and don't count. One thread at a time asks the system, since that takes longer the
// more threads a process has.
type income struct {
	awake func() int

	sum     atomic.Int64  // so far, as a time.Duration
	mu      sync.Mutex    // guards the rest
	counted time.Time     // when sum grew last
	used    time.Duration // CPU time of the process by then
}

// total returns the income so far. If the system doesn't report CPU time, it uses the wall clock.
func (c *income) total(now time.Time) time.Duration {
	if !c.mu.TryLock() {
		return time.Duration(c.sum.Load())
	}
	defer c.mu.Unlock()
	if passed := now.Sub(c.counted); passed >= countEvery {
		used := cores.CPUTime()
		each := passed
		if used > 0 {
			each = (used - c.used) / time.Duration(max(1, c.awake()))
		}
		c.sum.Add(int64(min(each/creditShare, maxCredit)))
		c.counted, c.used = now, used
	}
	return time.Duration(c.sum.Load())
}
