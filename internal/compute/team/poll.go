package team

import (
	"time"

	"github.com/dlnode/dlnode/internal/sys/cputime"
)

// spinner polls for an event that another thread will trigger soon. Waking a sleeping thread takes 50 µs or more, which is longer
// than many loops, and the scheduler may then move it to another CPU with a cold cache.
//
// If processes share the CPUs, the other thread may not be running, and polling delays it further. Under a CPU quota, polling
// consumes the quota. So a search, from the first poll until work is found, is free only if it succeeds within shortSearch. All
// other polling is charged to a credit, which grows by a small fraction of the process's CPU time.
type spinner struct {
	threads int // that share the CPU time
	credit  time.Duration
	counted time.Time     // when credit was given last
	used    time.Duration // CPU time of the process by then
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
		now := time.Now()
		l.earn(now)
		if l.credit < shortSearch {
			return false
		}
		l.started, l.limit = now, max(shortSearch, l.credit-reserve)
	}
	for l.spent = time.Since(l.started); l.spent < l.limit; l.spent = time.Since(l.started) {
		for range 32 {
			if ready() {
				return true
			}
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

// sleep ends a search and waits for a channel.
func (l *spinner) sleep(wake <-chan struct{}) {
	l.found()
	<-wake
}

// earn credits a fraction of the CPU time used since the last call. If the system doesn't report CPU time, it uses the wall clock.
func (l *spinner) earn(now time.Time) {
	passed := now.Sub(l.counted)
	if passed < countEvery {
		return
	}
	used := cputime.Used()
	each := passed
	if used > 0 {
		each = (used - l.used) / time.Duration(l.threads)
	}
	l.credit, l.counted, l.used = min(l.credit+each/creditShare, maxCredit), now, used
}
