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
		eights, sevens := strings.Repeat("8", digits), strings.Repeat("7", digits)
		nearNines := []string{nines + ".9", nines + ".99", nines[1:] + "8", nines[1:] + "7"}
		for _, word := range append(nearNines, nines, eights, sevens) {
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

// isCode reports whether a number is one of the codes, or one of two fill values, which are written with any number of
// digits: that of netCDF, and the greatest float32.
func isCode(v float64) bool {
	size := math.Abs(v)
	return codes[v] || 9.969e36 <= size && size <= 9.97e36 || 3.4e38 <= size && size <= 3.403e38
}

// farWidths is the distance from the other values, as a multiple of their range, beyond which any code is a marker.
const farWidths = 3

// isClearCode reports whether a number is a code that is rarely a real value. A single field can then be judged.
func isClearCode(v float64) bool { return (v <= -99 || v >= 999) && isCode(v) }

// MayHaveMarkers reports whether the least or the greatest number of a column is a code.
func MayHaveMarkers(s *column.Survey, comma bool) bool {
	stats := s.Stats(comma)
	hasPlainNumbers := s.Unit("").N > 0 // a marker has no unit
	return hasPlainNumbers && (isCode(stats.Low) || isCode(stats.High))
}

// Markers holds the undeclared markers of a numeric column.
type Markers struct {
	Values column.Marks // in ascending order
	Others column.Stats // of the numbers that are not codes

	// Doubtful is a value of a target that may as well be real as a marker, or "". Only the user can tell.
	Doubtful string
}

// String lists the markers for a message.
func (m *Markers) String() string { return strings.Join(m.Values, " and ") }

// FindMarkers returns the markers of a numeric feature in the training and test rows.
func (g Table) FindMarkers(ctx context.Context, at int, read column.Reading) (*Markers, error) {
	s, err := g.surveyMarkers(ctx, at, read)
	return s.ofFeature(), err
}

// FindTargetMarkers is FindMarkers for a regression target.
func (g Table) FindTargetMarkers(ctx context.Context, at int, read column.Reading) (*Markers, error) {
	s, err := g.surveyMarkers(ctx, at, read)
	return s.OfTarget(), err
}

func (g Table) surveyMarkers(ctx context.Context, at int, read column.Reading) (*MarkerSurvey, error) {
	s, plan := &MarkerSurvey{}, featurePlan{at: at, read: read}
	var numbers []float64
	rows := source.InFileOrder(slices.Concat(g.Train, g.Test))
	return s, g.EachBatch(ctx, rows, []int{at}, func(b *source.Batch) error {
		numbers = plan.numbers(numbers, &b.Columns[0])
		for k, o := range b.Columns[0].Occurrences(nil) {
			if o.Count > 0 && !math.IsNaN(numbers[k]) {
				s.Add(numbers[k], int(o.Count))
			}
		}
		return nil
	})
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

// keepsCodes reports whether the na_values of a column list the empty string, which declares its codes real values.
func keepsCodes(declared column.Marks) bool { return slices.Contains(declared, "") }

// findsMarkers reports whether undeclared markers are sought in a column.
func (r *Fitted) findsMarkers(name string) bool {
	return !numerics.LiteralMarkers.In(r.Numerics) && !keepsCodes(r.marksOf(name))
}

// keepRemedy says how to read a marker of a column as a value.
func (r *Fitted) keepRemedy(name, marker string) string {
	setting := r.markerSetting(name, "")
	if r.OnlyText {
		return fmt.Sprintf("if %s is a real value, use the kind csv with %s", marker, setting)
	}
	return fmt.Sprintf("if %s is a real value, set %s", marker, setting)
}

// markerSetting returns the na_values of a column with one more value.
func (r *Fitted) markerSetting(name, value string) string {
	return advice.Set("na_values", map[string][]string{name: append(r.marksOf(name), value)}).String()
}

// A MarkerError reports a value of a target that the user must declare as missing or as real.
type MarkerError struct {
	Column, Value string
	IsArray       bool // the target is an array, whose samples cannot be skipped

	Finding, Remedy string
}

func (e *MarkerError) Error() string { return fmt.Sprintf("%s (%s)", e.Finding, e.Remedy) }

func (r *Fitted) doubtfulTarget(name, value string) error {
	const finding = "column %s: %s is unlike the other targets, and may mark missing ones"
	const remedy = "if it does, set %s and on_broken: skip; %s"
	return &MarkerError{
		Column: name, Value: value, Finding: fmt.Sprintf(finding, name, value),
		Remedy: fmt.Sprintf(remedy, r.markerSetting(name, value), r.keepRemedy(name, value)),
	}
}

// A markedTarget is the error for a target that is a marker.
type markedTarget struct{ column, value string }

func (e *markedTarget) Error() string { return fmt.Sprintf("%q marks a missing target", e.value) }
func (e *markedTarget) Unwrap() error { return errNoTarget }

// findTargetMarkers makes the rows invalid whose target, which is being fitted, is an undeclared marker. It fails if a
// value is doubtful.
func (r *Fitted) findTargetMarkers(ctx context.Context, l *labelColumn) (err error) {
	if !r.findsMarkers(l.name) {
		return nil
	}
	found := &Markers{}
	if l.number == nil {
		found = markersOfClasses(slices.Sorted(maps.Keys(l.seen.Names())), r.Type(l.at).HasNulls)
		for _, name := range found.Values {
			delete(l.seen.Names(), name)
		}
	} else if !l.number.Read.Truth && r.surveys[l.at].Unit("").N > 0 {
		if found, err = r.FindTargetMarkers(ctx, l.at, *l.number.Read); err != nil {
			return err
		}
		l.number.Read.NA = append(l.number.Read.NA, found.Values...)
	}
	if found.Doubtful != "" && !r.OnlyText { // the kind text_csv has no na_values
		return r.doubtfulTarget(l.name, found.Doubtful)
	}
	l.markers = found.Values
	for _, marker := range l.markers {
		r.log.Warn("column %s: %q is read as a missing target (%s)", l.name, marker, r.keepRemedy(l.name, marker))
	}
	return nil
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
// really reach a positive code, and does so for 999.
func (c *Column) marksFeature(v float64) bool {
	const leastPositive, positiveWidths = 9997, 100
	widths := gapOf(v, c.Seen.Low, c.Seen.High) / (c.Seen.High - c.Seen.Low)
	isFar := v >= leastPositive && widths > positiveWidths || v < 0 && widths > farWidths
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
		if found.Values == nil {
			continue
		}
		_, deviation := s.Stats(p.read.Comma).Moments()
		if _, own := found.Others.Moments(); deviation <= mostInflation*own {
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
