package main

import (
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

	cells []infer.Cell // of the current row
}

// maxHeld limits the rows that wait for the header.
const maxHeld = 100_000

func (w *csvWriter) write(p *infer.Prediction) error {
	w.cells = p.AppendCells(w.cells[:0])
	for i := 0; !w.started && i < len(w.cells); i++ {
		w.columns = append(w.columns, w.cells[i].Column())
	}
	switch n := len(w.cells); {
	case n > 0 && n != len(w.columns):
		return exit(codeData, fmt.Errorf("%s: the predictions have %d columns, "+
			"but the previous ones have %d (use --json)", p.File, n, len(w.columns)))
	case n > 0:
		w.start()
		w.text = append(appendResults(w.appendOrigin(w.text, p), w.cells), '\n')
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

// appendResults appends each cell after a comma.
func appendResults(b []byte, cells []infer.Cell) []byte {
	for _, c := range cells {
		switch {
		case c.IsText:
			b = cell.AppendCell(append(b, ','), c.Text)
		case c.IsFloat64:
			b = cell.Double(c.Number64).AppendTo(append(b, ','))
		default:
			b = cell.Real(c.Number).AppendTo(append(b, ','))
		}
	}
	return b
}

func (w *csvWriter) flush(last bool) error {
	if last {
		w.start()
	}
	_, err := w.out.Write(w.text)
	w.text = w.text[:0]
	return err
}
