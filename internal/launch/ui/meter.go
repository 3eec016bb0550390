package ui

import (
	"slices"
	"time"
)

// Meter computes the rate of a growing count over the last few seconds, or over its last few increases if they are slow. It measures
// from one increase to another, so that the rate does not depend on how many steps happen to fall into a window. The zero value is
// ready for use.
type Meter struct {
	points    []point // the first report of each count, ascending
	increases int     // since the first count
}

type point struct {
	at    time.Time
	count uint64
}

const (
	meterWindow    = 5 * time.Second        // long enough to smooth fast steps
	meterIncreases = 8                      // enough to smooth slow steps
	meterStale     = 2 * time.Second        // minimum time without an increase after which the rate decreases
	meterLeast     = 100 * time.Millisecond // counts come late and together, so a shorter time says nothing about the rate
)

// Add records the count at a time. It starts again if the count has decreased, which happens when
// another node reports or training resumes from a checkpoint.
func (m *Meter) Add(now time.Time, n uint64) {
	last := len(m.points) - 1
	if last < 0 || n < m.points[last].count {
		*m = Meter{points: []point{{now, n}}}
		return
	}
	if n == m.points[last].count {
		return
	}
	m.points = append(m.points, point{now, n})
	m.increases++
	old := 0
	if m.increases == 2 {
		old = 1 // the time before the first increase includes waiting for data and nodes
	}
	for old+1+meterIncreases < len(m.points) && now.Sub(m.points[old+1].at) >= meterWindow {
		old++
	}
	m.points = slices.Delete(m.points, 0, old)
}

// Rate returns the growth per second. It is 0 if it is not known yet, or if the count has stalled.
func (m *Meter) Rate(now time.Time) float64 {
	if len(m.points) < 2 {
		return 0
	}
	first, last := m.points[0], m.points[len(m.points)-1]
	span, idle := last.at.Sub(first.at), now.Sub(last.at)
	overdue := max(meterStale, 2*span/time.Duration(len(m.points)-1))
	if idle > overdue+meterWindow {
		return 0
	}
	if idle > overdue {
		span += idle
	}
	if span < meterLeast {
		return 0
	}
	return float64(last.count-first.count) / span.Seconds()
}
