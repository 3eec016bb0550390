package parts

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// This file finds, for a first job, how a table can be cut into periods.

// The folded names of partitions that give a time together, from the largest unit on.
var calendarKeys = []string{"year", "month", "day", "hour"}

// timeName matches the folded names of columns whose integers may be times.
var timeName = regexp.MustCompile(`(^|[^a-z])(ts|dt|ds|day|hour|epoch|at)$|time|date`)

// Calendar returns the partitions that give a time together, such as year, month and day.
func (t *Table) Calendar() (calendar []string) {
	keys := slices.Collect(maps.Keys(t.trainingGroups()[0].part.Partition))
	for _, unit := range calendarKeys {
		if at := match.Column(keys, unit); at >= 0 {
			calendar = append(calendar, keys[at])
		}
	}
	return calendar
}

// TimeCandidates returns the partitions and the columns that may give the time of a row group, the likeliest first.
// The table must have no periods.
func (t *Table) TimeCandidates(ctx context.Context) (all [][]string, _ error) {
	part := t.trainingGroups()[0].part
	f, err := source.WithRetries(ctx, func() (*footer, error) { return t.footerOf(ctx, part) })
	if err != nil {
		return nil, err
	}
	number := slices.IndexFunc(part.Rows, func(rows int) bool { return rows > 0 })
	add := func(names []string) {
		for _, name := range names {
			low, _ := boundsOf(f, part.Partition, name, number)
			_, isNumber := column.Parse([]byte(low))
			isTime := timeOf(low).isDay() && (!isNumber || timeName.MatchString(column.Fold(name)))
			if at := match.Column(f.Columns(), name); isTime || low == "" && at >= 0 && f.HasTimestamps(at) {
				all = append(all, []string{name})
			}
		}
	}
	add(slices.Sorted(maps.Keys(part.Partition)))
	if calendar := t.Calendar(); calendar != nil { // alone, a month or an hour repeats
		switch column.Fold(calendar[0]) {
		case "year":
			all = append(all, calendar)
		case "day": // it may be that of a month
			add(f.Columns())
			return append(all, calendar), nil
		}
	}
	add(f.Columns())
	return all, nil
}

// A Timeline describes the periods of a table.
type Timeline struct {
	Periods     int
	LastClosed  Time // the end of the last period but one; "" if there is only one
	Rows        int  // that have a time
	Overlapping int  // the rows that are stored among many of other periods
}

// Timeline returns the periods that a cut would give. The table must have no periods. Unless the result has to be
// exact, a row group counts by its earliest time, which most footers tell.
func (t *Table) Timeline(ctx context.Context, cut Cut, isExact bool) (line Timeline, _ error) {
	dated := newTable(t.options)
	dated.store, dated.versions, dated.footers = t.store, t.versions, maps.Clone(t.footers)
	dated.Parts, dated.Periods = slices.Clone(t.Parts), &Periods{Rows: cut.Rows}
	err := dated.inspectFooters(ctx, func(p *Part, f *footer) (err error) {
		c := clock{cut.By, p.Partition}
		p.Times = c.intervalsOf(f, timeOf)
		if isExact || slices.Contains(p.Times, Interval{}) {
			err = dated.divide(ctx, p, f, c)
		}
		if !isExact {
			p.Mixed = nil
		}
		return cmp.Or(err, dated.checkSlices(p))
	}, func(int, *footer) {})
	if err != nil {
		return line, err
	}
	periods := dated.Periods.cut(dated.groups())
	line.Periods = len(periods)
	for i, groups := range periods {
		line.Rows += rowsIn(groups)
		if i == len(periods)-1 {
			break
		}
		line.LastClosed = lastTime(groups)
		for _, g := range groups {
			const mostDecoded = 32 // rows for each one of a slice
			isSparse := (g.slice.End-g.slice.First)/mostDecoded > g.rows
			if isSparse || g.end().compare(periods[i+1][0].time()) > 0 {
				line.Overlapping += g.rows
			}
		}
	}
	return line, nil
}
