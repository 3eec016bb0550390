package tabular

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// AdaptDates adapts fitted columns to the order of day and month in the rows of another file. A column whose dates show both orders or
// neither keeps that of the training set.
func (g Table) AdaptDates(ctx context.Context, rows []int, columns []Column) ([]Column, error) {
	columns = slices.Clone(columns)
	var shown [column.MonthFirst + 1]bool
	scanned := -1 // the column that shown describes; the parts of a date are adjacent
	for k, c := range columns {
		if c.Read == nil || c.Read.Date == "" {
			continue
		}
		at := match.Column(g.Header, c.Name)
		if at < 0 { // the encoder reports it
			continue
		}
		if at != scanned {
			scanned = at
			clear(shown[:])
			err := g.EachValue(ctx, rows, at, func(value []byte) {
				if startsWithYear(value) { // fast path
					return
				}
				_, order, _ := column.ParseDate(value, column.DayFirst) // AnyOrder if it is no date
				shown[order] = true
			})
			if err != nil {
				return nil, err
			}
		}
		if shown[column.DayFirst] != shown[column.MonthFirst] {
			read := *c.Read
			read.Months, read.Open = shown[column.MonthFirst], false
			columns[k].Read = &read
		}
	}
	return columns, nil
}

// startsWithYear reports whether a value begins with four digits. Such a date has only one order.
func startsWithYear(value []byte) bool {
	return len(value) >= 4 && max(value[0]-'0', value[1]-'0', value[2]-'0', value[3]-'0') <= 9
}

// EachValue calls use at least once with each trimmed value that a column has in some rows.
func (g Table) EachValue(ctx context.Context, rows []int, at int, use func(value []byte)) error {
	var occurrences []columnar.Occurrence
	return g.EachBatch(ctx, source.InFileOrder(rows), []int{at}, func(b *source.Batch) error {
		occurrences = b.Columns[0].Occurrences(occurrences)
		for _, o := range occurrences {
			if o.Count > 0 {
				use(column.Trim(b.Columns[0].Field(int(o.First))))
			}
		}
		return nil
	})
}
