package dataset

import (
	"cmp"
	"context"
	"hash"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// This file is the path from the files of a spec to packed samples that tables, chats and folders share:
//
//	sourceOf ─► source.Records ─► an encoder, which inference also uses ─► x, y ─► setWriter.write ─► pack

// sourceOf opens the source of the records of a spec, and downloads it if it is built in. It returns nil for a kind without records.
func sourceOf(ctx context.Context, spec Spec, env Env) (source.Source, error) {
	other, _ := spec.(*Other)
	if other != nil {
		spec = other.Spec
	}
	switch d := descriptorOf(spec); {
	case isInPlace(spec):
	case d.rows != nil:
		return d.rows(env, other)
	case d.folder != nil:
		src, err := d.folder.source(ctx, spec, d.files, env)
		if err == nil && other != nil {
			src.Model = match.NewClasses(other.Like.ClassNames, other.Like.Classes)
			src.Model.AllowSigns()
			src.Part = other.Part
		}
		return src, err
	}
	return nil, nil
}

// tableUse says how a kind reads the rows of its table.
type tableUse struct {
	order      RowOrder
	roles      RowRoles
	columns    []string // the columns that the spec names, which therefore can't be the split column
	jsonFields bool     // see Table.records
}

// sourceFor returns the source of the rows for a use.
func (t Table) sourceFor(use tableUse, env Env, other *Other) (*source.Table, error) {
	if use.roles.SplitByTime != "" || use.roles.SplitByGroup != "" { // the rows are split after they have been sorted
		t.TestSplit = 0
	}
	if other == nil && !numerics.FileOrder.In(env.Numerics) {
		t.Shuffle = use.order.orderKey(t.Shuffle)
	}
	if other != nil {
		t.Where = cmp.Or(other.Where, t.Where)
	}
	open := t.source
	if use.jsonFields {
		open = t.records
	}
	src, err := open(env)
	src.Format.Lenient = other != nil
	src.SplitColumns = slices.DeleteFunc(slices.Clone(src.SplitColumns), func(name string) bool {
		return match.Column(slices.Concat(use.columns, modelColumns(other, env), []string{use.roles.SplitByGroup}), name) >= 0
	})
	return src, err
}

// modelColumns returns the features of the trained model for which a table is read, if there is one. other may be nil.
func modelColumns(other *Other, env Env) []string {
	if features := modelFeatures(other, env); features != nil {
		return tabular.Fields(features)
	}
	return nil
}

// modelFeatures returns the preprocessing of these features, or nil.
func modelFeatures(other *Other, env Env) *tabular.Transform {
	steps := cmp.Or(env.Fitted, &Preprocessing{}).Preprocess
	if other != nil {
		steps = other.Like.Preprocess
	}
	if steps == nil {
		return nil
	}
	return steps.Table
}

// decodeRecords calls fill to pack the records of a spec, unless their samples are cached. If the samples of a table depend on more than
// its files, more adds that to the cache key h.
func decodeRecords(ctx context.Context, env Env, spec Spec, more func(*source.Table, hash.Hash) error, fill func(context.Context, *setWriter, *source.Records) error) (train, test Dataset, err error) {
	src, err := sourceOf(ctx, spec, env)
	if err != nil {
		return nil, nil, err
	}
	defer src.Close() // only read from
	table, _ := src.(*source.Table)
	if more != nil {
		table.Extra = func(h hash.Hash) error { return more(table, h) }
	}
	read := source.Versions{}
	digest, err := src.Digest(ctx, read)
	if err != nil {
		return nil, nil, err
	}
	return decodeOnce(env, spec, digest, read, func(w *setWriter) error {
		return src.With(ctx, func(r *source.Records) error {
			w.manifest.Notes, w.manifest.Unused = r.Notes, r.Unused
			if err := prepareRecords(env, spec, r); err != nil {
				return err
			}
			if err := fill(ctx, w, r); err != nil {
				return err
			}
			if r.Divided > 0 {
				w.Note("records that share their input with more than 1 %% of all, and so are not kept on one side of a split: %d", r.Divided)
			}
			w.validationFrom, w.together = r.ValidationID, r.Together
			return w.writeKeys(record.List{Scheme: r.Scheme, Keys: r.Keys, Files: r.Files(), Kin: r.Kin, Series: r.Series, Times: r.Times})
		})
	})
}

// prepareRecords decides whether the records are split by their keys. They are identified by their encoder, which knows the inputs.
func prepareRecords(env Env, spec Spec, r *source.Records) error {
	if other, ok := spec.(*Other); ok {
		if other.Required && !r.Has(other.Part) {
			return other.noSuchSplit()
		}
		r.Evaluated = r.Rows(other.Part)
	}
	_, lookupErr := lookup(spec.Kind())
	if lookupErr == nil || numerics.SplitByPosition.In(env.Numerics) { // a published dataset doesn't change
		r.Order = source.Order{}
	}
	mayBeCut := r.ValidationID == 0 || Describe(spec).TestSplit > 0
	r.Order.Grouped = r.Order.Seed != 0 && mayBeCut && !numerics.UngroupedRecords.In(env.Numerics)
	return nil
}

// Origins maps the ID of each sample to the file, or the line of a table, that it was read from. It lists the files or reads the
// table again. The result is empty for other kinds of data.
func Origins(ctx context.Context, spec Spec, env Env) (names map[uint64]string, err error) {
	names, _, err = OriginsAndFields(ctx, spec, env, nil)
	return names, err
}

// OriginsAndFields is like [Origins], and also maps each ID to the text of some columns. fields is nil unless the data
// is a table with all these columns.
func OriginsAndFields(ctx context.Context, spec Spec, env Env, columns []string) (
	names map[uint64]string, fields map[uint64][]string, err error,
) {
	src, err := sourceOf(ctx, spec, env)
	if src == nil || err != nil {
		return nil, nil, err
	}
	defer src.Close() // only read from
	defer env.reading(spec.Kind())()
	if table, ok := src.(*source.Table); ok && table.Format.Select != nil {
		skips := table.Format.Select.Skips
		table.Format.Select.Skips = func(name string) bool { return skips(name) && match.Column(columns, name) < 0 }
	}
	names = map[uint64]string{}
	err = src.With(ctx, func(r *source.Records) error {
		rows := split.Permutation(0, 0, r.Len())
		for _, row := range rows {
			names[r.ID(row)] = r.Origin(row)
		}
		places, lacking := match.Columns(r.Header, false, columns...)
		if places == nil || lacking != nil {
			return nil
		}
		fields = map[uint64][]string{}
		return r.EachOf(ctx, rows, places, func(row int, all [][]byte) error {
			fields[r.ID(row)] = mapped(places, func(at int) string { return string(all[at]) })
			return nil
		})
	})
	return names, fields, err
}
