package parts

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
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
	keys := slices.Sorted(maps.Keys(part.Partition))
	calendar := t.Calendar()
	number := slices.IndexFunc(part.Rows, func(rows int) bool { return rows > 0 })
	for _, name := range slices.Concat(keys, f.Columns()) {
		low, _ := boundsOf(f, part.Partition, name, number)
		_, isNumber := column.Parse([]byte(low))
		if timeOf(low).isDay() && (!isNumber || timeName.MatchString(column.Fold(name))) {
			all = append(all, []string{name})
		}
	}
	if calendar != nil { // alone, a month or an hour repeats
		if first := column.Fold(calendar[0]); first == "year" || first == "day" {
			all = append(all, calendar)
		}
	}
	return all, nil
}

// A Timeline describes the periods of a table.
type Timeline struct {
	Periods     int
	LastClosed  Time // the end of the last period but one; "" if there is only one
	Rows        int  // that have a time
	Overlapping int  // the rows in row groups that reach beyond the beginning of the next period
}

// Timeline returns the periods that a cut would give. The table must have no periods.
func (t *Table) Timeline(ctx context.Context, cut Cut) (line Timeline, _ error) {
	dated := newTable(t.options)
	dated.store, dated.versions, dated.footers = t.store, t.versions, maps.Clone(t.footers)
	dated.Parts, dated.Periods = slices.Clone(t.Parts), &Periods{Rows: cut.Rows}
	err := dated.eachFooter(ctx, func(i int, f *footer) {
		dated.Parts[i].Times = intervalsOf(f, dated.Parts[i].Partition, cut.By)
	})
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
			if g.end().compare(periods[i+1][0].time()) > 0 {
				line.Overlapping += g.rows
			}
		}
	}
	return line, nil
}
