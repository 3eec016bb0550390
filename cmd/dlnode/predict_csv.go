package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/format/cell"
)

// csvWriter writes a row for every line of the input. The result columns are empty for a line without a prediction.
type csvWriter struct {
	out  io.Writer
	keep []string

	columns []string // names of the result columns; nil until the first prediction
	started bool     // the header is written
	held    [][]byte // the origins of the rows that wait for the header
	text    []byte   // rows that are not yet written to out

	results []byte // the result cells of the current row, each after a comma
	cells   int    // their number
}

// maxHeld limits the rows that wait for the header.
const maxHeld = 100_000

func (w *csvWriter) write(p *infer.Prediction) error {
	w.results, w.cells = w.results[:0], 0
	for _, o := range p.Outputs {
		w.addResults(o)
	}
	if c := p.Completion; c != nil {
		w.results = cell.AppendCell(w.cell("predicted_text"), c.Text)
		w.results = cell.AppendCell(w.cell("finish_reason"), string(c.Reason))
	} else if p.Outputs == nil {
		w.addResults(p.Output)
	}
	switch {
	case w.cells > 0 && w.cells != len(w.columns):
		return exit(codeData, fmt.Errorf("%s: the predictions have %d columns, "+
			"but the previous ones have %d (use --json)", p.File, w.cells, len(w.columns)))
	case w.cells > 0:
		w.start()
		w.text = append(append(w.appendOrigin(w.text, p), w.results...), '\n')
	case w.started:
		w.addEmptyRow(w.appendOrigin(nil, p))
	case len(w.held) == maxHeld:
		return exit(codeData, fmt.Errorf("prediction failed for all of the first %d lines; see the errors above", maxHeld))
	default:
		w.held = append(w.held, w.appendOrigin(nil, p))
	}
	return nil
}

// start adds the header and the rows that waited for it, unless it has already done so.
func (w *csvWriter) start() {
	if w.started {
		return
	}
	taken := map[string]bool{}
	for _, name := range slices.Concat([]string{"file", "sample", "line"}, w.keep, w.columns) {
		for taken[name] { // such as a kept column named file
			name += "_"
		}
		taken[name] = true
		w.text = append(cell.AppendCell(w.text, name), ',')
	}
	w.text[len(w.text)-1] = '\n'
	for _, origin := range w.held {
		w.addEmptyRow(origin)
	}
	w.started, w.held = true, nil
}

func (w *csvWriter) addEmptyRow(origin []byte) {
	w.text = fmt.Appendf(w.text, "%s%s\n", origin, strings.Repeat(",", len(w.columns)))
}

// appendOrigin appends the cells file, sample and line, and the kept fields.
func (w *csvWriter) appendOrigin(b []byte, p *infer.Prediction) []byte {
	b = append(cell.AppendCell(b, p.File), ',')
	if hasResult(p) {
		b = strconv.AppendInt(b, int64(p.Index), 10)
	}
	b = append(b, ',')
	if p.Line > 0 {
		b = strconv.AppendInt(b, int64(p.Line), 10)
	}
	for i := range w.keep {
		b = append(b, ',')
		if p.Kept != nil {
			b = cell.AppendCell(b, p.Kept[i])
		}
	}
	return b
}

// addResults adds the cells of one output to the current row.
func (w *csvWriter) addResults(o infer.Output) {
	kind := "predicted"
	switch {
	case o.Entities != nil:
		w.results = cell.AppendCell(w.cell(kind, "entities"), joinEntities(o.Entities))
	case o.Steps != nil:
		w.results = cell.AppendCell(w.cell(kind, cmp.Or(o.Layer, "classes")), joinClasses(o.Steps, " "))
		return
	case o.Classes != nil:
		w.results = cell.AppendCell(w.cell(kind, cmp.Or(o.Layer, "class")), o.Classes[0].String())
		for _, c := range slices.SortedFunc(slices.Values(o.Classes), func(a, b infer.Class) int { return a.ID - b.ID }) {
			w.results = cell.Real(c.Probability).AppendTo(w.cell("probability", o.Layer, c.String()))
		}
		return
	case o.Labels != nil:
		w.results = cell.AppendCell(w.cell(kind, cmp.Or(o.Layer, "labels")), joinClasses(o.Labels, ";"))
		kind = "probability"
	}
	for i, v := range o.Values {
		name := ""
		if o.Names != nil {
			name = o.Names[i]
		} else if o.Layer == "" || len(o.Values) > 1 {
			name = strconv.Itoa(i)
		}
		w.results = cell.Real(v).AppendTo(w.cell(kind, o.Layer, name))
	}
}

// cell begins a result cell and returns the text to append it to. In the first prediction, the words name the cell's column.
func (w *csvWriter) cell(words ...string) []byte {
	w.cells++
	if !w.started {
		w.columns = append(w.columns, strings.Join(slices.DeleteFunc(words, func(s string) bool { return s == "" }), "_"))
	}
	return append(w.results, ',')
}

func (w *csvWriter) flush(last bool) error {
	if last {
		w.start()
	}
	_, err := w.out.Write(w.text)
	w.text = w.text[:0]
	return err
}
