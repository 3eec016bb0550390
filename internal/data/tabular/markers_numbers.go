package tabular

import (
	"maps"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
)

// This file decides which numbers of a column are markers. A feature that loses a real value keeps its row, and an
// indicator tells the model about the gap. A target loses the row, so the evidence must be stronger there, and what it
// does not settle is left to the user.

const (
	fewestOthers  = 10 // rows that show the range of a column
	fewestRepeats = 3  // of a marker that is not far from that range
)

// A MarkerSurvey collects what shows the markers among some numbers. The zero value is empty.
type MarkerSurvey struct {
	counts map[float64]int // of each code

	// The other fields describe the numbers that are not codes.
	others       column.Stats
	distinct     map[float64]bool // the first of them
	hasFractions bool
	low, high    end
}

// An end holds the two most extreme numbers on one side, with the sign that makes them the greatest.
type end struct{ last, next frequency }

func (e *end) add(v float64, rows int) {
	switch {
	case e.last.rows == 0 || v > e.last.value:
		e.last, e.next = frequency{v, rows}, e.last
	case v == e.last.value:
		e.last.rows += rows
	case e.next.rows == 0 || v > e.next.value:
		e.next = frequency{v, rows}
	case v == e.next.value:
		e.next.rows += rows
	}
}

// Add adds a finite number that some rows have.
func (s *MarkerSurvey) Add(v float64, rows int) {
	if s.counts == nil {
		s.counts, s.distinct = map[float64]int{}, map[float64]bool{}
	}
	if isCode(v) {
		s.counts[v] += rows
		return
	}
	s.others.AddCopies(v, rows)
	s.hasFractions = s.hasFractions || v != math.Trunc(v)
	s.low.add(-v, rows)
	s.high.add(v, rows)
	if !s.isVaried() {
		s.distinct[v] = true
	}
}

// isVaried reports whether the numbers are not just a few levels, such as the prices 19, 29 and 49, beside which 99 is
// plausible.
func (s *MarkerSurvey) isVaried() bool { return len(s.distinct) > MaxIntegerClasses }

func (s *MarkerSurvey) width() float64 { return s.others.High - s.others.Low }

func (s *MarkerSurvey) gap(code float64) float64 { return gapOf(code, s.others.Low, s.others.High) }

func (s *MarkerSurvey) isFar(code float64) bool { return s.gap(code) > farWidths*s.width() }

// isMarker decides whether a code is a marker of a feature.
func (s *MarkerSurvey) isMarker(code float64) bool {
	gap := s.gap(code)
	switch {
	case s.others.N < fewestOthers || s.width() == 0:
		return false
	case s.isFar(code):
		return true
	case s.counts[code] < fewestRepeats:
		return false
	case code == -1 && gap == 0: // a continuous scale that reaches -1 would have other negative values
		return s.others.Low >= 0 && s.hasFractions && s.isVaried()
	case gap == 0:
		return false
	case code < 0:
		return s.others.Low >= 0 || isClearCode(code) && gap > s.width()/widthPerGap
	}
	return s.isVaried() && gap > s.width()
}

func (s *MarkerSurvey) ofFeature() *Markers {
	found := &Markers{Others: s.others}
	for _, code := range slices.Sorted(maps.Keys(s.counts)) {
		if s.isMarker(code) {
			found.Values = append(found.Values, formatCode(code))
		}
	}
	return found
}

// OfTarget returns the markers, if the numbers are regression targets.
func (s *MarkerSurvey) OfTarget() *Markers {
	const price = 99.99
	found := &Markers{Others: s.others}
	doubt := func(v float64) { found.Doubtful = formatCode(v) }
	for _, code := range slices.Sorted(maps.Keys(s.counts)) {
		switch isPlausible := code > 0 && !isClearCode(code) && !s.isFar(code); {
		case code == price && isPlausible:
		case s.isMarker(code) && !isPlausible && code != price:
			found.Values = append(found.Values, formatCode(code))
		case s.isMarker(code), s.standsOut(code):
			doubt(code)
		}
	}
	if s.isSpike(s.high, s.low) {
		doubt(s.others.High)
	}
	if s.isSpike(s.low, s.high) {
		doubt(s.others.Low)
	}
	return found
}

// standsOut reports whether a code that is no clear marker is still apart from the other numbers, as the age 99 is
// beside 16 to 64. A cap has numbers close to it. -1 stands out if it is far more frequent than the 0 after it.
func (s *MarkerSurvey) standsOut(code float64) bool {
	const deviations, factor = 3, 3
	n := s.counts[code]
	if n < fewestRepeats || !s.isVaried() {
		return false
	}
	if code == -1 {
		return s.others.Low >= 0 && n > factor*max(fewestRepeats, s.low.last.rows)
	}
	mean, deviation := s.others.Moments()
	return s.gap(code) > s.width()/widthPerGap && math.Abs(code-mean) > deviations*deviation
}

// isSpike reports whether the last number of an end repeats, and is far from all others, although it is no code. 0 is
// real, as in a zero-inflated target. Among a few levels, only a single negative one is implausible.
func (s *MarkerSurvey) isSpike(own, other end) bool {
	rest := s.others.N - int64(own.last.rows)
	if own.last.rows < fewestRepeats || own.last.value == 0 || rest < fewestOthers {
		return false
	}
	isOnlyNegative := own == s.low && own.last.value > 0 && own.next.value <= 0
	gap, width := own.last.value-own.next.value, own.next.value+other.last.value
	return (s.isVaried() || isOnlyNegative && gap > 2) && width > 0 && gap > farWidths*width
}
