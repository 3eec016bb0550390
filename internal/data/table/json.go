package table

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/parquet-go/jsonlite"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// This file reads tables whose rows are JSON objects: JSON Lines, or an array. Each key is a column. A missing key and null are empty
// fields, and a nested value is a field with its JSON text.

var (
	jsonStart = regexp.MustCompile(`^\s*(\[\s*)?\{\s*"`)
	// jsonLinesStart allows a leading comment or Markdown fence, so that it is reported as an invalid row.
	jsonLinesStart = regexp.MustCompile(`^\s*((#|//|\x60).*\n\s*)?\{[ \t]*"`)
	// jsonNaN matches the NaN that Python writes for a missing value. It also matches strings, so that their contents are skipped.
	jsonNaN = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|NaN`)
)

// maxKeys is the maximum number of distinct keys.
const maxKeys = 1 << 14

func isJSON(text []byte) bool { return jsonStart.Match(text) || jsonLinesStart.Match(text) }

// jsonRows converts objects to cellFormat.
type jsonRows struct {
	cells
	keys   [][]byte
	places map[string]int // index of each key in keys
	fixed  bool           // other keys are ignored
	raw    bool           // as Options.JSONFields
	lines  int            // number of lines written
	errs   map[int]error  // for the lines that are not objects

	allRows  bool              // as in Table
	verbatim map[cellAt][]byte // likewise

	compact bytes.Buffer
	row     [][]byte
}

// parseJSON finds the rows of t.text. If t has columns already, other keys are ignored.
func (t *Table) parseJSON(ctx context.Context, o Options) (err error) {
	j := &jsonRows{places: map[string]int{}, fixed: t.columns != nil, raw: o.JSONFields, errs: map[int]error{}}
	t.hasNulls = true
	t.allRows = o.Select != nil && o.Select.AllRows
	j.allRows = t.allRows
	if o.listAll && !j.raw {
		j.verbatim = map[cellAt][]byte{}
		t.verbatim = j.verbatim
	}
	for i, name := range t.columns {
		j.places[name] = i
	}
	if j.fixed || jsonLinesStart.Match(t.text) {
		err = j.addLines(ctx, t.text)
	} else {
		err = j.addDocument(ctx, t.text)
	}
	if err == nil && !j.fixed {
		t.columns, err = names(j.keys, false)
	}
	if err == nil {
		t.format = cellFormat
		t.text, err = padRows(j.text, len(t.columns))
	}
	if err == nil {
		err = t.findRows(ctx)
	}
	for i, b := range t.broken {
		if cause := j.errs[b.Line-t.before]; cause != nil {
			t.broken[i].Err = cause
		}
	}
	switch {
	case err != nil:
		return err
	case !j.fixed:
		t.warnGarbled()
	}
	if o.Lenient || j.fixed || j.raw || t.Len() != 1 || len(t.gaps) > 0 {
		return nil
	}
	fields, err := t.Row(0, nil)
	if err != nil {
		return err
	}
	return diag.Nested(t.columns, fields)
}

// addLines adds a row for each line of a text.
func (j *jsonRows) addLines(ctx context.Context, text []byte) error {
	for object := range bytes.Lines(text) {
		if err := errors.Join(j.addObject(object), ctx.Err()); err != nil {
			return &lineError{j.lines + 1, err}
		}
	}
	return nil
}

// addDocument adds the objects of an array, or a sequence of indented objects. The line of a row is the one in which its object
// starts; objects that share a line are numbered consecutively.
func (j *jsonRows) addDocument(ctx context.Context, text []byte) (err error) {
	if bytes.Contains(text, []byte("NaN")) {
		if err := buffer.Check(2 * int64(len(text))); err != nil { // the text is copied to a growing buffer
			return err
		}
		text = withoutNaN(text)
	}
	d, c := json.NewDecoder(bytes.NewReader(text)), lineCounter{text: text, line: 1}
	array := bytes.TrimSpace(text)[0] == '['
	if array {
		_, err = d.Token()
	}
	for err == nil && d.More() {
		var object json.RawMessage
		if err = d.Decode(&object); err == nil {
			for line := c.to(int(d.InputOffset()) - len(object)); j.lines+1 < line; j.lines++ {
				j.endRow()
			}
			err = errors.Join(j.addObject(object), ctx.Err())
		}
	}
	if err == nil && array {
		_, err = d.Token()
	}
	end := len(text) - len(bytes.TrimLeft(text[d.InputOffset():], ", \t\r\n"))
	if err == nil && end < len(text) {
		err = errors.New("unexpected text after the last object")
	}
	if j.err != nil {
		return j.err
	}
	if err != nil {
		return &lineError{c.to(end), fmt.Errorf("invalid JSON: %w", err)}
	}
	return nil
}

// addObject adds a line: a row, an empty line, or a malformed row if the text is not an object.
func (j *jsonRows) addObject(text []byte) error {
	j.row = j.row[:0]
	if text = bytes.TrimSpace(text); len(text) > 0 {
		if err := j.setRow(text); err != nil {
			j.row = append(j.row[:0], []byte{0}) // findRows rejects it
			j.errs[j.lines+1] = err
		}
	}
	if len(j.keys) > maxKeys {
		return fmt.Errorf("the objects have more than %d distinct keys, expected the same keys in each", maxKeys)
	}
	isBlank := len(j.row) == 0 || len(j.row) == 1 && len(j.row[0]) == 0
	if j.allRows && isBlank && len(text) > 0 {
		j.text = append(j.text, `""`...) // an empty cell, but no blank line
	}
	j.addRow(j.row)
	j.lines++
	return j.err
}

// setRow sets j.row to the fields of an object.
func (j *jsonRows) setRow(text []byte) error {
	j.compact.Reset()
	if err := json.Compact(&j.compact, withoutNaN(text)); err != nil {
		return fmt.Errorf("invalid JSON in %q: %w", short(text), err)
	}
	object, err := jsonlite.ParseMaxDepth(j.compact.String(), 1)
	if err != nil || object.Kind() != jsonlite.Object {
		return errors.Join(fmt.Errorf("%q is not a JSON object", short(text)), err)
	}
	for key, value := range object.Object {
		key = strings.TrimSpace(key)
		at, known := j.places[key]
		if !known && j.fixed {
			continue
		}
		if !known {
			at, j.places[key], j.keys = len(j.keys), len(j.keys), append(j.keys, []byte(key))
		}
		for len(j.row) <= at {
			j.row = append(j.row, nil)
		}
		if j.row[at], err = j.field(value); err != nil {
			return err
		}
		if j.verbatim != nil {
			j.keepVerbatim(at, value)
		}
	}
	return nil
}

// keepVerbatim remembers a value of the current row if its cell will differ from it.
func (j *jsonRows) keepVerbatim(column int, v *jsonlite.Value) {
	switch at, field := (cellAt{j.lines + 1, column}), j.row[column]; {
	case v.Kind() == jsonlite.Number && len(field) > len(v.JSON()):
		j.verbatim[at] = field[:len(v.JSON())]
	case v.Kind() == jsonlite.String && (len(field) == 0 || bytes.ContainsAny(field, "\r\n")):
		j.verbatim[at] = field
	}
}

// field returns the text of a value.
func (j *jsonRows) field(v *jsonlite.Value) ([]byte, error) {
	text := []byte(v.JSON())
	switch kind := v.Kind(); {
	case kind == jsonlite.Null:
		return nil, nil
	case j.raw:
		return text, nil
	case kind == jsonlite.Number && !bytes.ContainsAny(text, "eE"):
		return markDecimals(text, 0), nil
	case kind != jsonlite.String:
		return text, nil
	case bytes.IndexByte(text, '\\') < 0:
		return text[1 : len(text)-1], nil
	}
	var s string
	err := json.Unmarshal(text, &s) // unlike jsonlite, it accepts the half of a surrogate pair that ends a truncated text
	return []byte(s), err
}

// lineBreak stands for a line break in a cell of a workbook that is read with Options.JSONFields. XML cannot contain it.
const lineBreak = "\x1e"

// jsonString converts a field to JSON, unless it is empty.
func (f format) jsonString(field []byte) []byte {
	if len(field) == 0 {
		return nil
	}
	if f == cellFormat {
		field = bytes.ReplaceAll(field, []byte(lineBreak), []byte("\n"))
	}
	return jsonlite.AppendQuote(nil, string(field))
}

// withoutNaN replaces NaN with null.
func withoutNaN(text []byte) []byte {
	if !bytes.Contains(text, []byte("NaN")) {
		return text
	}
	return jsonNaN.ReplaceAllFunc(text, func(match []byte) []byte {
		if match[0] == '"' {
			return match
		}
		return []byte("null")
	})
}
