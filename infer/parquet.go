package infer

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/parquetout"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/recipe"
)

// originColumns are the first columns of a file of predictions.
var originColumns = []parquetout.Column{
	{Name: "file", Type: parquetout.Category},
	{Name: "sample", Type: parquetout.Counter},
	{Name: "line", Type: parquetout.Counter},
}

// A parquetWriter writes a row for each prediction, whose Kept holds packed values.
type parquetWriter struct {
	model  *Model
	out    io.Writer
	reader *samples.Reader

	file    *parquetout.Writer // nil until the columns of the results are known
	results []Cell             // an example of each
	held    []Prediction       // those without results that came before
	cells   []Cell
	labels  []labelColumn // the last columns
}

// A labelColumn repeats a predicted class as a number or a boolean, so that it can be compared with the target.
type labelColumn struct {
	parquetout.Column
	cell   int               // the index of the class among the results
	packed map[string]string // by the name of each class
}

// labelColumns returns a column for each of the results that needs one.
func labelColumns(results []Cell) (all []labelColumn) {
	for i, c := range results {
		if c.classes == 0 {
			continue
		}
		var names []string
		for _, probability := range results[i+1:][:c.classes] {
			names = append(names, probability.name)
		}
		if t, packed := parquetout.Labels(names); t != nil {
			name := Cell{kind: c.kind, layer: results[i+1].layer, name: "label"}.Column()
			all = append(all, labelColumn{parquetout.Column{Name: name, Type: t}, i, packed})
		}
	}
	return all
}

// maxHeld is the number of predictions without results after which a parquetWriter no longer waits for one.
const maxHeld = 1 << 14

// write writes a batch, and removes its packed values.
func (w *parquetWriter) write(ctx context.Context, batch []Prediction) error {
	defer func() {
		for i := range batch {
			batch[i].Kept = nil
		}
	}()
	if w.file != nil {
		return w.writeRows(ctx, batch)
	}
	w.held = append(w.held, batch...)
	for i := 0; i < len(batch) && w.results == nil; i++ {
		w.results = batch[i].AppendCells(nil)
	}
	if w.results == nil && len(w.held) < maxHeld {
		return nil
	}
	return w.start(ctx)
}

// close completes the file.
func (w *parquetWriter) close(ctx context.Context) error {
	if w.file == nil {
		if err := w.start(ctx); err != nil {
			return err
		}
	}
	return w.file.Close()
}

// start fixes the columns, and writes the rows that waited for them.
func (w *parquetWriter) start(ctx context.Context) error {
	if w.results == nil {
		p, err := w.model.usualPrediction()
		if err != nil {
			return err
		}
		w.results = p.AppendCells(nil)
	}
	w.labels = labelColumns(w.results)
	held := w.held
	w.file, w.held = parquetout.NewWriter(w.out, w.columns()), nil
	return w.writeRows(ctx, held)
}

// usualPrediction returns a prediction with the cells that an input like the training data gets, if these are known.
func (m *Model) usualPrediction() (p Prediction, err error) {
	if m.pre == nil {
		return p, nil
	}
	network, err := m.networkFor(m.pre.Input)
	switch {
	case err != nil:
	case m.preprocess().Windows != nil:
		p.Completion = &Completion{}
	case network.Whole().Kind == recipe.Entities:
		p.Entities = []Entity{}
	default:
		m.newResultReader(network, make([]float32, network.Model.OutputLen()), 0).next(&p)
	}
	return p, err
}

// columns returns the columns of the file. If names collide, the kept columns retain theirs, since they are join keys.
func (w *parquetWriter) columns() []parquetout.Column {
	var results []parquetout.Column
	for _, c := range w.results {
		column := parquetout.Column{Name: c.Column(), Type: parquetout.Float32}
		if c.IsText {
			column.Type = parquetout.Category
		} else if c.IsFloat64 {
			column.Type = parquetout.Float64
		}
		results = append(results, column)
	}
	for _, l := range w.labels {
		results = append(results, l.Column)
	}
	taken := map[string]bool{}
	distinct := func(columns []parquetout.Column) (all []parquetout.Column) {
		for _, c := range columns {
			for taken[strings.ToLower(c.Name)] { // SQL ignores case
				c.Name += "_"
			}
			taken[strings.ToLower(c.Name)] = true
			all = append(all, c)
		}
		return all
	}
	kept := distinct(w.reader.KeptColumns())
	return slices.Concat(distinct(originColumns), kept, distinct(results))
}

func (w *parquetWriter) writeRows(ctx context.Context, batch []Prediction) error {
	origin, rest := w.file.Batch[:len(originColumns)], w.file.Batch[len(originColumns):]
	kept, rest := rest[:len(w.reader.Keep)], rest[len(w.reader.Keep):]
	results, labels := rest[:len(w.results)], rest[len(w.results):]
	for i := range batch {
		p := &batch[i]
		w.cells = p.AppendCells(w.cells[:0])
		if len(w.cells) > 0 && !haveSameTypes(w.cells, w.results) {
			const text = "%s: the predictions have other columns than the previous ones, and need a file of their own"
			return inference.Incompatible(fmt.Errorf(text, p.File))
		}
		origin[0].AddString(p.File)
		addIntIf(&origin[1], p.Index, len(w.cells) > 0)
		addIntIf(&origin[2], p.Line, p.Line > 0)
		addKept(kept, p.Kept)
		addCells(results, w.cells)
		w.addLabels(labels)
	}
	return w.file.WriteBatch(ctx, len(batch))
}

func (w *parquetWriter) addLabels(columns []parquetout.Values) {
	for i, l := range w.labels {
		if len(w.cells) == 0 {
			columns[i].AddNull()
		} else {
			columns[i].AddPacked(l.packed[w.cells[l.cell].Text])
		}
	}
}

func haveSameTypes(a, b []Cell) bool {
	same := len(a) == len(b)
	for i := 0; same && i < len(a); i++ {
		same = a[i].IsText == b[i].IsText && a[i].IsFloat64 == b[i].IsFloat64
	}
	return same
}

func addIntIf(column *parquetout.Values, n int, present bool) {
	if present {
		column.AddInt(n)
	} else {
		column.AddNull()
	}
}

func addKept(columns []parquetout.Values, packed []string) {
	for i := range columns {
		if packed == nil {
			columns[i].AddNull()
		} else {
			columns[i].AddPacked(packed[i])
		}
	}
}

func addCells(columns []parquetout.Values, cells []Cell) {
	for i := range columns {
		switch {
		case len(cells) == 0:
			columns[i].AddNull()
		case cells[i].IsText:
			columns[i].AddString(cells[i].Text)
		case cells[i].IsFloat64:
			columns[i].AddDouble(cells[i].Number64)
		default:
			columns[i].AddFloat(cells[i].Number)
		}
	}
}
