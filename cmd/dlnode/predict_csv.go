package main

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/infer"
)

// csvWriter writes a row for every line of the input. The result columns are empty for a line without a prediction.
type csvWriter struct {
	out  io.Writer
	keep []string

	results int      // number of result columns; 0 until the first prediction, which determines the header
	held    [][]byte // the origins of the rows before the first prediction
	text    []byte   // rows that are not yet written to out
}

// maxHeld limits the rows that wait for the header.
const maxHeld = 100_000

func (w *csvWriter) write(p *infer.Prediction) error {
	if w.results == 0 && p.Values == nil {
		if w.held = append(w.held, w.appendOrigin(nil, p)); len(w.held) > maxHeld {
			return exit(codeData, fmt.Errorf("none of the first %d lines could be predicted; see the errors above", maxHeld))
		}
		return nil
	}
	outputs := p.Outputs
	if outputs == nil && p.Values != nil {
		outputs = []infer.Output{p.Output}
	}
	if w.results == 0 {
		w.start(outputs)
	}
	start, cells := len(w.text), 0
	w.text = w.appendOrigin(w.text, p)
	for _, o := range outputs {
		cells += w.appendResults(o)
	}
	if cells != 0 && cells != w.results {
		w.text = w.text[:start]
		return exit(codeData, fmt.Errorf("%s: the predictions have %d columns, but the previous ones have %d (use --format json)", p.File, cells, w.results))
	}
	w.endRow(cells)
	return nil
}

// start adds the header and the rows that waited for it.
func (w *csvWriter) start(outputs []infer.Output) {
	names := slices.Concat([]string{"file", "sample", "line"}, w.keep)
	for _, o := range outputs {
		names = append(names, resultColumns(o)...)
	}
	w.results = len(names) - 3 - len(w.keep)
	taken := map[string]bool{}
	for _, name := range names {
		for taken[name] { // such as a kept column named file
			name += "_"
		}
		taken[name] = true
		w.text = append(appendCell(w.text, name), ',')
	}
	w.text[len(w.text)-1] = '\n'
	for _, origin := range w.held {
		w.text = append(w.text, origin...)
		w.endRow(0)
	}
	w.held = nil
}

// appendOrigin appends the cells file, sample and line, and the kept fields.
func (w *csvWriter) appendOrigin(b []byte, p *infer.Prediction) []byte {
	if b = append(appendCell(b, p.File), ','); p.Values != nil {
		b = strconv.AppendInt(b, int64(p.Index), 10)
	}
	if b = append(b, ','); p.Line > 0 {
		b = strconv.AppendInt(b, int64(p.Line), 10)
	}
	for i := range w.keep {
		if b = append(b, ','); p.Kept != nil {
			b = appendCell(b, p.Kept[i])
		}
	}
	return b
}

// resultColumns names the cells of appendResults.
func resultColumns(o infer.Output) (names []string) {
	column := func(words ...string) {
		names = append(names, strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), "_"))
	}
	kind := "predicted"
	switch {
	case o.Steps != nil:
		column(kind, cmp.Or(o.Layer, "classes"))
		return names
	case o.Classes != nil:
		column(kind, cmp.Or(o.Layer, "class"))
		for _, c := range byID(o.Classes) {
			column("probability", o.Layer, c.String())
		}
		return names
	case o.Labels != nil:
		column(kind, cmp.Or(o.Layer, "labels"))
		kind = "probability"
	}
	for i := range o.Values {
		switch {
		case o.Names != nil:
			column(kind, o.Names[i])
		case len(o.Values) > 1:
			column(kind, o.Layer, strconv.Itoa(i))
		default:
			column(kind, cmp.Or(o.Layer, "value"))
		}
	}
	return names
}

// appendResults appends the cells of one output and returns their number.
func (w *csvWriter) appendResults(o infer.Output) (cells int) {
	text := func(s string) { w.text, cells = appendCell(append(w.text, ','), s), cells+1 }
	number := func(v float32) { w.text, cells = real(v).appendTo(append(w.text, ',')), cells+1 }
	switch {
	case o.Steps != nil:
		text(joinClasses(o.Steps, " "))
		return cells
	case o.Classes != nil:
		text(o.Classes[0].String())
		for _, c := range byID(o.Classes) {
			number(c.Probability)
		}
		return cells
	case o.Labels != nil:
		text(joinClasses(o.Labels, ";"))
	}
	for _, v := range o.Values {
		number(v)
	}
	return cells
}

// byID returns all classes of an output in the order of their IDs.
func byID(classes []infer.Class) []infer.Class {
	sorted := make([]infer.Class, len(classes))
	for _, c := range classes {
		sorted[c.ID] = c
	}
	return sorted
}

// endRow completes a row that has the given number of result cells.
func (w *csvWriter) endRow(cells int) {
	w.text = append(append(w.text, strings.Repeat(",", w.results-cells)...), '\n')
}

func (w *csvWriter) flush(last bool) error {
	if last && w.results == 0 {
		w.start(nil)
	}
	_, err := w.out.Write(w.text)
	w.text = w.text[:0]
	return err
}

// signedNumber matches what starts like a formula but is a number, such as -1,5, or a sign alone.
var signedNumber = regexp.MustCompile(`^[+-]([0-9.,]*[0-9]\.?([eE][+-]?[0-9]+)?%?)?$`)

// appendCell appends a text as a CSV field. A text that a spreadsheet would evaluate as a formula gets a leading apostrophe
// (OWASP, "CSV Injection"). Semicolons and tabs are quoted like commas, since spreadsheets may split fields there too.
func appendCell(b []byte, text string) []byte {
	trimmed := strings.TrimSpace(text)
	if first, _ := utf8.DecodeRuneInString(trimmed); strings.ContainsRune("=+-@＝＋－＠", first) && !signedNumber.MatchString(trimmed) {
		text = "'" + text
	}
	if !strings.ContainsAny(text, "\",;\t\r\n") {
		return append(b, text...)
	}
	return append(append(append(b, '"'), strings.ReplaceAll(text, `"`, `""`)...), '"')
}
