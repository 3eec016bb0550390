package guess

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// This file finds what would make the validation and test scores better than those on new data.

const minTimes = 10 // times are fine-grained if none has more than the share of the rows that so many would have

// The gaps of a column give the target away if they and the other rows are many enough to rule out chance, and if the
// smaller of both groups has many rows for each exception.
const (
	minLeakRows      = 10
	rowsPerException = 50
)

// guessTime selects a split by time if the rows are sorted by a date. It prefers a column with many times to one with a
// few, such as the date of a partition.
func (l *evidence) guessTime(ctx context.Context) error {
	if l.periods != nil {
		return nil
	}
	var fine, coarse, sorted string // the first column of each kind
	for i, name := range l.Header {
		s := &l.surveys[i]
		order, known := l.dateOrder(s)
		if l.used[i] || !l.canSplit(i) || !known || fine != "" {
			continue
		}
		counts, err := l.sortedTimes(ctx, i, order)
		if err != nil {
			return err
		}
		if len(counts) < 2 || len(l.sample) < minTimes {
			continue
		}
		sorted = cmp.Or(sorted, name)
		switch {
		case l.randomSplit:
		case minTimes*slices.Max(counts) <= len(l.sample):
			fine = name
		case !l.isSample && leavesTrainingRows(counts):
			coarse = cmp.Or(coarse, name)
		}
	}
	if l.SplitByTime = cmp.Or(fine, coarse); l.SplitByTime != "" {
		const text = "The rows are sorted by column %s, so the latest are held out: shuffling would leak future data " +
			"into training"
		l.note(text, l.SplitByTime)
	} else if sorted != "" {
		const text = "The rows are sorted by column %s, but held-out rows are drawn at random, so the scores may be " +
			"too optimistic for later rows; to measure those, use dlnode eval --on with later parts"
		l.note(text, sorted)
	}
	return l.guessSeries(ctx)
}

// leavesTrainingRows reports whether enough rows remain for training if the latest times are held out for testing and
// for validation. counts holds the number of rows at each time, from the earliest on.
func leavesTrainingRows(counts []int) bool {
	var groups split.Groups
	rows := 0
	for _, n := range counts {
		for i := 1; i < n; i++ {
			groups.Join(rows + i)
		}
		rows += n
	}
	beforeTest := groups.Cut(rows-int(TestSplit(rows)*float64(rows)), rows)
	return CanValidate(beforeTest, rows, func(at int) int { return groups.Cut(at, beforeTest) })
}

// CanValidate reports whether a validation set can be cut from the end of n samples so that a quarter of all samples,
// including the test set, remain for training. cut returns the nearest index that divides no time or group, or n.
func CanValidate(n, all int, cut func(at int) int) bool {
	const largestSplit = 5 // a first job validates on at most a fifth
	train := cut(n - max(1, n/largestSplit))
	return train < n && 4*train >= all
}

// groupPairs selects a split by the first text of a pair if it repeats, as a query does, and no other split is selected.
func (l *evidence) groupPairs(ctx context.Context) error {
	if l.input == "" || len(l.Texts) != 2 || l.SplitByTime+l.SplitByGroup != "" {
		return nil
	}
	groups, err := l.distinct(ctx, slices.Index(l.Header, l.Texts[0]))
	if n := len(groups); n >= minGroups && 10*n <= 9*len(l.sample) {
		l.SplitByGroup = l.Texts[0]
		l.note("The texts of column %s repeat, so validation uses texts that are not in the training set", l.Texts[0])
	}
	return err
}

// dateOrder returns the order of day and month in a column. known is false if the column has no dates, or ambiguous ones.
func (l *evidence) dateOrder(s *column.Survey) (order column.Order, known bool) {
	switch {
	case s.Kind() != column.Date:
		return column.AnyOrder, false
	case l.DateOrder == "day":
		return column.DayFirst, true
	case l.DateOrder == "month":
		return column.MonthFirst, true
	}
	day, month, either := s.Orders()
	if month.N > 0 {
		return column.MonthFirst, day.N == 0
	}
	return column.DayFirst, day.N > 0 || either.N == 0
}

// checkDates fails if the order of day and month is unknown in a column. The job could then neither use its dates,
// nor hold out the latest rows. A constant column is not needed, and a published model reads no dates.
func (l *evidence) checkDates() error {
	if l.input != "" {
		return nil
	}
	for _, i := range l.unused(func(i int) bool { return len(l.surveys[i].Names()) > 1 }) {
		s := &l.surveys[i]
		if _, known := l.dateOrder(s); known || s.Kind() != column.Date {
			continue
		}
		const remedy = "set date_order: day or month"
		day, month, either := s.Orders()
		if day.N > 0 {
			const text = "column %s has the dates %q and %q: %w (%s; rows in the other order are invalid)"
			return fmt.Errorf(text, l.Header[i], day.Field, month.Field, tabular.ErrAmbiguousDate, remedy)
		}
		const text = "column %s: the date %q is ambiguous: %w (%s)"
		return fmt.Errorf(text, l.Header[i], either.Field, tabular.ErrAmbiguousDate, remedy)
	}
	return nil
}

// sortedTimes returns the number of rows at each time of a date column, from the earliest on. It returns nil unless the
// column changes in the same direction nine times out of ten. It may thus start again for each of several series.
func (l *evidence) sortedTimes(ctx context.Context, i int, order column.Order) (counts []int, err error) {
	var last time.Time
	rows, changes := map[time.Time]int{}, map[int]int{}
	err = l.EachOf(ctx, l.sample, []int{i}, func(_ int, fields [][]byte) error {
		if t, _, ok := column.ParseDate(column.Trim(fields[i]), order); ok {
			if len(rows) > 0 {
				changes[t.Compare(last)]++
			}
			rows[t]++
			last = t
		}
		return nil
	})
	if err != nil || max(changes[1], changes[-1]) < 9*min(changes[1], changes[-1]) {
		return nil, err
	}
	for _, t := range slices.SortedFunc(maps.Keys(rows), time.Time.Compare) {
		counts = append(counts, rows[t])
	}
	return counts, nil
}

// ignoreLeaks excludes the columns that give a target away, by their values or by their gaps.
func (l *evidence) ignoreLeaks(ctx context.Context, target int) error {
	ignore := func(i int) { l.Ignore, l.used[i] = append(l.Ignore, l.Header[i]), true }
	copies, err := l.copiesOf(ctx, target)
	if err != nil {
		return err
	}
	if err := l.ignoreRowNumbers(ctx, target); err != nil {
		return err
	}
	for _, i := range copies {
		ignore(i)
		hint := ""
		if name := l.Header[i]; strings.Contains(plainName(name), "weight") && l.SampleWeight == "" {
			hint = fmt.Sprintf(" (if it holds sample weights, add %s to the data)", advice.Set("sample_weight", name))
		}
		l.note("Column %s duplicates %s, so it would leak the target%s", l.Header[i], l.Header[target], hint)
	}
	gaps, err := l.gapsByTarget(ctx, target)
	if err != nil {
		return err
	}
	for _, g := range gaps {
		const text = "Column %s is %s where %s is %s, and hardly anywhere else, so it would leak the target"
		if value, found := g.present.onlyValue(g.missing); found {
			ignore(g.column)
			l.note(text, l.Header[g.column], "filled in", l.Header[target], column.Short([]byte(value)))
		} else if value, found := g.missing.onlyValue(g.present); found {
			ignore(g.column)
			l.note(text, l.Header[g.column], "missing", l.Header[target], column.Short([]byte(value)))
		}
	}
	return nil
}

// ignoreRowNumbers excludes the columns that number the rows of a table which is sorted by its classes. They give the
// target away, whatever their names are.
func (l *evidence) ignoreRowNumbers(ctx context.Context, target int) error {
	counters := l.unused(func(i int) bool {
		s := &l.surveys[i]
		stats := s.Stats(false)
		spansRows := (stats.Low == 0 || stats.Low == 1) && stats.High-stats.Low == float64(len(l.Train)-1)
		return s.Numbers() == s.Rows && s.AllIntegers() && spansRows && !tabular.IsID(l.Header[i])
	})
	if counters == nil || len(l.unused(l.isFeature)) <= len(counters) {
		return nil
	}
	classes, runs, last := map[string]bool{}, 0, ""
	err := l.EachOf(ctx, l.sample, []int{target}, func(_ int, fields [][]byte) error {
		if class := string(column.Trim(fields[target])); class != last {
			classes[class], runs, last = true, runs+1, class
		}
		return nil
	})
	if err != nil || runs > len(classes) || !tabular.AreClasses(len(classes), len(l.sample)) {
		return err
	}
	for _, i := range counters {
		values, err := l.distinct(ctx, i)
		if err != nil {
			return err
		}
		if len(values) == len(l.sample) {
			l.Ignore, l.used[i] = append(l.Ignore, l.Header[i]), true
			const text = "Column %s numbers the rows, which are sorted by %s, so it would leak the target"
			l.note(text, l.Header[i], l.Header[target])
		}
	}
	return nil
}

// gaps holds the targets of the rows in which a column is missing, and of the others.
type gaps struct {
	column           int
	missing, present targetCounts
}

// targetCounts counts rows by their target. It lacks rare values, such as most of a regression.
type targetCounts struct {
	rows    int
	byValue map[string]int
}

// gapsByTarget returns the gaps of each unused column that may have some. An empty list is a gap.
func (l *evidence) gapsByTarget(ctx context.Context, target int) (all []gaps, err error) {
	mayHaveLists := func(i int) bool { return strings.HasPrefix(l.surveys[i].Others.Field, "[") }
	columns := l.unused(func(i int) bool { return l.surveys[i].Missing.N > 0 || mayHaveLists(i) })
	if columns == nil {
		return nil, nil
	}
	counts, err := l.valueCounts(ctx, target)
	if err != nil {
		return nil, err
	}
	for _, i := range columns {
		all = append(all, gaps{i, targetCounts{byValue: map[string]int{}}, targetCounts{byValue: map[string]int{}}})
	}
	return all, l.EachOf(ctx, l.sample, append(columns, target), func(_ int, fields [][]byte) error {
		y := string(column.Trim(fields[target]))
		if y == "" {
			return nil
		}
		for k := range all {
			side := &all[k].present
			if field := column.Trim(fields[all[k].column]); column.IsMissing(field) || string(field) == "[]" {
				side = &all[k].missing
			}
			side.rows++
			if counts[y] >= minLeakRows {
				side.byValue[y]++
			}
		}
		return nil
	})
}

// valueCounts counts the rows of the sample by their value in a column.
func (l *evidence) valueCounts(ctx context.Context, i int) (map[string]int, error) {
	counts := map[string]int{}
	return counts, l.EachOf(ctx, l.sample, []int{i}, func(_ int, fields [][]byte) error {
		counts[string(column.Trim(fields[i]))]++
		return nil
	})
}

// onlyValue returns the target that nearly all of these rows have, and nearly none of the others.
func (c targetCounts) onlyValue(others targetCounts) (value string, found bool) {
	smaller := min(c.rows, others.rows)
	for value, n := range c.byValue { // at most one can match
		exceptions := c.rows - n + others.byValue[value]
		if smaller >= minLeakRows && rowsPerException*exceptions <= smaller {
			return value, true
		}
	}
	return "", false
}

// copiesOf returns the columns whose values map one-to-one to those of the target, such as yes and no for 1 and 0.
func (l *evidence) copiesOf(ctx context.Context, target int) (same []int, err error) {
	type pair struct{ there, back map[string]string }
	pairs := make([]*pair, len(l.Header))
	for i := range pairs {
		if !l.used[i] {
			pairs[i] = &pair{map[string]string{}, map[string]string{}}
		}
	}
	rows := l.Train[:min(len(l.Train), 5000)]
	compare := func(_ int, fields [][]byte) error {
		y := string(column.Trim(fields[target]))
		for i, p := range pairs {
			if p == nil {
				continue
			}
			x := string(column.Trim(fields[i]))
			knownY, hasX := p.there[x]
			knownX, hasY := p.back[y]
			if hasX && knownY != y || hasY && knownX != x {
				pairs[i] = nil
				continue
			}
			p.there[x], p.back[y] = y, x
		}
		return nil
	}
	const rowsAtOnce = 200 // most columns differ within so many, and are then no longer read
	for some := range slices.Chunk(rows, rowsAtOnce) {
		columns := l.unused(func(i int) bool { return pairs[i] != nil })
		if err := l.EachOf(ctx, some, append(columns, target), compare); err != nil {
			return nil, err
		}
	}
	for i, p := range pairs {
		if p != nil && len(p.there) > 1 && 5*len(p.there) <= len(rows) { // otherwise values rarely repeat
			same = append(same, i)
		}
	}
	return same, nil
}
