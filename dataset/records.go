package dataset

import (
	"context"
	"hash"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// This file is the path from the files of a spec to packed samples that tables, chats and folders share:
//
//	sourceOf ─► source.Records ─► an encoder, which inference also uses ─► x, y ─► part.Put ─► pack

// sourceOf opens the source of the records of a spec, and downloads it if it is built in. It returns nil for a kind without records.
func sourceOf(ctx context.Context, spec Spec, env Env) (source.Source, error) {
	other, _ := spec.(*Other)
	if other != nil {
		spec = other.Spec
	}
	table := func(t Table, order RowOrder, roles RowRoles) (source.Source, error) {
		if roles.SplitByTime != "" || roles.SplitByGroup != "" { // the rows are split after they have been sorted
			t.TestSplit = 0
		}
		if other == nil && !numerics.FileOrder.In(env.Numerics) {
			t.Shuffle = order.orderKey(t.Shuffle)
		}
		open := t.source
		if _, chats := spec.(*Chats); chats {
			open = t.records
		}
		src, err := open(env)
		src.Format.Lenient = other != nil
		return src, err
	}
	switch s := spec.(type) {
	case *CSV:
		return table(s.Table, s.RowOrder, s.RowRoles)
	case *TextCSV:
		return table(s.Table, s.RowOrder, s.RowRoles)
	case *Chats:
		return table(s.table(), s.RowOrder, RowRoles{})
	case folderSpec:
		src, err := folderSource(ctx, s, env)
		if err == nil && other != nil {
			src.Model = match.NewClasses(other.Like.ClassNames, other.Like.Classes)
			src.Part = other.Part
		}
		return src, err
	}
	return nil, nil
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
		if table != nil && !numerics.PlainTables.In(w.numerics) {
			if err := table.CheckMemory(memlimit.Bytes()); err != nil {
				return err
			}
		}
		return src.With(ctx, func(r *source.Records) error {
			w.manifest.Notes, w.manifest.Unused = r.Notes, r.Unused
			err := fill(ctx, w, r)
			w.validationFrom = r.ValidationID
			return err
		})
	})
}

// Origins maps the ID of each sample to the file, or the line of a table, that it was read from. It lists the files or reads the
// table again. The result is empty for other kinds of data.
func Origins(ctx context.Context, spec Spec, env Env) (names map[uint64]string, err error) {
	src, err := sourceOf(ctx, spec, env)
	if src == nil || err != nil {
		return nil, err
	}
	defer src.Close() // only read from
	names = map[uint64]string{}
	return names, src.With(ctx, func(r *source.Records) error {
		for row := range r.Len() {
			names[r.ID(row)] = r.Origin(row)
		}
		return nil
	})
}
