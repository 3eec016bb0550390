package team

import "time"

// lookout polls for what another thread will do soon. Waking a sleeping thread takes 50 µs or more, which is longer than many loops,
// and the system may then run it on another CPU, without its data in the cache.
//
// Where processes share the CPUs, the other thread may not be running, and polling keeps it from that. Under a CPU quota, polling uses
// the quota up. So a search, from the first poll until something is found, is free only if it succeeds within shortSearch. All other
// polling is paid from a credit, which grows by a small part of the time.
type lookout struct {
	credit  time.Duration
	counted time.Time     // up to when credit was given
	begun   time.Time     // of the search; zero if there is none
	limit   time.Duration // of the search
	spent   time.Duration // by the search
}

const (
	shortSearch = 150 * time.Microsecond // longer than most work between two loops
	reserve     = 2 * time.Millisecond   // credit that only short searches may use
	mostCredit  = 8 * time.Millisecond
	workShare   = 8   // of the time awake, one part in so many becomes credit
	sleepShare  = 128 // and of the time asleep
)

// poll begins or continues a search. It returns true as soon as ready does, and false if the search is given up.
func (l *lookout) poll(ready func() bool) bool {
	if l.begun.IsZero() {
		if l.earn(workShare); l.credit < shortSearch {
			return false
		}
		l.begun, l.limit = l.counted, max(shortSearch, l.credit-reserve)
	}
	for l.spent = time.Since(l.begun); l.spent < l.limit; l.spent = time.Since(l.begun) {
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
func (l *lookout) found() { l.end(max(0, l.spent-shortSearch)) }

// end ends the search, if there is one, at a price.
func (l *lookout) end(price time.Duration) {
	l.credit, l.begun, l.spent = l.credit-price, time.Time{}, 0
}

// sleep ends a search and waits for a channel.
func (l *lookout) sleep(wake <-chan struct{}) {
	l.found()
	l.earn(workShare)
	<-wake
	l.earn(sleepShare)
}

// earn adds a share of the time since the last call to the credit.
func (l *lookout) earn(share time.Duration) {
	now := time.Now()
	l.credit = min(l.credit+now.Sub(l.counted)/share, mostCredit)
	l.counted = now
}
