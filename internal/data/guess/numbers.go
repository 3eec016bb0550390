package guess

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// This file finds numeric columns that a model should not take as they are.

// guessSeries makes categories of the integers that tell time series apart, such as the numbers of stores.
func (l *evidence) guessSeries(ctx context.Context) error {
	const maxSeries = 2000 // more would make the one-hot input too wide
	if l.SplitByTime == "" || l.input != "" {
		return nil
	}
	places, err := l.SeriesColumns(ctx, slices.Index(l.Header, l.SplitByTime), l.Targets)
	if err != nil {
		return err
	}
	for _, i := range places {
		values, err := l.distinct(ctx, i)
		if err != nil {
			return err
		}
		if s := &l.surveys[i]; !l.used[i] && s.Kind() == column.Number && s.Parts(false).N == 0 && len(values) <= maxSeries {
			l.hasSeries = true
			l.Categories = append(l.Categories, l.Header[i])
			l.note("Column %s identifies a time series, so it is categorical", l.Header[i])
		}
	}
	return nil
}

// guessCodes makes categories of the integers that have leading zeros and repeat often, such as postal codes. Their
// order means nothing. The parts of a date or a time are padded too, but stay numeric.
func (l *evidence) guessCodes() {
	const rowsPerCode = 10
	for _, i := range l.unused(l.isFeature) {
		s, name := &l.surveys[i], l.Header[i]
		isPadded := s.Kind() == column.Number && s.AllIntegers() && s.LeadingZeros().N > 0
		hasRole := slices.Contains(l.Categories, name) || slices.Contains(l.IDs, name) || name == l.SplitByTime
		isTime := timePart.MatchString(plainName(name))
		isFew := s.Distinct() < manyValues && l.repeats(i, 2, rowsPerCode)
		if isPadded && isFew && !hasRole && !isTime && l.input == "" {
			l.Categories = append(l.Categories, name)
			l.Columns[i] = fmt.Sprintf("%s: %d categories", tabular.ShownName(name), s.Distinct())
		}
	}
}

var timePart = regexp.MustCompile(`year|month|week|day|hour|minute|second|time`)

// guessLongTails selects the logarithm of the features that are not negative, and vary by more than their mean, as
// counts do. Only a table with many IDs or with periods has too few passes to learn such a curve itself.
func (l *evidence) guessLongTails() {
	const smallest = 20 // maximum value of a long tail; up to it, the logarithm changes little
	hasMany := func(c tabular.IDListColumn) bool { return c.Bins >= ManyBins }
	if l.IDBins < ManyBins && !slices.ContainsFunc(l.IDLists, hasMany) && l.periods == nil {
		return
	}
	for _, i := range l.unused(l.isFeature) {
		s, name := &l.surveys[i], l.Header[i]
		if s.Kind() != column.Number || l.nested[i] || l.Type(i).Categorical || slices.Contains(l.Categories, name) {
			continue
		}
		stats := s.Stats(s.Seen(column.Comma).N > 0)
		if mean, deviation := stats.Moments(); stats.Low >= 0 && stats.High > smallest && deviation > mean {
			l.Log1p = append(l.Log1p, name)
		}
	}
}

// guessIntegerClasses finds the targets whose integers are classes, and names a choice that is in doubt.
func (l *evidence) guessIntegerClasses(ctx context.Context, targets []int) error {
	const mostCodes = 10_000 // more distinct integers are hardly classes
	l.integerClasses = map[int]bool{}
	for _, at := range targets {
		s := &l.surveys[at]
		if s.Kind() != column.Number || s.Parts(s.Seen(column.Comma).N > 0).N > 0 || l.Type(at).Categorical {
			continue
		}
		values := map[string]bool{}
		err := l.EachOf(ctx, l.Train, []int{at}, func(_ int, fields [][]byte) error {
			if field := column.Trim(fields[at]); len(values) <= mostCodes && !column.IsMissing(field) {
				values[string(field)] = true
			}
			return nil
		})
		if err != nil {
			return err
		}
		stats := s.Stats(false)
		labelsTexts := l.OnlyText && stats.High-stats.Low < tabular.MaxIntegerClasses // fine-tuning needs few examples
		l.integerClasses[at] = labelsTexts || tabular.AreClasses(len(values), s.Rows)
		switch n := len(values); {
		case l.task != "":
		case l.isAmount(at):
			if n <= mostCodes && 2*n <= s.Rows { // they repeat, as the codes of classes do
				l.noteAmounts(at)
			}
		case len(targets) == 1 && n > 2:
			const text = "The %d integers in column %s are assumed to be classes (for counts or amounts, use --task regression)"
			l.note(text, len(values), l.Header[at])
		}
	}
	return nil
}

// noteAmounts says that a target of integers gets a regression, and how to change that.
func (l *evidence) noteAmounts(at int) {
	remedy := "use --task classification"
	if len(l.Targets) > 1 {
		remedy += ", which applies to all targets"
	}
	l.note("The integers in column %s are assumed to be amounts (for classes, %s)", l.Header[at], remedy)
}

// guessRanges finds the regression targets that are never negative, and how the numeric features are scaled.
func (l *evidence) guessRanges(targets []int) {
	isNumeric := func(i int) bool {
		return l.surveys[i].Kind() == column.Number && l.isFeature(i) && !l.hasCategories(i)
	}
	if l.input == "" && (len(l.unused(isNumeric)) > 0 || l.NumericIDs != nil || l.Trends != nil) {
		l.Normalize = tabular.Asinh
	}
	for _, i := range targets {
		s := &l.surveys[i]
		if l.isAmount(i) && s.Kind() == column.Number && s.Stats(s.Seen(column.Comma).N > 0).Low >= 0 {
			l.NonNegative = append(l.NonNegative, l.Header[i])
		}
	}
}

// isAmount reports whether a target gets a regression.
func (l *evidence) isAmount(i int) bool {
	switch {
	case l.task != "":
		return l.task == Regression
	case len(l.Targets) > 1:
		return !l.isCategoricalOrBinary(i)
	}
	return !l.hasClasses(i)
}
