package dataset

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// evalRow is an encoded evaluation row.
type evalRow struct {
	row   int
	x     []float32 // for a table of features
	words []int32   // for a table of texts
	y     []float32 // class ID or regression targets
	label string    // a label that matches no class of the model
	err   error

	unknown []tabular.Category // unseen categories
}

// rowsOf returns the rows of the requested split, or the training rows if the table has no such split.
func (o *Other) rowsOf(g *tabular.Table) []int {
	if o.Part == "test" && len(g.Test) > 0 {
		return g.Test
	}
	return g.Train
}

// fillTexts reads a table of texts.
func (o *Other) fillTexts(ctx context.Context, w *setWriter, t *TextCSV, g *tabular.Table) error {
	places, err := match.Columns(g.Header, false, t.Text, t.Label)
	if err != nil {
		return fmt.Errorf("%w: specify the text and label columns with --on 'text_csv: {path: FILE, text: NAME, label: NAME}'", err)
	}
	c := match.NewClasses(o.Like.ClassNames, o.Like.Classes)
	return o.fillTable(ctx, w, g, packMeta{inTokens, o.info()}, &tabular.Transform{}, c, func(fields [][]byte, r *evalRow) error {
		r.words = textRow(o.Like.Preprocess.Text, string(fields[places[0]]))
		r.classify(c, fields[places[1]])
		return nil
	})
}

// fillRows reads a table of features. Images that are not next to the table are looked for in the directory fallback.
func (o *Other) fillRows(ctx context.Context, w *setWriter, t tabular.Options, g *tabular.Table, fallback string) (err error) {
	const remedy = "specify it with --on 'csv: {path: FILE, target: NAME, decimal: comma}', or decimal: point"
	steps, rows := o.Like.Preprocess.Table.transform(), o.rowsOf(g)
	if steps.Columns, err = g.AdaptDecimals(ctx, rows, steps.Columns, t.Decimal, remedy); err != nil {
		return err
	}
	if steps.Targets, err = g.AdaptDecimals(ctx, rows, steps.Targets, t.Decimal, remedy); err != nil {
		return err
	}
	places, err := match.Columns(g.Header, false, steps.Names()...)
	if err != nil {
		return err
	}
	labels, err := o.labelReaders(g, t.TargetNames(), steps)
	if err != nil {
		return err
	}
	if len(steps.Images) > 0 && len(rows) > 0 && t.Directory == "" && !g.HasImage("", rows[0], places[len(steps.Columns)]) {
		t.Directory = fallback
	}
	coder, c, width := steps.Encoder(places, &w.budget), match.NewClasses(o.Like.ClassNames, o.Like.Classes), o.Like.InputLen()
	return o.fillTable(ctx, w, g, packMeta{inFloats, o.info()}, steps, c, func(fields [][]byte, r *evalRow) error {
		r.x = make([]float32, width)
		unknown := func(k int, field []byte) {
			r.unknown = append(r.unknown, tabular.Category{Column: k, Row: r.row, Field: string(field)})
		}
		if err := coder.Encode(ctx, g.ImageDir(t.Directory, r.row), fields, r.x, unknown); err != nil {
			return err
		}
		if o.Like.Classes > 0 {
			r.classify(c, fields[labels[0].at])
			return nil
		}
		r.y = make([]float32, len(labels))
		for k, l := range labels {
			if err := l.read(fields[l.at], &r.y[k]); err != nil {
				return fmt.Errorf("column %s: %w", g.Header[l.at], err)
			}
		}
		return nil
	})
}

// labelReader encodes a target column as in training.
type labelReader struct {
	at   int // index in the table
	read func(field []byte, y *float32) error
}

// labelReaders returns a reader for each label of the model. names are the target columns, unless the model records them.
func (o *Other) labelReaders(g *tabular.Table, names []string, steps *tabular.Transform) (all []labelReader, err error) {
	if len(o.Like.Labels) > 0 {
		names = mapped(o.Like.Labels, func(l Label) string { return l.Name })
	}
	places, err := match.Columns(g.Header, false, names...)
	if err != nil {
		return nil, err
	}
	for k, at := range places {
		read := func(field []byte, y *float32) error { return steps.EncodeTarget(k, field, y) }
		if len(o.Like.Labels) > 0 {
			read = o.Like.Labels[k].reader(steps)
		}
		all = append(all, labelReader{at, read})
	}
	return all, nil
}

// reader returns a function that encodes the fields of the label's column.
func (l Label) reader(steps *tabular.Transform) func(field []byte, y *float32) error {
	if l.Classes == 0 {
		k := slices.IndexFunc(steps.Targets, func(c tabular.Column) bool { return c.Name == l.Name })
		return func(field []byte, y *float32) error { return steps.EncodeTarget(max(k, 0), field, y) }
	}
	c := match.NewClasses(l.ClassNames, l.Classes)
	return func(field []byte, y *float32) error {
		class := c.Find(string(column.Trim(field)))
		if *y = float32(class); class < 0 {
			return fmt.Errorf("%q is not a class of the model (expected one of %s)", column.Short(field), diag.List(c.Names))
		}
		return nil
	}
}

// classify sets the label of a row from its class name.
func (r *evalRow) classify(c *match.Classes, field []byte) {
	name := string(column.Trim(field))
	if class := c.Find(name); class >= 0 {
		r.y = []float32{float32(class)}
		return
	}
	r.label = name
}

// fillTable packs the rows that read encodes with steps.
func (o *Other) fillTable(ctx context.Context, w *setWriter, g *tabular.Table, meta packMeta, steps *tabular.Transform, c *match.Classes, read func(fields [][]byte, r *evalRow) error) error {
	p, err := w.part(meta)
	if err != nil {
		return err
	}
	rows, done, unknown := o.rowsOf(g), 0, tabular.Unseen{}
	err = parallel.Chunks(ctx, rows, steps.ChunkRows(), func(chunk []int) (all []evalRow, err error) {
		all = make([]evalRow, 0, len(chunk))
		err = g.Each(ctx, chunk, func(row int, fields [][]byte) error {
			all = append(all, evalRow{row: row})
			r := &all[len(all)-1]
			if err := read(fields, r); err != nil {
				r.err = g.Errorf(row, "%w", err)
			}
			return nil
		})
		return all, err
	}, func(all []evalRow) error {
		for _, r := range all {
			for _, n := range r.unknown {
				unknown.Add(n)
			}
			var err error
			switch {
			case r.err != nil:
				g.Failures.Add(r.err)
			case r.y == nil:
				c.Unknown[r.label]++
			case r.words != nil:
				err = p.addTokens(g.ID(r.row), r.words, r.y...)
			default:
				err = p.addFloats(g.ID(r.row), r.x, r.y...)
			}
			if err != nil {
				return err
			}
		}
		done += len(all)
		w.progress(done, len(rows))
		return nil
	})
	if err != nil {
		return err
	}
	unknown.Warn(w.Log, g, steps.Columns)
	copy(c.Counts, p.counts)
	if err := g.Failures.Err(p.n); err != nil {
		return err
	}
	w.skip(g.Failures)
	return c.Report(w.Log)
}
