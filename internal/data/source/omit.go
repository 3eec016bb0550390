package source

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/schema"
)

// Omit declares that a valid row is not a record, and counts it under a reason. Only [Conversion.Select] may call it from outside.
func (r *Records) Omit(row int, why string) {
	if r.omitted == nil {
		r.omitted = make([]bool, r.Len())
	}
	r.omitted[row] = true
	r.Omitted++
	i := slices.IndexFunc(r.Unused, func(u diag.Unused) bool { return u.What == why })
	if i < 0 {
		i, r.Unused = len(r.Unused), append(r.Unused, diag.Unused{What: why, Example: r.Origin(row)})
	}
	r.Unused[i].Count++
}

func (r *Records) isOmitted(row int) bool { return r.omitted != nil && r.omitted[row] }

// selectRecords removes the rows that the filter or the conversion leaves out from each split. A split without
// remaining rows becomes nil.
func (g *openTable) selectRecords(ctx context.Context, s *Table, splits ...*[]int) (err error) {
	omit := g.omitFiltered
	if s.Conversion != nil { // it has applied the filter to the columns of the files
		omit = func(ctx context.Context, rows []int) error { return s.Conversion.Select(ctx, &g.Records, rows) }
	} else if g.filter, err = s.Filter.In(g.Header, s.Format.Lenient, g.Usage, &g.Notes); g.filter == nil {
		return err
	}
	all, whole := g.Len(), g.Records
	whole.filter = nil
	if !s.Format.Lenient {
		if err := g.filter.CheckKeys(g.Header, all, whole.Fields, g.Usage); err != nil {
			return err
		}
	}
	for _, rows := range splits {
		if err := omit(ctx, InFileOrder(*rows)); err != nil {
			return err
		}
		heldOut := len(*rows) > 0 && rows != &g.Train
		if heldOut && len(s.Filter) > 0 && !slices.ContainsFunc(*rows, func(row int) bool { return !g.isOmitted(row) }) {
			return fmt.Errorf("where selects no row of the split that has %s (change where, or name only the files to use)", g.Origin((*rows)[0]))
		}
		if *rows = slices.DeleteFunc(*rows, g.isOmitted); len(*rows) == 0 {
			*rows = nil
		}
	}
	if g.Train == nil {
		return fmt.Errorf("%s: no training rows remain without the %s", s.Path, g.Unused[0])
	}
	if i := slices.IndexFunc(g.Unused, func(u diag.Unused) bool { return u.What == schema.NotSelected }); i >= 0 { // omitted rows are not a mistake
		g.Notes.Note("where selects %d of %d rows", all-g.Unused[i].Count, all)
		g.Unused = slices.Delete(g.Unused, i, i+1)
	}
	return nil
}

func (r *Records) omitFiltered(ctx context.Context, rows []int) error {
	const rowsPerTask = 512
	whole := *r
	whole.filter = nil
	var others []int
	err := parallel.Chunks(ctx, rows, rowsPerTask, func(rows []int) (some []int, err error) {
		err = whole.EachOf(ctx, rows, r.filter.Columns(), func(row int, fields [][]byte) error {
			if !r.filter.Apply(fields) {
				some = append(some, row)
			}
			return nil
		})
		return some, err
	}, func(some []int) error {
		others = append(others, some...)
		return nil
	})
	for _, row := range others {
		r.Omit(row, schema.NotSelected)
	}
	return err
}

// Observe passes a sample of the records to r.Usage.
func (r *Records) Observe(ctx context.Context) error {
	var sample []int
	rows := InFileOrder(slices.Concat(r.Train, r.Test))
	for i, row := range rows {
		if schema.Sampled(i, len(rows)) {
			sample = append(sample, row)
		}
	}
	return r.Each(ctx, sample, func(_ int, fields [][]byte) error {
		r.Usage.Observe(r.Header, fields)
		return nil
	})
}

// Restrict removes the training rows that a filter does not select. lenient is as in [schema.Filter.In].
func (r *Records) Restrict(ctx context.Context, filter schema.Filter, lenient bool) (err error) {
	if r.filter, err = filter.In(r.Header, lenient, r.Usage, &r.Notes); r.filter == nil {
		return err
	}
	err = r.omitFiltered(ctx, InFileOrder(r.Train))
	r.Train = slices.DeleteFunc(r.Train, r.isOmitted)
	return err
}
