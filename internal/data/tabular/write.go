package tabular

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/diag"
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
	coder *Encoder
	done  func(rows int)

	warnings warnings
	weights  []float32 // of the samples in part, if the table has sample weights
	written  []int     // rows of the samples in part, if the table has a Grouping
}

// Write encodes the training rows and then the test rows, if any, each into the sink that next returns. memory is the size of the
// buffer in bytes; 0 selects the default. Call [Fitted.Skipped] afterwards.
func (r *Fitted) Write(ctx context.Context, next func() (Sink, error), memory int, progress func(done, total int)) error {
	memory = cmp.Or(memory, int(min(max(minBuffer, bufferPerRow*int64(len(r.Train))), maxBuffer, memlimit.Bytes()/source.BufferShare)))
	done := 0
	e := &recordWriter{Fitted: r, coder: r.encoder(), warnings: warnings{}, done: func(rows int) {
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
	r.report(e.warnings)
	return nil
}

// write appends the samples of rows to the sink.
func (e *recordWriter) write(ctx context.Context, rows []int) error {
	first, last := slices.Min(rows), slices.Max(rows)
	place := make([]int32, last-first+1) // position of each row among the samples, from 1; 0 for other rows
	for i, row := range rows {
		place[row-first] = int32(i + 1)
	}
	size := e.part.RecordSize()
	some := &records{make([]uint64, len(rows)), make([]float32, len(rows)), make([]bool, len(rows)), make([]byte, len(rows)*size)}
	chunk := rowsPerTask
	if len(e.Pictures) > 0 {
		chunk = imageRowsPerTask
	}
	err := parallel.Ordered(ctx, (len(place)+chunk-1)/chunk, func(k int) (*chunkReport, error) {
		return e.encode(ctx, first+k*chunk, place[k*chunk:min(len(place), (k+1)*chunk)], some)
	}, func(_ int, odd *chunkReport) error {
		for _, w := range odd.warnings {
			e.warnings.add(w)
		}
		for _, b := range odd.broken {
			e.reject(b.row, b.err)
		}
		e.done(odd.rows)
		return nil
	})
	if err != nil {
		return err
	}
	n := 0 // valid records, which move to the front
	for i, row := range rows {
		if !some.valid[i] {
			continue
		}
		if n < i {
			some.ids[n] = some.ids[i]
			copy(some.payloads[n*size:], some.payloads[i*size:(i+1)*size])
		}
		n++
		if e.target.weight != nil {
			e.weights = append(e.weights, some.weights[i])
		}
		if e.keys != nil {
			e.written = append(e.written, row)
		}
	}
	return e.part.AddRecords(some.ids[:n], some.payloads[:n*size])
}

// records are encoded samples.
type records struct {
	ids      []uint64
	weights  []float32
	valid    []bool
	payloads []byte // concatenated
}

// chunkReport reports on a chunk of encoded rows.
type chunkReport struct {
	rows     int // number of rows encoded
	broken   []rejected
	warnings warnings
}

// encode encodes the rows from first onward to their positions in some.
func (e *recordWriter) encode(ctx context.Context, first int, place []int32, some *records) (*chunkReport, error) {
	odd, size := &chunkReport{warnings: warnings{}}, e.part.RecordSize()
	x, y := make([]float32, e.Transform.Len()), make([]float32, e.target.width())
	features := x[ImagesLen(e.images.columns):]
	var doubts []column.Warning // of the current row
	warn := func(w column.Warning) { doubts = append(doubts, w) }
	var fields [][]byte
	for i, at := range place {
		if at == 0 {
			continue
		}
		row := first + i
		doubts = doubts[:0]
		var err error
		if fields, err = e.Fields(row, fields); err != nil {
			return nil, err
		}
		if err = e.coder.features(fields, features, warn); err == nil {
			some.weights[at-1], err = e.target.encode(fields, y)
		}
		if err == nil && len(e.Pictures) > 0 {
			_, err = e.images.values(ctx, e.ImageDir(e.Directory, row), fields, x)
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
		}
		if err != nil {
			odd.broken = append(odd.broken, rejected{row, err})
		} else {
			some.ids[at-1], some.valid[at-1] = e.ID(row), true
			for order, w := range doubts {
				odd.warnings.add(rowWarning{Warning: w, row: row, n: 1, order: order})
			}
			if err := e.part.Put(some.payloads[int(at-1)*size:int(at)*size], x, y); err != nil {
				return nil, err
			}
		}
		odd.rows++
	}
	return odd, nil
}

// rowWarning is a warning of the encoder, with the number of its kind in its column.
type rowWarning struct {
	column.Warning
	row, n int
	order  int // among the warnings of its row
}

// warnings holds the first warning, in file order, of each kind in each column.
type warnings map[warningKey]rowWarning

type warningKey struct {
	kind   column.WarningKind
	column string
}

func (all warnings) add(w rowWarning) {
	key := warningKey{w.Kind, w.Column}
	first, seen := all[key]
	n := first.n + w.n
	if !seen || w.row < first.row {
		first = w
	}
	first.n = n
	all[key] = first
}

// report logs the warnings in file order.
func (r *Fitted) report(found warnings) {
	all := slices.SortedFunc(maps.Values(found), func(a, b rowWarning) int {
		return cmp.Or(a.row-b.row, a.order-b.order)
	})
	remedy := ""
	if r.Given.Features != nil && !r.Given.Evaluation {
		remedy = "; to learn them, use weights: {from: RUN, refit: true, skip_mismatch: true}, which initializes the first layer randomly"
	}
	for _, w := range all {
		text := fmt.Sprintf("%s (%s; such rows: %d)", w.Warning, r.Origin(w.row), w.n)
		if w.Kind == column.UnseenCategory {
			text = fmt.Sprintf("column %s: categories not seen in training (%d, such as %q in %s) are encoded as all zeros%s", w.Column, w.n, w.Value, r.Where(w.row), remedy)
		} else if r.InFirstFile(w.row) {
			text = fmt.Sprintf("%s (%s; such rows: %d)", w.Warning, r.Where(w.row), w.n)
		}
		if r.Given.Features == nil && IsUsualOddity(w.n, len(r.Test)) {
			r.log.Detail("%s", text)
		} else {
			*r.log = append(*r.log, diag.Note{Warning: true, Topic: fmt.Sprint("values ", w.Kind), Text: text})
		}
	}
}

// IsUsualOddity reports whether so few test samples have values that the training samples lack that the split alone
// may explain it.
func IsUsualOddity(odd, samples int) bool { return 20*odd <= samples }
