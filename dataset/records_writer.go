package dataset

import (
	"context"
	"errors"

	"github.com/dlnode/dlnode/internal/data/source"
)

// An encoder fills x and y from the fields of a record. It is called concurrently. An error makes the record invalid, unless it is
// errLeftOut or a fatalError.
type encoder func(row int, fields [][]byte, x, y []float32) error

// A sampler is like an encoder, but allocates x and y, so that it can omit their padding.
type sampler func(row int, fields [][]byte) (x, y []float32, err error)

// errLeftOut is returned for a valid record that gives no sample.
var errLeftOut = errors.New("the record is left out")

// fatalError is the error of a record that on_broken must not skip.
type fatalError struct{ error }

func (e fatalError) Unwrap() error { return e.error }

const (
	taskBytes = 32 << 10 // size of the samples that one task encodes
	taskChats = 16       // their number if the size is not known in advance
)

// write encodes records in sample order, as the training set and, if there is one, the test set. It fails if some are invalid and must
// not be skipped, or if no valid ones remain in a split.
func (w *setWriter) write(ctx context.Context, r *source.Records, info Info, encode encoder) error {
	meta, width := packMeta{Encoding: encodingOf(info.Preprocess), Info: info}, info.InputLen()
	return w.writeAs(ctx, r, meta, func(row int, fields [][]byte) (x, y []float32, err error) {
		values := make([]float32, width+info.Target)
		x, y = values[:width], values[width:]
		return x, y, encode(row, fields, x, y)
	})
}

// writeAs is like write, with a given encoding.
func (w *setWriter) writeAs(ctx context.Context, r *source.Records, meta packMeta, encode sampler) error {
	if err := w.reserve(meta, len(r.Train)+len(r.Test)); err != nil {
		return err
	}
	done := 0
	for k, rows := range [][]int{r.Train, r.Test} {
		if k > 0 && rows == nil {
			break
		}
		p, err := w.part(meta)
		if err != nil {
			return err
		}
		perTask := max(1, taskBytes/p.size)
		if p.Encoding == inChats {
			perTask = taskChats
		}
		err = source.Map(ctx, r, rows, perTask, func(row int, fields [][]byte) ([]byte, error) {
			x, y, err := encode(row, fields)
			if err != nil {
				return nil, err
			}
			record, err := p.encode(x, y)
			if err != nil { // the encoder is at fault, not the record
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
