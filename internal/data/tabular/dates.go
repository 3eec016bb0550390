package tabular

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// ErrAmbiguousDate is matched by the error for a date such as 07/01/2024, if nothing shows the order of day and month.
var ErrAmbiguousDate = errors.New("the day or the month may come first")

func ambiguousDate(field []byte) error {
	return fmt.Errorf("the date %q is ambiguous: %w", column.Short(field), ErrAmbiguousDate)
}

func isDate(c *Column) bool { return c.Read != nil && c.Read.Date != "" }

// WithDateOrder returns fitted columns that read dates in the given order, "day" or "month". Any other order, such as
// "auto", changes nothing.
func WithDateOrder(columns []Column, order string) []Column {
	if order != "day" && order != "month" {
		return columns
	}
	columns = slices.Clone(columns)
	for k := range columns {
		if isDate(&columns[k]) {
			columns[k].setDateOrder(order == "month")
		}
	}
	return columns
}

func (c *Column) setDateOrder(monthFirst bool) {
	read := *c.Read
	read.Months, read.Open = monthFirst, false
	c.Read = &read
}

// AdaptDates adapts fitted columns to the order of day and month in the rows of another file. A column whose dates show both orders or
// neither keeps that of the training set.
func (g Table) AdaptDates(ctx context.Context, rows []int, columns []Column) ([]Column, error) {
	columns = slices.Clone(columns)
	var shown [column.MonthFirst + 1]bool
	scanned := -1 // the column that shown describes; the parts of a date are adjacent
	for k, c := range columns {
		if !isDate(&c) {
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
			columns[k].setDateOrder(shown[column.MonthFirst])
		}
	}
	return columns, nil
}

// checkDates fails if some rows have a date that the adapted columns can read in either order. Skipping these rows
// would leave out the first twelve days of each month. remedy says how to state the order.
func (g Table) checkDates(ctx context.Context, rows []int, columns []Column, remedy string) error {
	checked := -1 // the parts of a date are adjacent
	for _, c := range columns {
		if !isDate(&c) || !c.Read.Open {
			continue
		}
		at := match.Column(g.Header, c.Name)
		if at < 0 || at == checked {
			continue
		}
		checked = at
		var first error
		err := g.EachValue(ctx, rows, at, func(value []byte) {
			if first == nil && hasTwoOrders(value) {
				first = ambiguousDate(value)
			}
		})
		if err != nil {
			return err
		}
		if first != nil {
			return fmt.Errorf("column %s: %w (%s)", c.Name, first, remedy)
		}
	}
	return nil
}

// hasTwoOrders is a faster [column.TwoOrders].
func hasTwoOrders(value []byte) bool { return !startsWithYear(value) && column.TwoOrders(value) }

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
