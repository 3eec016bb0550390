package guess

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// declaredMarkers parses [Known.NAValues].
func (l *evidence) declaredMarkers(text string) ([]column.Marks, error) {
	markers := make([]column.Marks, len(l.Header))
	for pair := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		name, value, isPair := strings.Cut(pair, "=")
		if !isPair {
			return nil, fmt.Errorf("na_values: %q is not of the form COLUMN=VALUE", pair)
		}
		at, err := l.Column("na_values", name)
		if err != nil {
			return nil, err
		}
		markers[at] = append(markers[at], value)
	}
	return markers, nil
}

// guessMarkers finds the numbers that mark missing values, such as -999, and adds them to the declared markers. The
// later guesses then see all of them as gaps.
func (l *evidence) guessMarkers(ctx context.Context, targets []int, declared string) error {
	markers, err := l.declaredMarkers(declared)
	if err != nil {
		return err
	}
	commas := make([]bool, len(l.Header))
	anyComma := slices.ContainsFunc(l.surveys, func(s column.Survey) bool { return s.Seen(column.Comma).N > 0 })
	for i, name := range l.Header {
		commas[i] = anyComma && l.surveys[i].Seen(column.Point).N == 0
		if !slices.Contains(markers[i], "") {
			read := column.Reading{Comma: commas[i], NA: markers[i]}
			found, err := l.markersOf(ctx, i, slices.Contains(targets, i), read)
			if err != nil {
				return err
			}
			markers[i] = append(markers[i], found...)
		}
		for _, value := range markers[i] {
			l.Markers = append(l.Markers, tabular.NAValue{Column: name, Value: value})
		}
	}
	if l.Markers == nil {
		return nil
	}
	l.HideMarkers(markers, func(i int) bool { return commas[i] })
	for i := range markers {
		if markers[i] == nil {
			continue
		}
		survey, err := l.Survey(ctx, l.Train, i)
		if err != nil {
			return err
		}
		l.surveys[i] = survey
	}
	return nil
}

// markersOf returns the undeclared markers of a column. A data frame has NaN for what is missing, and its estimator has
// no na_values, so its doubtful targets are declared real.
func (l *evidence) markersOf(ctx context.Context, i int, isTarget bool, read column.Reading) (column.Marks, error) {
	s, find := &l.surveys[i], l.FindMarkers
	if isTarget {
		find = l.FindTargetMarkers
	}
	hasCodes, mayDoubt := tabular.MayHaveMarkers(s, read.Comma), isTarget && l.isFrame
	switch hasQuantities := l.hasQuantities(i, isTarget); {
	case !hasQuantities && hasCodes && mayDoubt:
		return column.Marks{""}, nil
	case !hasQuantities, !hasCodes && !mayDoubt:
		return nil, nil
	}
	found, err := find(ctx, i, read)
	if err != nil {
		return nil, err
	}
	if found.Values != nil {
		const text = "In column %s, %s is assumed to mark a missing value, since the others are %.6g to %.6g"
		l.note(text, l.Header[i], found, found.Others.Low, found.Others.High)
		l.Indicator = l.Indicator || !isTarget
	}
	if found.Doubtful != "" && l.isFrame {
		return append(found.Values, ""), nil
	}
	return found.Values, nil
}

// hasQuantities reports whether a column has numbers that are neither IDs, categories, classes nor sample weights.
func (l *evidence) hasQuantities(i int, isTarget bool) bool {
	s, name := &l.surveys[i], l.Header[i]
	if s.Kind() != column.Number || l.Type(i).Categorical || l.Type(i).Codes {
		return false
	}
	if isTarget {
		hasFewIntegers := s.AllIntegers() && tabular.AreClasses(s.Distinct(), s.Rows)
		return l.task == Regression || l.task != Classification && !hasFewIntegers
	}
	isID := tabular.IsID(name) || l.isSubject(i) || userColumn.MatchString(plainName(name))
	return !isID && !l.namesWeights(i) && l.input == ""
}
