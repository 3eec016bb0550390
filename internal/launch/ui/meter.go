package ui

import "time"

// Meter computes the rate of a growing count over the last few seconds. The zero value is ready for
// use.
type Meter struct {
	points []point // ascending; the first is at or before the start of the window
}

type point struct {
	at    time.Time
	count uint64
}

const (
	meterWindow = 5 * time.Second        // long enough to smooth single steps
	meterStale  = 2 * time.Second        // the rate decreases after this time without a new count
	meterLeast  = 100 * time.Millisecond // counts come late and together, so a shorter time says nothing about the rate
)

// Add records the count at a time. It starts again if the count has decreased, which happens when
// another node reports or training resumes from a checkpoint.
func (m *Meter) Add(now time.Time, n uint64) {
	if last := len(m.points) - 1; last >= 0 && n < m.points[last].count {
		m.points = m.points[:0]
	}
	m.points = append(m.points, point{now, n})
	keep := 0
	for keep+1 < len(m.points) && now.Sub(m.points[keep+1].at) >= meterWindow {
		keep++
	}
	m.points = append(m.points[:0], m.points[keep:]...)
}

// Rate returns the growth per second, 0 if it is not known yet.
func (m *Meter) Rate(now time.Time) float64 {
	if len(m.points) == 0 {
		return 0
	}
	first, last := m.points[0], m.points[len(m.points)-1]
	end := last.at
	if now.Sub(end) > meterStale {
		end = now
	}
	span := end.Sub(first.at)
	if span < meterLeast || last.count == first.count {
		return 0
	}
	return float64(last.count-first.count) / span.Seconds()
}
