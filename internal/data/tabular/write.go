package tabular

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// Limits of the buffer of encoded samples, in bytes. Each filling takes a pass over the table. That matters only for small samples: large
// ones take far longer to encode than their rows take to find.
const (
	minBuffer, maxBuffer = 16 << 20, 512 << 20
	bufferPerRow         = 128
)

// Sink stores the encoded samples of one split.
type Sink interface {
	// RecordSize returns the size of a record in bytes.
	RecordSize() int
	// TakesCompact reports whether Put takes the compact form of x, in which a category is its index.
	TakesCompact() bool
	// Put writes a sample to a record. It is safe for concurrent use.
	Put(record []byte, x, y []float32) error
	// AddRecords appends one record per ID.
	AddRecords(ids []uint64, records []byte) error
	// Weigh sets the weights of all records, or none if weights is nil.
	Weigh(weights []float32)
}

// recordWriter converts rows to records. Reading rows in file order is several times as fast as in sample order, so it encodes them in
// file order and writes each to its position among the samples.
type recordWriter struct {
	*Fitted
	part  Sink
	coder *Coder
	done  func(rows int)

	buffer   records
	warnings Warnings
	drift    Drift
	weights  []float32 // of the samples in part, if the table has sample weights
	written  []int     // rows of the samples in part, if the table has a Grouping
}

// Write encodes the training rows and then the test rows, if any, each into the sink that next returns. memory is the size of the
// buffer in bytes; 0 selects the default. Call [Fitted.Skipped] afterwards.
func (r *Fitted) Write(ctx context.Context, next func() (Sink, error), memory int, progress func(done, total int)) error {
	memory = cmp.Or(memory, int(min(max(minBuffer, bufferPerRow*int64(len(r.Train))), maxBuffer, memlimit.Bytes()/source.BufferShare)))
	done := 0
	e := &recordWriter{Fitted: r, coder: r.coder(), warnings: Warnings{}, done: func(rows int) {
		done += rows
		progress(done, len(r.Train)+len(r.Test))
	}}
	for k, rows := range [][]int{r.Train, r.Test} {
		if len(rows) == 0 {
			continue
		}
		var err error
		if e.part, err = next(); err != nil {
			return err
		}
		together := max(1, memory/e.part.RecordSize())
		if slices.IsSorted(rows) { // no reordering, so a small buffer is enough
			together = min(together, 64*rowsPerTask)
		}
		for some := range slices.Chunk(rows, together) {
			if err := e.write(ctx, some); err != nil {
				return err
			}
		}
		e.part.Weigh(e.weights)
		if k == 0 && r.keys != nil && r.ValidationID == 0 {
			r.Groups = r.groupsOf(e.written)
		}
		e.weights, e.written = nil, nil
	}
	r.report(e.warnings, &e.drift)
	return nil
}

// write appends the samples of rows to the sink.
func (e *recordWriter) write(ctx context.Context, rows []int) error {
	first, last := slices.Min(rows), slices.Max(rows)
	some := &e.buffer
	some.reset(first, last, rows, e.part.RecordSize())
	size, chunk := e.part.RecordSize(), source.RowsPerTask(len(e.coder.features.places))
	if len(e.Pictures) > 0 {
		chunk = imageRowsPerTask
	} else if len(e.Transform.Texts) > 0 {
		chunk = min(chunk, rowsPerTask)
	}
	err := parallel.Chunks(ctx, source.InFileOrder(rows), chunk, func(rows []int) (*chunkReport, error) {
		return e.encode(ctx, rows)
	}, func(odd *chunkReport) error {
		e.warnings.Merge(odd.warnings.List()...)
		e.drift.Add(odd.drift)
		for _, b := range odd.broken {
			e.reject(b.row, b.err)
		}
		e.done(odd.rows)
		return nil
	})
	if err != nil {
		return err
	}
	ids := some.ids[:0] // of the valid records, which move to the front
	for i, row := range rows {
		if some.invalid[i] {
			continue
		}
		if len(ids) < i {
			copy(some.payloads[len(ids)*size:], some.payloads[i*size:(i+1)*size])
		}
		ids = append(ids, e.ID(row))
		if e.target.weight != nil {
			e.weights = append(e.weights, some.weights[i])
		}
		if e.keys != nil {
			e.written = append(e.written, row)
		}
	}
	return e.part.AddRecords(ids, some.payloads[:len(ids)*size])
}

// records are encoded samples.
type records struct {
	first int     // the first of their rows in the file
	place []int32 // the position among the samples of each row from first on; undefined for other rows

	ids      []uint64
	weights  []float32
	invalid  []bool
	payloads []byte // concatenated
}

// reset makes room for the samples of rows, which lie between first and last. A record has size bytes.
func (r *records) reset(first, last int, rows []int, size int) {
	r.first, r.place = first, resized(r.place, last-first+1)
	for i, row := range rows {
		r.place[row-first] = int32(i)
	}
	r.ids, r.weights = resized(r.ids, len(rows)), resized(r.weights, len(rows))
	r.invalid = resized(r.invalid, len(rows))
	if cap(r.payloads) < len(rows)*size {
		r.payloads = pages.Make[byte](len(rows) * size) // in huge pages, since it is written at random
	}
	r.payloads = r.payloads[:len(rows)*size]
	clear(r.invalid)
}

func (r *records) placeOf(row int) int { return int(r.place[row-r.first]) }

// resized returns s with the length n, and undefined content.
func resized[T any](s []T, n int) []T {
	if n > cap(s) {
		return make([]T, n)
	}
	return s[:n]
}

// chunkReport reports on a chunk of encoded rows.
type chunkReport struct {
	rows     int // number of rows encoded
	broken   []rejected
	warnings Warnings
	drift    Drift
}

// encode encodes some rows, which are in file order, to their positions in the buffer.
func (e *recordWriter) encode(ctx context.Context, rows []int) (*chunkReport, error) {
	odd, size, some := &chunkReport{rows: len(rows), warnings: Warnings{}}, e.part.RecordSize(), &e.buffer
	recordOf := func(row int) []byte { return some.payloads[some.placeOf(row)*size:][:size] }
	var drift *Drift
	if e.Given.Features != nil {
		drift = &odd.drift
	}
	return odd, e.coder.Encode(ctx, rows, Output{
		Drift:   drift,
		Compact: e.part.TakesCompact(),
		Ahead:   recordOf,
		Sample: func(row int, s *Sample) error {
			if e.target.weight != nil {
				some.weights[some.placeOf(row)] = s.Weight
			}
			odd.warnings.Add(row, s.Warnings)
			return e.part.Put(recordOf(row), s.X, s.Y)
		},
		Invalid: func(row int, cause error) error {
			odd.broken, some.invalid[some.placeOf(row)] = append(odd.broken, rejected{row, cause}), true
			return nil
		},
	})
}
