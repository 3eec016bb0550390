package table

import (
	"bytes"
	"math"
	"strconv"
)

// cellFormat is the text format that workbooks and Parquet files are converted to, one line per row, so that the rest of the
// package can treat them as delimited text.
var cellFormat = format{sep: '\x1f', quote: '"'}

// cells is a text in cellFormat.
type cells struct {
	text    []byte
	started bool // the current row has a cell
}

// add appends a cell to the row. Line breaks become spaces, so that line numbers equal row numbers.
func (c *cells) add(cell []byte) {
	if c.started {
		c.text = append(c.text, cellFormat.sep)
	}
	c.started = true
	if bytes.ContainsAny(cell, "\r\n") {
		cell = bytes.Join(bytes.FieldsFunc(cell, func(r rune) bool { return r == '\r' || r == '\n' }), []byte{' '})
	}
	if bytes.IndexByte(cell, '"') < 0 && bytes.IndexByte(cell, cellFormat.sep) < 0 {
		c.text = append(c.text, cell...)
		return
	}
	c.text = append(c.text, '"')
	c.text = append(c.text, bytes.ReplaceAll(cell, []byte{'"'}, []byte(`""`))...)
	c.text = append(c.text, '"')
}

func (c *cells) endRow() {
	c.text = append(c.text, '\n')
	c.started = false
}

// appendFloat appends a number. Three decimals get a trailing zero, since 1.234 could also be parsed as 1234.
func appendFloat(b []byte, v float64, bits int) []byte {
	if math.IsNaN(v) {
		return b
	}
	at := len(b)
	b = strconv.AppendFloat(b, v, 'f', -1, bits)
	if len(b)-at > 40 {
		b = strconv.AppendFloat(b[:at], v, 'g', -1, bits)
	}
	if i := bytes.IndexByte(b[at:], '.'); i >= 0 && len(b)-at-i == 4 {
		b = append(b, '0')
	}
	return b
}
