package tabular

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// This file recognizes the missing-value markers that a job does not declare, such as a temperature of -999.
// A marker is a conventional code that lies well outside the other values of its column.

// codes holds the numbers that conventionally mark missing values.
var codes = func() map[float64]bool {
	words := strings.Fields("-1 -9 -999.25 -32768 32767 65535 -2147483648 2147483647 4294967295 1e20 -1e20 1e30 -1e30")
	for digits := 2; digits <= 10; digits++ {
		nines := strings.Repeat("9", digits)
		eights := strings.Repeat("8", digits)
		for _, word := range []string{nines, nines + ".9", nines + ".99", nines[1:] + "8", nines[1:] + "7", eights} {
			words = append(words, word, "-"+word)
		}
	}
	set := map[float64]bool{}
	for _, word := range words {
		n, _ := column.Parse([]byte(word)) // each word is a number
		set[n.Value(false)] = true
	}
	return set
}()

// farWidths is the distance from the other values, as a multiple of their range, beyond which any code is a marker.
const farWidths = 3

// isClearCode reports whether a number is a code that is rarely a real value. A single field can then be judged.
func isClearCode(v float64) bool { return (v <= -99 || v >= 999) && codes[v] }

// MayHaveMarkers reports whether the least or the greatest number of a column is a code.
func MayHaveMarkers(s *column.Survey, comma bool) bool {
	stats := s.Stats(comma)
	hasPlainNumbers := s.Unit("").N > 0 // a marker has no unit
	return hasPlainNumbers && (codes[stats.Low] || codes[stats.High])
}

// Markers holds the undeclared markers of a numeric column.
type Markers struct {
	Values column.Marks // in ascending order
	Others column.Stats // of the numbers that are not codes
}

// String lists the markers for a message.
func (m *Markers) String() string { return strings.Join(m.Values, " and ") }

// FindMarkers returns the markers of a numeric column in the training and test rows.
func (g Table) FindMarkers(ctx context.Context, at int, read column.Reading) (*Markers, error) {
	found, plan := &Markers{}, featurePlan{at: at, read: read}
	counts := map[float64]int{}    // of each code
	distinct := map[float64]bool{} // the first of the other numbers
	var numbers []float64
	rows := source.InFileOrder(slices.Concat(g.Train, g.Test))
	err := g.EachBatch(ctx, rows, []int{at}, func(b *source.Batch) error {
		numbers = plan.numbers(numbers, &b.Columns[0])
		for k, o := range b.Columns[0].Occurrences(nil) {
			switch v := numbers[k]; {
			case o.Count == 0, math.IsNaN(v):
			case codes[v]:
				counts[v] += int(o.Count)
			default:
				found.Others.AddCopies(v, int(o.Count))
				if len(distinct) <= MaxIntegerClasses {
					distinct[v] = true
				}
			}
		}
		return nil
	})
	for _, code := range slices.Sorted(maps.Keys(counts)) {
		if isMarker(code, counts[code], &found.Others, len(distinct) > MaxIntegerClasses) {
			found.Values = append(found.Values, formatCode(code))
		}
	}
	return found, err
}

func formatCode(v float64) string {
	if math.Abs(v) >= 1e15 {
		return strconv.FormatFloat(v, 'g', -1, 64)
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}

// gapOf returns the distance of a code from the range of other values, or 0 if the code may well belong to them: -1 may
// continue a scale that has 1, and an air pressure of 999 is close to 1010. A positive marker is above all values.
func gapOf(code, low, high float64) float64 {
	gap := code - high
	if code < 0 {
		gap = max(gap, low-code)
	}
	if gap <= max(2, math.Abs(code)/10) {
		return 0
	}
	return gap
}

// isMarker decides whether a code that occurs n times is a marker. isVaried says that the other numbers are not just
// a few levels, such as the prices 19, 29 and 49, beside which 99 is plausible.
func isMarker(code float64, n int, others *column.Stats, isVaried bool) bool {
	const fewestOthers, fewestRepeats = 10, 3
	width := others.High - others.Low
	gap := gapOf(code, others.Low, others.High)
	switch {
	case others.N < fewestOthers || width == 0 || gap == 0:
		return false
	case gap > farWidths*width:
		return true
	case n < fewestRepeats:
		return false
	case code < 0:
		return others.Low >= 0 || isClearCode(code) && gap > width/widthPerGap
	}
	return isVaried && gap > width
}

// keepsCodes reports whether the na_values of a column list the empty string, which declares its codes real values.
func keepsCodes(declared column.Marks) bool { return slices.Contains(declared, "") }

// findsMarkers reports whether undeclared markers are sought in a column.
func (r *Fitted) findsMarkers(name string) bool {
	return !numerics.LiteralMarkers.In(r.Numerics) && !keepsCodes(r.marksOf(name))
}

// keepRemedy says how to read a marker of a column as a value.
func (r *Fitted) keepRemedy(name, marker string) string {
	setting := advice.Set("na_values", map[string][]string{name: {""}})
	if r.OnlyText {
		return fmt.Sprintf("if %s is a real value, use the kind csv with %s", marker, setting)
	}
	return fmt.Sprintf("if %s is a real value, set %s", marker, setting)
}

// A markedTarget is the error for a target that is a marker.
type markedTarget struct{ column, value string }

func (e *markedTarget) Error() string { return fmt.Sprintf("%q marks a missing target", e.value) }
func (e *markedTarget) Unwrap() error { return errNoTarget }

// findTargetMarkers makes the rows invalid whose target, which is being fitted, is an undeclared marker.
func (r *Fitted) findTargetMarkers(ctx context.Context, l *labelColumn) error {
	if !r.findsMarkers(l.name) {
		return nil
	}
	if l.number == nil {
		l.markers = r.missingLabels(l)
		for _, name := range l.markers {
			delete(l.seen.Names(), name)
		}
	} else if !l.number.Read.Truth && r.surveys[l.at].Unit("").N > 0 {
		found, err := r.FindMarkers(ctx, l.at, *l.number.Read)
		if err != nil {
			return err
		}
		l.markers = found.Values
		l.number.Read.NA = append(l.number.Read.NA, found.Values...)
	}
	for _, marker := range l.markers {
		r.log.Warn("column %s: %q is read as a missing target (%s)", l.name, marker, r.keepRemedy(l.name, marker))
	}
	return nil
}

// nullWords holds, in lower case, what programs write for a missing value. Other markers, such as - and None, are
// plausible classes.
var nullWords = strings.Fields(`na n/a nan null <na> #n/a \n ?`)

// missingLabels returns the values of a class target that mark missing labels, provided that two classes remain.
func (r *Fitted) missingLabels(l *labelColumn) column.Marks {
	names := slices.Sorted(maps.Keys(l.seen.Names()))
	isRegion := func(name string) bool { // such as EU, beside which NA is North America or Namibia
		return len(name) == 2 && name != "NA" && strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
	}
	hasRegions := slices.ContainsFunc(names, isRegion)
	var markers column.Marks
	for _, name := range names {
		n, isNumber := column.Parse([]byte(name))
		isCode := isNumber && n.Value(false) < 0 && isClearCode(n.Value(false))
		isNull := slices.Contains(nullWords, strings.ToLower(name)) && !r.Type(l.at).HasNulls
		if isCode || isNull && !(name == "NA" && hasRegions) {
			markers = append(markers, name)
		}
	}
	if len(names)-len(markers) < 2 {
		return nil
	}
	return markers
}

// hasTargetMarkers reports whether findTargetMarkers has found any.
func (r *Fitted) hasTargetMarkers() bool {
	return slices.ContainsFunc(r.target.columns, func(l labelColumn) bool { return l.markers != nil })
}

// marksTarget reports whether a value is a marker, judged by the normalization of a trained model's target alone.
// A long tail may really reach a positive code.
func (c *Column) marksTarget(v float64) bool {
	const below, above = 10, 50 // in units of Scale
	isNormalized := !c.Log && (c.Center != 0 || c.Scale != 1)
	if !isClearCode(v) || !isNormalized || keepsCodes(c.Read.NA) {
		return false
	}
	gap := gapOf(v, c.Center, c.Center)
	if v < 0 {
		return c.NonNegative || gap > below*c.Scale
	}
	return gap > above*c.Scale
}

// marksFeature reports whether a value is a marker, judged by the range of the training rows. A count that grows may
// really reach a positive code.
func (c *Column) marksFeature(v float64) bool {
	const positiveWidths = 10
	widths := gapOf(v, c.Seen.Low, c.Seen.High) / (c.Seen.High - c.Seen.Low)
	isFar := widths > positiveWidths || v < 0 && widths > farWidths
	return isFar && isClearCode(v) && !keepsCodes(c.Read.NA)
}

// rejectFeatureMarkers fails if markers would dominate the normalization of a feature, which squeezes its real values
// into a sliver of their range.
func (r *Fitted) rejectFeatureMarkers(ctx context.Context, plans []featurePlan) error {
	const mostInflation = 2 // of the standard deviation
	if r.Normalize != "standard" && r.Normalize != "minmax" {
		return nil
	}
	var errs []error
	for _, p := range plans {
		name, s := r.Header[p.at], &r.surveys[p.at]
		if p.kind != column.Number || IsID(name) || !r.findsMarkers(name) || !MayHaveMarkers(s, p.read.Comma) {
			continue
		}
		found, err := r.FindMarkers(ctx, p.at, p.read)
		if err != nil {
			return err
		}
		_, deviation := s.Stats(p.read.Comma).Moments()
		if _, own := found.Others.Moments(); found.Values == nil || deviation <= mostInflation*own {
			continue
		}
		remedy := advice.Set("na_values", map[string][]string{name: slices.Concat(p.read.NA, found.Values)})
		const text = "column %s: %s seems to mark missing values, since the others are %.6g to %.6g " +
			"(set %s, missing: median and indicator: true; %s)"
		keep := r.keepRemedy(name, found.Values[0])
		errs = append(errs, fmt.Errorf(text, name, found, found.Others.Low, found.Others.High, remedy, keep))
	}
	return errors.Join(errs...)
}
