package desktop

import "time"

// Shares of the CPUs that this process wants, which other programs leave free.
const (
	starvedBelow = 0.7
	idleAbove    = 0.8
)

const (
	busyAfter = 2 * time.Second // of starvation
	minRest   = 15 * time.Second
	maxRest   = 8 * time.Minute
	// A computer that is busy again within relapse has to be idle for twice as long as the last time.
	relapse = 2 * time.Minute
	// idlePerStarved is the idle time that makes up for a unit of starvation. So short bursts add up if they take over a tenth of the time.
	idlePerStarved = 9
)

// demand decides whether a computer is busy with other programs. It is a pure state machine, whose zero value is not busy.
type demand struct {
	busy  bool
	debt  time.Duration // idle time that would make up for recent starvation; a busy computer is idle again at 0
	rest  time.Duration // the debt with which it last became busy, and the limit of the debt while it is; 0 before
	since time.Duration // since busy last changed
}

// observe records the share of the wanted CPUs that was free during an interval, and reports whether busy has changed.
func (d *demand) observe(interval time.Duration, free float64) bool {
	d.since += interval
	switch {
	case free < starvedBelow:
		d.debt += idlePerStarved * interval
	case free > idleAbove || !d.busy:
		d.debt = max(d.debt-interval, 0)
	default: // a load at which it would not have become busy must not keep it so forever
		d.debt = max(d.debt-interval/idlePerStarved, 0)
	}
	switch {
	case d.busy && d.debt > 0:
		d.debt = min(d.debt, d.rest)
		return false
	case d.busy:
		*d = demand{rest: d.rest}
		return true
	case d.debt < idlePerStarved*busyAfter:
		return false
	}
	rest := minRest
	if d.rest > 0 && d.since < relapse {
		rest = min(2*d.rest, maxRest)
	}
	*d = demand{busy: true, debt: rest, rest: rest}
	return true
}
