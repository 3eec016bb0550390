package table

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/columnar"
)

// cellFormat is the text format that workbooks and JSON files are converted to, one line per row, so that the rest of
// the package can treat them as delimited text.
var cellFormat = format{sep: '\x1f', quote: '"'}

// cells is a text in cellFormat.
type cells struct {
	text    []byte
	started bool  // the current row has a cell
	err     error // a lack of memory, after which nothing is appended
}

// grow makes room for n more bytes, and reports whether it has succeeded.
func (c *cells) grow(n int) bool {
	if c.err == nil {
		c.text, c.err = buffer.Grow(c.text, n)
	}
	return c.err == nil
}

// add appends a cell to the row. Line breaks become spaces, so that line numbers equal row numbers.
func (c *cells) add(cell []byte) {
	if !c.grow(2*len(cell) + 3) { // a separator, and a quoted cell that consists of quotes
		return
	}
	if c.started {
		c.text = append(c.text, cellFormat.sep)
	}
	c.started = true
	cell = inOneLine(cell)
	if bytes.IndexByte(cell, '"') < 0 && bytes.IndexByte(cell, cellFormat.sep) < 0 {
		c.text = append(c.text, cell...)
		return
	}
	c.text = append(c.text, '"')
	c.text = append(c.text, bytes.ReplaceAll(cell, []byte{'"'}, []byte(`""`))...)
	c.text = append(c.text, '"')
}

// inOneLine replaces the line breaks within a cell by spaces.
func inOneLine(cell []byte) []byte {
	if bytes.IndexByte(cell, '\n') < 0 && bytes.IndexByte(cell, '\r') < 0 {
		return cell
	}
	return bytes.Join(bytes.FieldsFunc(cell, func(r rune) bool { return r == '\r' || r == '\n' }), []byte{' '})
}

// addRow appends a whole row.
func (c *cells) addRow(row [][]byte) {
	for _, cell := range row {
		c.add(cell)
	}
	c.endRow()
}

func (c *cells) endRow() {
	if c.grow(1) {
		c.text = append(c.text, '\n')
	}
	c.started = false
}

// maxPadding is the maximum number of empty cells that padRows adds. A few stray cells could otherwise fill the memory.
const maxPadding = 1 << 30

// padRows appends empty cells to the rows of a text that have fewer than width. Empty lines stay empty.
func padRows(text []byte, width int) ([]byte, error) {
	out, err := buffer.Grow([]byte{}, len(text))
	if err != nil {
		return nil, err
	}
	var fields [][]byte
	for row := range bytes.Lines(text) {
		fields, _, _ = cellFormat.split(row, fields[:0]) // cells.add has quoted them correctly
		if out, err = buffer.Grow(out, len(row)+max(0, width-len(fields))); err != nil {
			return nil, err
		}
		out = append(out, row[:len(row)-1]...)
		for n := len(fields); n < width && len(row) > 1; n++ {
			out = append(out, cellFormat.sep)
		}
		if out = append(out, '\n'); len(out)-len(text) > maxPadding {
			return nil, fmt.Errorf("the table has %d columns and more than %d empty cells (remove the columns that are not needed)", width, maxPadding)
		}
	}
	return out, nil
}

// appendFloat appends a number.
func appendFloat(b []byte, v float64, bits int) []byte { return columnar.AppendFloat(b, v, bits) }

// markedDecimals matches the end of a number that markDecimals has changed.
var markedDecimals = regexp.MustCompile(`(\.\d{3})0$`)

func markDecimals(b []byte, at int) []byte { return columnar.MarkDecimals(b, at) }
