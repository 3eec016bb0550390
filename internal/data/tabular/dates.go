package tabular

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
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
			err := g.Each(ctx, source.InFileOrder(rows), func(_ int, fields [][]byte) error {
				_, order, _ := column.ParseDate(column.Trim(fields[at]), column.DayFirst) // AnyOrder if it is no date
				shown[order] = true
				return nil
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
