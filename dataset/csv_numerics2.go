package dataset

import (
	"context"

	"github.com/dlnode/dlnode/internal/data/tabular"
)

// fillNumerics2 is fill by the rules of numerics version 2.
func (c *CSV) fillNumerics2(ctx context.Context, w *setWriter, t *tabular.Table) error {
	f, err := tabular.FitNumerics2(ctx, t, c.options(Env{}))
	if err != nil {
		return err
	}
	cols := columnsOf(f.Transform)
	meta := packMeta{inFloats, Info{
		Name: "csv", Input: []int{cols.Len()}, Target: 1, Classes: len(f.Classes), ClassNames: f.Classes, Preprocess: &Preprocess{Table: cols},
	}}
	done, x := 0, make([]float32, cols.Len())
	for _, rows := range [][]int{t.Train, t.Test} {
		if rows == nil {
			continue
		}
		p, err := w.part(meta)
		if err != nil {
			return err
		}
		err = t.Each(ctx, rows, func(row int, fields [][]byte) error {
			done++
			w.progress(done, len(t.Train)+len(t.Test))
			y, err := f.Encode(fields, x)
			if err != nil {
				t.Failures.Add(t.Errorf(row, "%w", err))
				return nil
			}
			return p.addFloats(t.ID(row), x, y)
		})
		if err != nil {
			return err
		}
	}
	w.skip(t.Failures)
	return t.Failures.Err(w.least())
}
