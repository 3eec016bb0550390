package dataset

import (
	"context"

	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// fillNumerics2 writes the rows of a table by the rules of numerics version 2.
func (c *CSV) fillNumerics2(ctx context.Context, w *setWriter, r *source.Records) error {
	f, err := tabular.FitNumerics2(ctx, tabular.Table{Records: r}, c.options(Env{}))
	if err != nil {
		return err
	}
	if err := r.IdentifyBy(ctx, tabular.Fields(f.Transform), record.Unrelated); err != nil {
		return err
	}
	return w.write(ctx, r, Info{
		Name: "csv", Input: []int{f.Transform.Len()}, Target: 1, Classes: len(f.Classes), ClassNames: f.Classes, Preprocess: &Preprocess{Table: f.Transform},
	}, func(_ int, fields [][]byte, x, y []float32) (err error) {
		y[0], err = f.Encode(fields, x)
		return err
	})
}
