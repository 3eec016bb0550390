package guess

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// guessMarkers finds the numbers that mark missing values, such as -999. The later guesses then see them as gaps.
func (l *evidence) guessMarkers(ctx context.Context, targets []int) error {
	markers := make([]column.Marks, len(l.Header))
	commas := make([]bool, len(l.Header))
	anyComma := slices.ContainsFunc(l.surveys, func(s column.Survey) bool { return s.Seen(column.Comma).N > 0 })
	for i, name := range l.Header {
		s := &l.surveys[i]
		commas[i] = anyComma && s.Seen(column.Point).N == 0
		if !l.hasQuantities(i, slices.Contains(targets, i)) || !tabular.MayHaveMarkers(s, commas[i]) {
			continue
		}
		found, err := l.FindMarkers(ctx, i, column.Reading{Comma: commas[i]})
		if err != nil {
			return err
		}
		markers[i] = found.Values
		for _, value := range found.Values {
			l.Markers = append(l.Markers, tabular.NAValue{Column: name, Value: value})
		}
		if found.Values != nil {
			const text = "In column %s, %s is assumed to mark a missing value, since the others are %.6g to %.6g"
			l.note(text, name, found, found.Others.Low, found.Others.High)
			l.Indicator = l.Indicator || !slices.Contains(targets, i)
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
