package dataset

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// FieldsOf returns the text of some columns for a few samples of d, which was opened from spec. It reads the table
// again, or only the row groups of these samples if the table is read in place. The result is nil if the data is no
// table, and has nil for a sample that the table lacks.
func FieldsOf(ctx context.Context, spec Spec, env Env, d Dataset, samples []int, columns []string) ([][]string, error) {
	ids := mapped(samples, d.ID)
	if t := inPlaceBelow(d); t != nil {
		return t.rows.Set.Fields(ctx, ids, columns)
	}
	src, err := sourceOf(ctx, spec, env)
	if src == nil || err != nil {
		return nil, err
	}
	defer src.Close() // only read from
	fields := make([][]string, len(ids))
	err = src.With(ctx, func(r *source.Records) error {
		places, err := match.Columns(r.Header, false, columns...)
		if err != nil {
			return err
		}
		var rows []int
		for row := range r.Len() {
			if slices.Contains(ids, r.ID(row)) {
				rows = append(rows, row)
			}
		}
		return r.EachOf(ctx, rows, places, func(row int, all [][]byte) error {
			fields[slices.Index(ids, r.ID(row))] = mapped(places, func(at int) string { return string(all[at]) })
			return nil
		})
	})
	return fields, err
}
