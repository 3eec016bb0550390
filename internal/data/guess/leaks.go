package guess

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// This file finds what would make the validation and test scores better than those on new data.

const (
	minTimes  = 10 // a split by time needs this many times, none of which has more than its share of the rows
	minGroups = 10 // fewer groups cannot fill three splits
	minIDs    = 20 // a column with fewer distinct IDs, such as type_id, holds categories
)

// groupColumn matches the plain names of columns that identify who or what a row is about.
var groupColumn = regexp.MustCompile(`^(patient|subject|participant|speaker|user|customer|session)(id)?$`)

// guessSplit selects a split by time if the rows are sorted by a date. Otherwise it selects a split by group if an ID repeats; of
// several such IDs it takes the one with the most groups. That ID is no feature in either case, unless it identifies a time series.
func (l *evidence) guessSplit(ctx context.Context) error {
	most := minGroups - 1
	for i, name := range l.Header {
		s := &l.surveys[i]
		if l.used[i] || s.Missing.N > 0 {
			continue
		}
		if order, known := dateOrder(s); known {
			sorted, err := l.isSorted(ctx, i, order)
			if err != nil {
				return err
			}
			if sorted && l.SplitByTime == "" {
				l.SplitByTime = name
				l.note("The rows are sorted by column %s, so the latest are held out: shuffling would leak future data into training", name)
			}
		} else if named := groupColumn.MatchString(plainName(name)); named || tabular.IsID(name) && strings.HasSuffix(plainName(name), "id") {
			groups, err := l.distinct(ctx, i)
			if err != nil {
				return err
			}
			if n := len(groups); n > most && (named || n >= minIDs) && 10*n <= 9*len(l.sample) {
				l.SplitByGroup, most = name, n
			}
		}
	}
	if err := l.guessSeries(ctx); err != nil {
		return err
	}
	switch id := l.SplitByGroup; {
	case id == "":
	case slices.Contains(l.Categories, id):
		l.SplitByGroup = ""
	case l.SplitByTime != "":
		l.SplitByGroup, l.Ignore, l.used[slices.Index(l.Header, id)] = "", append(l.Ignore, id), true
		l.note("Column %s is an ID that repeats, so it is not a feature: the model would memorize it", id)
	default:
		l.note("Column %s has repeated IDs, so validation and testing use IDs that are not in the training set", l.SplitByGroup)
	}
	return nil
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
	err := l.Each(ctx, l.sample, func(_ int, fields [][]byte) error {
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
	err = l.Each(ctx, rows, func(_ int, fields [][]byte) error {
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
	})
	for i, p := range pairs {
		if p != nil && len(p.there) > 1 && 5*len(p.there) <= len(rows) { // otherwise values rarely repeat
			same = append(same, i)
		}
	}
	return same, err
}
