package guess

import (
	"context"
	"slices"
	"time"

	"github.com/dlnode/dlnode/dataset/column"
)

// This file finds what would make the validation and test scores better than those on new data.

const minTimes = 10 // a split by time needs this many times, none of which has more than its share of the rows

// guessTime selects a split by time if the rows are sorted by a date.
func (l *evidence) guessTime(ctx context.Context) error {
	for i, name := range l.Header {
		s := &l.surveys[i]
		order, known := dateOrder(s)
		if l.used[i] || s.Missing.N > 0 || !known {
			continue
		}
		sorted, err := l.isSorted(ctx, i, order)
		if err != nil {
			return err
		}
		if sorted && l.randomSplit {
			const text = "The rows are sorted by column %s, but held-out rows are drawn at random, so the scores may be too " +
				"optimistic for later rows; to measure those, use dlnode eval --on with later parts"
			l.note(text, name)
			break
		}
		if sorted {
			l.SplitByTime = name
			l.note("The rows are sorted by column %s, so the latest are held out: shuffling would leak future data into training", name)
			break
		}
	}
	return l.guessSeries(ctx)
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
func dateOrder(s *column.Survey) (order column.Order, known bool) {
	if s.Kind() != column.Date {
		return column.AnyOrder, false
	}
	day, month, either := s.Orders()
	if month.N > 0 {
		return column.MonthFirst, day.N == 0
	}
	return column.DayFirst, day.N > 0 || either.N == 0
}

// isSorted reports whether a date column changes in the same direction nine times out of ten. It may thus start again for each of
// several series.
func (l *evidence) isSorted(ctx context.Context, i int, order column.Order) (bool, error) {
	var last time.Time
	rows, largest, changes := map[time.Time]int{}, 0, map[int]int{}
	err := l.EachOf(ctx, l.sample, []int{i}, func(_ int, fields [][]byte) error {
		if t, _, ok := column.ParseDate(column.Trim(fields[i]), order); ok {
			changes[t.Compare(last)]++
			rows[t]++
			last, largest = t, max(largest, rows[t])
		}
		return nil
	})
	return minTimes*largest <= len(l.sample) && max(changes[1], changes[-1]) > 9*min(changes[1], changes[-1]), err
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
