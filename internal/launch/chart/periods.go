package chart

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/observe"
)

// timeLabelRunes is the total length of the times that fit below a panel.
const timeLabelRunes = 40

func allHavePeriods(runs []*observe.Run) bool {
	return !slices.ContainsFunc(runs, func(r *observe.Run) bool { return r.Periods == nil })
}

// newEpochPanel returns a panel whose horizontal axis has the epochs of some runs, or their periods.
func newEpochPanel(title string, runs []*observe.Run) *panel {
	if !allHavePeriods(runs) {
		return newPanel(title, "epoch", true, false)
	}
	p := newPanel(title, "period", true, false)
	if haveSameTimes(runs) {
		p.x.ticks = func(lo, hi float64) []tick { return timeTicks(runs[0].Periods, lo, hi) }
	}
	return p
}

// haveSameTimes reports whether the first run has the times of all periods of the others.
func haveSameTimes(runs []*observe.Run) bool {
	for _, r := range runs[1:] {
		for _, p := range r.Periods.Scored {
			if first, _ := runs[0].Periods.Period(p.Number); first.From != p.From {
				return false
			}
		}
	}
	return true
}

// timeTicks labels evenly spaced periods from lo to hi with their times.
func timeTicks(all *observe.Periods, lo, hi float64) (ticks []tick) {
	longest := 1
	for _, p := range all.Scored {
		if x := float64(p.Number); x >= lo && x <= hi {
			ticks, longest = append(ticks, tick{x, p.From}), max(longest, len(p.From))
		}
	}
	labels := max(1, timeLabelRunes/longest)
	every := (len(ticks) + labels - 1) / labels
	var spaced []tick
	for i := every / 2; i < len(ticks); i += every {
		spaced = append(spaced, ticks[i])
	}
	return spaced
}

// overPeriods returns the curve of a score, including the periods of earlier nights. It omits the first period, which
// the initial weights have scored.
func overPeriods(r *observe.Run, name string) (points []point) {
	for _, p := range r.Periods.Scored {
		score, ok := r.PeriodValues(p)[name]
		if ok && p.Number > 1 && !math.IsNaN(float64(score)) {
			points = append(points, point{X: float64(p.Number), Y: float64(score)})
		}
	}
	return points
}
