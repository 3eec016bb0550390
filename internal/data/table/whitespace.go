package table

import (
	"bytes"
	"slices"
)

// This file reads whitespace-separated tables, as written by R's write.table and found in many older datasets. Since text fields
// may contain spaces too, this format is used only if the delimiter selects it.

// Blank is the delimiter name for any run of spaces and tabs.
const Blank = "blank"

// fromWhitespace converts a whitespace-separated table to cellFormat, line by line.
func fromWhitespace(text []byte) ([]byte, error) {
	var out cells
	out.grow(len(text))
	var fields [][]byte
	for whole := range bytes.Lines(text) {
		row, _ := line(whole)
		fields = fields[:0]
		if !isRule(row) {
			fields = splitWhitespace(row, fields)
		}
		out.addRow(fields)
	}
	return out.text, out.err
}

// splitWhitespace appends the fields of a line to dst. A quoted field may contain spaces, and quotes that are doubled or escaped
// with a backslash.
func splitWhitespace(row []byte, dst [][]byte) [][]byte {
	for {
		if row = bytes.TrimLeft(row, " \t"); len(row) == 0 {
			return dst
		}
		field, n, quoted := inQuotes(row)
		if !quoted {
			if n = bytes.IndexAny(row, " \t"); n < 0 {
				n = len(row)
			}
			field = row[:n]
		}
		dst = append(dst, field)
		row = row[n:]
	}
}

// inQuotes returns the quoted field at the start of b, and its length including the quotes. Whitespace or the end must follow.
func inQuotes(b []byte) (field []byte, n int, ok bool) {
	if b[0] != '"' {
		return nil, 0, false
	}
	for i := 1; i < len(b); i++ {
		switch {
		case b[i] == '\\' && i+1 < len(b) && b[i+1] == '"', b[i] == '"' && i+1 < len(b) && b[i+1] == '"':
			i++
			field = append(field, '"')
		case b[i] != '"':
			field = append(field, b[i])
		case i+1 == len(b) || b[i+1] == ' ' || b[i+1] == '\t':
			return field, i + 1, true
		default:
			return nil, 0, false
		}
	}
	return nil, 0, false
}

// hasWhitespaceColumns reports whether whitespace splits nearly all rows into the same number of fields. The header may omit the
// name of the first column.
func hasWhitespaceColumns(text []byte, rows []headRow) bool {
	counts := make([]int, len(rows))
	var fields [][]byte
	for i, r := range rows {
		fields = splitWhitespace(bytes.TrimRight(text[r.at:r.end], "\r\n"), fields[:0])
		counts[i] = len(fields)
	}
	if len(rows) < 3 || counts[0] < 2 {
		return false
	}
	usual := counts[len(counts)/2]
	others := len(slices.DeleteFunc(slices.Clone(counts[1:]), func(n int) bool { return n == usual }))
	return 10*others <= max(10, len(rows)) && (counts[0] == usual || counts[0] == usual-1)
}
