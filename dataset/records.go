package dataset

import (
	"context"
	"errors"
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
	digest, err := src.Digest(ctx)
	if err != nil {
		return nil, nil, err
	}
	return decodeOnce(env, spec, digest, func(w *setWriter) error {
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

// An encoder fills x and y from the fields of a record. It is called concurrently. An error makes the record invalid, unless it is
// errLeftOut or a fatalError.
type encoder func(row int, fields [][]byte, x, y []float32) error

// errLeftOut is returned for a valid record that gives no sample.
var errLeftOut = errors.New("the record is left out")

// fatalError is the error of a record that on_broken must not skip.
type fatalError struct{ error }

func (e fatalError) Unwrap() error { return e.error }

// taskBytes is the size of the samples that one task encodes, in bytes.
const taskBytes = 32 << 10

// write encodes records in sample order, as the training set and, if there is one, the test set. It fails if some are invalid and must
// not be skipped, or if no valid ones remain in a split.
func (w *setWriter) write(ctx context.Context, r *source.Records, info Info, encode encoder) error {
	done, width := 0, info.InputLen()
	for k, rows := range [][]int{r.Train, r.Test} {
		if k > 0 && rows == nil {
			break
		}
		p, err := w.part(packMeta{Encoding: encodingOf(info.Preprocess), Info: info})
		if err != nil {
			return err
		}
		err = source.Map(ctx, r, rows, max(1, taskBytes/p.size), func(row int, fields [][]byte) ([]byte, error) {
			values, record := make([]float32, width+info.Target), make([]byte, p.size)
			x, y := values[:width], values[width:]
			if err := encode(row, fields, x, y); err != nil {
				return nil, err
			}
			if err := p.Put(record, x, y); err != nil { // the encoder is at fault, not the record
				return nil, fatalError{err}
			}
			return record, nil
		}, func(row int, record []byte, err error) error {
			done++
			w.progress(done, len(r.Train)+len(r.Test))
			switch {
			case err == nil:
				return p.add(r.ID(row), record)
			case errors.As(err, new(fatalError)):
				return err
			case !errors.Is(err, errLeftOut):
				r.Failures.Add(err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	w.manifest.Skipped, w.manifest.SkippedCount = r.Failures.Listed(), r.Failures.Count
	return r.Failures.Err(w.least())
}
