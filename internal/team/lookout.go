package team

import "time"

// lookout polls for what another thread does within microseconds. Waking a sleeping thread takes up to 50 µs, which is longer than
// many loops.
//
// Where processes share the CPUs, the other thread may not be running, and polling keeps it from that. Under a CPU quota, polling uses
// the quota up. So a search, from the first poll until something is found, ends after pollFor, and searches in vain may take only a small
// part of the time.
type lookout struct {
	credit  time.Duration // that searches in vain may take
	counted time.Time     // up to when credit was given
	begun   time.Time     // of the search; zero if there is none
}

const (
	pollFor    = 150 * time.Microsecond // longer than most work between two loops
	workShare  = 16                     // of the time awake, one part in so many may be spent in vain
	sleepShare = 128                    // and of the time asleep
	mostCredit = 2 * time.Millisecond
)

// poll begins or continues a search. It returns true as soon as ready does, and false if the search is given up.
func (l *lookout) poll(ready func() bool) bool {
	if l.begun.IsZero() {
		if l.earn(workShare); l.credit < pollFor {
			return false
		}
		l.begun = l.counted
	}
	for time.Since(l.begun) < pollFor {
		for range 32 {
			if ready() {
				return true
			}
		}
	}
	l.credit -= pollFor
	l.begun = time.Time{}
	return false
}

// found ends a search with success.
func (l *lookout) found() { l.begun = time.Time{} }

// sleep ends a search and waits for a channel.
func (l *lookout) sleep(wake <-chan struct{}) {
	l.begun = time.Time{}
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
