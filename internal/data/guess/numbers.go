package guess

import (
	"context"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/source"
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

// longTail is the ratio of the 95th percentile to the median from which a squared error would ignore most rows.
const longTail = 8

// guessLogarithm selects the logarithm of a single target that has a long tail, and is positive in all rows.
func (l *evidence) guessLogarithm(ctx context.Context, targets []int) error {
	at := targets[0]
	s := &l.surveys[at]
	if len(targets) > 1 || l.input != "" || l.OnlyText || l.hasClasses(at) || l.task == Classification {
		return nil
	}
	read := column.Reading{Comma: s.Seen(column.Comma).N > 0, Unit: strings.Join(s.Units(), "")}
	if stats := s.Stats(read.Comma); stats.Low <= 0 || stats.High < longTail*stats.Low {
		return nil
	}
	var values []float64
	rows := source.InFileOrder(slices.Concat(l.Train, l.Test))
	err := l.EachOf(ctx, rows, targets, func(_ int, fields [][]byte) error {
		if v, _, err := read.Number(fields[at]); err == nil { // the reader reports the other rows
			values = append(values, v)
		}
		return nil
	})
	slices.Sort(values)
	n := len(values)
	if n > 0 && values[0] > 0 && values[(n-1)*95/100] >= longTail*values[n/2] && len(slices.Compact(values)) > tabular.MaxIntegerClasses {
		l.LogTarget = true
		l.note("Column %s is positive and has a long tail, so the model learns its logarithm", l.Header[at])
	}
	return err
}

// guessRanges finds the regression targets that are never negative, and whether there are numeric features to scale.
func (l *evidence) guessRanges(targets []int) {
	isNumeric := func(i int) bool {
		return l.surveys[i].Kind() == column.Number && l.isFeature(i) && !l.hasCategories(i)
	}
	l.HasNumbers = l.input == "" && (len(l.unused(isNumeric)) > 0 || l.NumericIDs != nil || l.Trends != nil)
	for _, i := range targets {
		s := &l.surveys[i]
		if l.isAmount(i) && !l.LogTarget && s.Kind() == column.Number && s.Stats(s.Seen(column.Comma).N > 0).Low >= 0 {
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
