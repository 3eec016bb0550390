package tabular

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// marksOf returns the missing-value markers of a column.
func (c *Options) marksOf(name string) (marks column.Marks) {
	for _, v := range c.NAValues {
		if v.Column == "" || v.Column == name {
			marks = append(marks, v.Value)
		}
	}
	return marks
}

// applyMarkers makes the table return empty fields for the markers in na_values. Until the decimal separators are known, numeric
// markers are matched with a decimal point.
func (r *Fitted) applyMarkers() error {
	for _, v := range r.NAValues {
		if v.Column != "" {
			if _, err := r.Column("na_values", v.Column); err != nil {
				return err
			}
		}
	}
	if len(r.NAValues) == 0 {
		return nil
	}
	marks := make([]column.Marks, len(r.Header))
	for i, name := range r.Header {
		if !slices.Contains(r.Texts, name) { // a text is never missing
			marks[i] = r.marksOf(name)
		}
	}
	r.HideMarkers(marks, func(i int) bool { return r.comma != nil && r.comma[i] })
	return nil
}

// HideMarkers makes the table return empty fields for the markers of each column. hasComma reports whether a column
// has a decimal comma.
func (g Table) HideMarkers(marks []column.Marks, hasComma func(column int) bool) {
	g.CleanNumbers = func(i int, numbers []float64) { markersOf(marks[i]).blank(numbers) }
	g.Clean = func(i int, field []byte) []byte {
		if marks[i].Has(column.Trim(field), hasComma(i)) {
			return nil
		}
		return field
	}
}

// warnAboutMarkers warns about the outliers and classes that may be missing-value markers, but may as well be real.
// It examines a subset of the rows.
func (r *Fitted) warnAboutMarkers(ctx context.Context, plans []featurePlan) error {
	columns := slices.Clone(plans)
	for _, l := range r.target.columns {
		p := featurePlan{at: l.at, kind: column.Number}
		if l.number != nil {
			p.read = *l.number.Read
		} else {
			p.read.Comma = r.comma[l.at]
		}
		columns = append(columns, p)
	}
	columns = slices.DeleteFunc(columns, func(p featurePlan) bool {
		s := &r.surveys[p.at]
		if keepsCodes(r.marksOf(r.Header[p.at])) {
			return true
		}
		return p.kind != column.Number || p.read.Truth || s.Numbers() == 0 || !mayHaveMark(s.Stats(p.read.Comma))
	})
	const some = 20_000
	values, err := r.values(ctx, r.Train[:min(len(r.Train), some)], columns...)
	if err != nil {
		return err
	}
	var found []string
	markers := map[string][]float64{}
	for k, p := range columns {
		name := r.Header[p.at]
		for _, m := range marksIn(values[k]) {
			often := "once"
			if m.n > 1 {
				often = fmt.Sprintf("%d times", m.n)
			}
			found = append(found, fmt.Sprintf("column %s: %v occurs %s in %d rows, far from the other values (%v to %v)", name, m.value, often, len(values[k]), m.low, m.high))
			markers[name] = append(markers[name], m.value)
		}
	}
	if found != nil {
		remedy := advice.Set("na_values", markers).String()
		if r.Missing == "error" { // the rows with a marker would be rejected
			remedy += " and missing: median"
		}
		r.log.Warn("%s; if it marks a missing value, set %s", strings.Join(found, "; "), remedy)
	}
	for _, l := range r.target.columns {
		if l.number == nil && l.seen != nil {
			warnAboutUnknown(r.log, r.Table, l.name, l.seen, func(class string) string {
				markers := advice.Set("na_values", map[string][]string{l.name: {class}})
				return r.labelRemedy(fmt.Sprintf("set %s and missing: drop", markers))
			})
		}
	}
	return nil
}

// labelRemedy returns what to do about a class that may mark a missing label: the given setting, if the job has it.
func (r *Fitted) labelRemedy(setting string) string {
	if r.OnlyText || r.MultiLabel != "" {
		return "remove these rows"
	}
	return setting
}

// warnAboutUnknown warns about classes with names such as "unknown".
func warnAboutUnknown(log *diag.Log, g Table, name string, labels *column.Survey, remedy func(class string) string) {
	for _, class := range slices.Sorted(maps.Keys(labels.Names())) {
		if column.MayBeMissing([]byte(class)) {
			log.Warn("column %s: %s is treated as a class; if it marks a missing label, %s", name, g.example(*labels.Names()[class]), remedy(class))
		}
	}
}

// mayHaveMark reports whether the minimum or maximum is far enough from the mean for marksIn to return it.
func mayHaveMark(s *column.Stats) bool {
	mean, deviation := s.Moments()
	return s.N >= 5 && deviation > 0 && max(mean-s.Low, s.High-mean) > 1.5*deviation
}

// mark is a value that looks like a missing-value marker.
type mark struct {
	value, low, high float64 // low and high bound the other values
	n                int
}

// marksIn returns the minimum and the maximum if they are extreme outliers, or lesser outliers that repeat and are commonly used
// as missing-value markers.
func marksIn(values []float64) (marks []mark) {
	n := len(values)
	if n < 5 || hasCloseEnds(values) {
		return nil
	}
	slices.Sort(values)
	low, _ := slices.BinarySearch(values, math.Nextafter(values[0], math.Inf(1))) // occurrences of the minimum
	high, _ := slices.BinarySearch(values, values[n-1])
	if low >= high {
		return nil
	}
	inner := values[low:high]
	for _, m := range []struct {
		value  float64
		n      int
		others []float64
		next   float64
	}{{values[0], low, values[low:], values[low]}, {values[n-1], n - high, values[:high], values[high-1]}} {
		others := inner // without the other extreme, which may also be a marker
		if len(others) < 3 {
			others = m.others
		}
		if isMark(m.value, m.n, m.next, others, n) {
			marks = append(marks, mark{m.value, m.others[0], m.others[len(m.others)-1], m.n})
		}
	}
	return marks
}

// widthPerGap is the greatest ratio of the range of the other values to their distance from a marker.
const widthPerGap = 5

// hasCloseEnds reports whether the minimum and the maximum are too close to the other values to be markers. That is
// true of most columns, which then need not be sorted.
func hasCloseEnds(values []float64) bool {
	least, greatest := slices.Min(values), slices.Max(values)
	low, high := greatest, least // of the other values
	for _, v := range values {
		if (v < low || v > high) && v != least && v != greatest {
			low, high = min(low, v), max(high, v)
		}
	}
	return max(low-least, greatest-high) < (high-low)/widthPerGap
}

// isMark decides whether v, which occurs n times, is a marker. next is the nearest of the other values.
func isMark(v float64, n int, next float64, others []float64, rows int) bool {
	s := column.Stats{}
	nexts := 0
	for _, o := range others {
		s.Add(o)
		if o == next {
			nexts++
		}
	}
	mean, deviation := s.Moments()
	width, gap, z := s.High-s.Low, math.Abs(v-next), math.Abs(v-mean)
	const many = 20 // rows needed to know the typical range
	switch {
	case 2*n > rows || width == 0:
		return false
	case n == 1:
		return rows > many && (gap > 30*width || nines(v) && gap > 3*width)
	case gap > 3*width && z > 20*deviation:
		return true
	case n < 3 || n <= nexts || gap < width/widthPerGap, v == -1 && next < 0: // -1 may be the end of a scale
		return false
	case nines(v):
		return z > 3*deviation
	}
	return v == 0 && gap > 1 && z > 2.5*deviation // 0 next to 1 is a count
}

// nines reports whether v is commonly used as a missing-value marker: 99, -9, 999, 88 and so on, or -1.
func nines(v float64) bool {
	a := math.Abs(v)
	for code := 9.0; code < 1e10; code = float64(10*code) + 9 {
		if a == code || a == code/9*8 && code > 9 {
			return true
		}
	}
	return v == -1
}
