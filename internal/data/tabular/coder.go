package tabular

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// A Coder makes the samples of a table, and their warnings. Packing, reading in place and inference differ only in
// their [Output]. It is safe for concurrent use.
type Coder struct {
	table    Table
	features *Encoder
	target   *target // nil for inference
	imageDir string  // as Options.Directory
}

// A Sample is an encoded row. It is valid during the call that receives it.
type Sample struct {
	X, Y     []float32
	Weight   float32
	Warnings []column.Warning // on the fields that are unlike those of the training rows
}

// Output receives the rows of [Coder.Encode], in their order. An error of its functions ends the encoding.
type Output struct {
	Compact bool // a category in Sample.X is its index instead of a one-hot vector
	Sample  func(row int, s *Sample) error
	Invalid func(row int, cause error) error
	Ahead   func(row int) []byte // returns the memory to which a later call of Sample will write; may be nil
	Drift   *Drift               // the valid rows are added to it; may be nil
}

func (r *Fitted) coder() *Coder { return newCoder(r.Table, r.encoder(), &r.target, r.Directory) }

func newCoder(t Table, features *Encoder, target *target, imageDir string) *Coder {
	for k, at := range features.idPlaces() {
		features.idFloats[k] = t.Type(at).FloatBits
	}
	return &Coder{t, features, target, imageDir}
}

// FeatureCoder returns a coder that reads no targets. It fails if t lacks a feature, and adds the parts of the nested
// columns to t.
func FeatureCoder(ctx context.Context, t *source.Records, features *Transform, imageDir string) (*Coder, error) {
	exact := slices.ContainsFunc(features.Columns, func(c Column) bool { return c.Read == nil }) // numerics version 2
	if _, err := match.Columns(t.Header, exact, Fields(features)...); err != nil {
		return nil, err
	}
	if _, err := spreadNested(ctx, t, &Options{Given: Given{Features: features}}); err != nil {
		return nil, err
	}
	places, err := match.Columns(t.Header, exact, featureNames(features)...)
	if err != nil {
		return nil, err
	}
	return newCoder(Table{t}, newEncoder(features, places, &imagefile.Budget{}), nil, imageDir), nil
}

// Encode encodes some rows, which must be in file order.
func (c *Coder) Encode(ctx context.Context, rows []int, out Output) error {
	e := c.newPass(out.Compact)
	if out.Drift != nil {
		e.watcher = newWatcher(e.batch, out.Drift)
	}
	return c.table.EachBatch(ctx, rows, e.batch.columns, func(b *source.Batch) error {
		e.batch.start(b)
		for i, row := range b.Rows {
			const ahead = 8 // rows
			if out.Ahead != nil && i+ahead < len(b.Rows) {
				kernel.PrefetchNow(out.Ahead(b.Rows[i+ahead]))
			}
			err := e.encode(ctx, i, row)
			if err == nil {
				err = out.Sample(row, &e.sample)
			} else {
				err = out.Invalid(row, err)
			}
			if err != nil {
				return err
			}
		}
		return ctx.Err()
	})
}

// A pass holds the memory of one call of [Coder.Encode].
type pass struct {
	*Coder
	batch   *batchEncoder
	watcher *watcher // may be nil
	sample  Sample
	values  []float32 // the part of sample.X that follows the images, in its compact form
	expands bool
	warn    func(column.Warning)
}

func (c *Coder) newPass(compact bool) *pass {
	e := &pass{Coder: c, expands: !compact && HasCategories(c.features.Transform)}
	var labels []int
	if c.target != nil {
		labels, e.sample.Y = c.target.places(), make([]float32, c.target.width())
	}
	e.batch = newBatchEncoder(c.features, len(c.table.Header), labels)
	e.sample.X = make([]float32, c.features.length)
	if !e.expands {
		e.sample.X = e.sample.X[:c.features.compact]
	}
	e.values = e.sample.X[ImagesLen(c.features.Pictures):c.features.compact]
	e.warn = func(w column.Warning) { e.sample.Warnings = append(e.sample.Warnings, w) }
	return e
}

// encode sets the sample to a row of the table, which is row i of the batch.
func (e *pass) encode(ctx context.Context, i, row int) error {
	s := &e.sample
	s.Warnings = s.Warnings[:0]
	err := e.batch.row(i, e.values, e.warn)
	if err == nil && e.target != nil {
		s.Weight, err = e.target.encode(e.batch.fields, s.Y)
	}
	if err == nil && len(e.features.Pictures) > 0 {
		_, err = e.features.images.values(ctx, e.table.ImageDir(e.imageDir, row), e.batch.fields, s.X)
	}
	if err == nil && e.watcher != nil {
		e.watcher.add(i, e.values)
	}
	if err == nil && e.expands {
		err = Expand(e.features.Transform, s.X, e.features.compact)
	}
	return err
}
