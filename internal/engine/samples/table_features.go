package samples

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"runtime"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Rows holds consecutive rows of a table, encoded for a model that was trained on one.
type Rows struct {
	File  string
	List  []Row
	Shape []int     // of an input
	X     []float32 // the inputs of the rows that are Encoded

	records []int
	drift   tabular.Drift
}

var spareRows = sync.Pool{New: func() any { return new(Rows) }}

// Each calls use with a sample for each row, and stops at its first error.
func (r *Rows) Each(use func(Sample) error) error {
	rest, width := slices.Clone(r.X), dataset.Info{Input: r.Shape}.InputLen()
	for _, row := range r.List {
		s := row.sample(r.File)
		if row.Encoded {
			s.Shape, s.Decode, rest = r.Shape, encoded(rest[:width], row.Warnings), rest[width:]
		} else if row.record != noRecord { // it has been found, but can't be decoded
			s.Shape, s.Err = r.Shape, nil
			s.Decode = func([]float32, func(column.Warning)) error { return errors.Unwrap(row.Err) }
		}
		if err := use(s); err != nil {
			return err
		}
	}
	return nil
}

func encoded(input []float32, warnings []column.Warning) Decode {
	return func(x []float32, warn func(column.Warning)) error {
		copy(x, input)
		for i := 0; warn != nil && i < len(warnings); i++ {
			warn(warnings[i])
		}
		return nil
	}
}

// Warnings returns what the rows that have been read show only together.
func (r *Reader) Warnings() []column.Warning {
	if r.drift.Rows == 0 {
		return nil
	}
	return r.drift.Warnings(r.Preprocessing.Preprocess.Table)
}

// coder returns the coder of a block.
func (p *partReader) coder(ctx context.Context, b *source.Block) (*tabular.Coder, error) {
	if b.First {
		if err := p.adapt(ctx, b); err != nil {
			return nil, err
		}
	}
	return tabular.FeatureCoder(ctx, b.Records, p.features, p.imageDir)
}

// adapt finds the decimal separator, the order of dates and the images of a part in its first block.
func (p *partReader) adapt(ctx context.Context, b *source.Block) (err error) {
	const remedy = "set FileOptions.Decimal to point or comma"
	t, f := tabular.Table{Records: b.Records}, new(*p.Preprocessing.Preprocess.Table)
	if f.Columns, err = t.AdaptDecimals(ctx, t.Train, f.Columns, p.Decimal, remedy); err != nil {
		return err
	}
	f.Columns, err = t.AdaptDates(ctx, t.Train, f.Columns)
	f.Columns = tabular.WithDateOrder(f.Columns, p.DateOrder)
	p.features, p.imageDir = f, p.findImages(t, filepath.Dir(b.Path))
	return err
}

// findImages returns the base directory of the image paths in a table, which is in dir.
func (r *Reader) findImages(t tabular.Table, dir string) string {
	images := r.Preprocessing.Preprocess.Table.Pictures
	if r.ImageDir != "" || r.JobImageDir == "" || len(images) == 0 || t.Len() == 0 {
		return cmp.Or(r.ImageDir, dir)
	}
	if at := match.Column(t.Header, images[0].Name); !t.HasImage(dir, 0, at) && t.HasImage(r.JobImageDir, 0, at) {
		return r.JobImageDir
	}
	return dir
}

// encodeRows encodes and processes the rows of a block on all threads, and delivers them in order.
func (p *partReader) encodeRows(ctx context.Context, b *source.Block, coder *tabular.Coder) error {
	type result struct {
		*Rows
		deliver func() error
	}
	size, threads := p.rowsPerTask(), runtime.GOMAXPROCS(0)
	tasks := slices.Collect(slices.Chunk(p.rows, size))
	return parallel.Ahead(ctx, len(tasks), 2*threads-1, func(i int) (result, error) {
		rows := spareRows.Get().(*Rows)
		rows.File, rows.List, rows.Shape = b.Path, tasks[i], p.Preprocessing.Input
		if err := rows.encode(ctx, coder); err != nil || p.Process == nil {
			return result{rows, func() error { return rows.Each(p.Use) }}, err
		}
		deliver, err := p.Process(ctx, rows)
		return result{rows, deliver}, err
	}, func(_ int, r result) error {
		defer spareRows.Put(r.Rows)
		p.drift.Add(r.drift)
		return r.deliver()
	})
}

// rowsPerTask returns how many rows are encoded together. The more they are, the more of them share a value.
func (p *partReader) rowsPerTask() int {
	const fewestRows, mostRows, mostValues = 256, 4096, 1 << 18
	shared := max(fewestRows, len(p.rows)/runtime.GOMAXPROCS(0)+1)
	return max(1, min(shared, mostRows, mostValues/p.Preprocessing.InputLen()))
}

// encode sets X, and the results of the rows.
func (r *Rows) encode(ctx context.Context, coder *tabular.Coder) error {
	r.X, r.records, r.drift = r.X[:0], r.records[:0], tabular.Drift{}
	for i := range r.List {
		if record := r.List[i].record; record != noRecord {
			r.records = append(r.records, record)
		}
	}
	next := 0
	rowOf := func(record int) *Row {
		for r.List[next].record != record {
			next++
		}
		return &r.List[next]
	}
	return coder.Encode(ctx, r.records, tabular.Output{
		Drift: &r.drift,
		Sample: func(record int, s *tabular.Sample) error {
			row := rowOf(record)
			row.Encoded, row.Warnings = true, append(row.Warnings, s.Warnings...)
			r.X = append(r.X, s.X...)
			return nil
		},
		Invalid: func(record int, cause error) error {
			rowOf(record).fail(r.File, cause)
			return nil
		},
	})
}
