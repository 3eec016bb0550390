package table

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
)

// layout is the structure of a table as inferred from its first rows.
type layout struct {
	format
	rows    []headRow
	width   int // the most common number of fields
	content int // number of fields without the trailing ones that are always empty
	header  int // index of the header in rows; -1 if there is none
	misfits int // number of rows that don't fit this separator
}

// headRow is one of the first rows.
type headRow struct {
	at, end, line int      // offsets in the text, and the first line
	fields        [][]byte // nil for a malformed row
}

// Limits of the sample from which the layout is inferred.
const (
	headRows  = 500
	headBytes = 1 << 20
)

// head splits the first rows of text, starting at offset at, which is in the given line. Empty rows are skipped.
func (f format) head(text []byte, at, line int) (rows []headRow) {
	limit := min(len(text), at+headBytes)
	for at < limit && len(rows) < headRows {
		fields, n, err := f.split(text[at:], nil)
		if err != nil || isRule(bytes.TrimRight(text[at:at+n], "\r\n")) {
			fields = nil
		}
		if err != nil || filled(fields) > 0 {
			rows = append(rows, headRow{at, at + n, line, fields})
		}
		line += bytes.Count(text[at:at+n], []byte{'\n'})
		at += n
	}
	return rows
}

// quotes reports whether most of the first rows have fields in the format's quote character, and no field merely starts with it,
// as with an apostrophe.
func (f format) quotes(text []byte, at int) bool {
	first := func(row []byte) bool { return row[0] == f.quote || bytes.Contains(row, []byte{f.sep, f.quote}) }
	if row, n := line(text[at:]); n == 0 || len(row) > 0 && !first(row) { // most tables, and those with an unquoted header
		next, _ := line(text[at+n:])
		if len(next) == 0 || !first(next) {
			return false
		}
	}
	rows, quoted := f.head(text, at, 1), 0
	for _, r := range rows {
		if r.fields == nil {
			return false
		}
		if first(text[r.at:r.end]) {
			quoted++
		}
	}
	return 2*quoted > len(rows)
}

// filled returns the number of fields up to the last one that is not empty.
func filled(fields [][]byte) int {
	for i := len(fields); i > 0; i-- {
		if !isEmpty(fields[i-1]) {
			return i
		}
	}
	return 0
}

func isEmpty(field []byte) bool { return len(bytes.TrimSpace(field)) == 0 }

// find infers the layout from the first rows.
func (f format) find(rows []headRow, noHeader bool) *layout {
	l := &layout{format: f, rows: rows, width: usualWidth(rows), header: -1}
	if !noHeader {
		l.header = l.findHeader()
		l.misfits = l.header
	}
	for _, r := range l.body() {
		if len(r.fields) < l.width || filled(r.fields) > l.width {
			l.misfits++
		} else {
			l.content = max(l.content, filled(r.fields))
		}
	}
	return l
}

// body returns the rows after the header.
func (l *layout) body() []headRow { return l.rows[l.header+1:] }

// usualWidth returns the number of fields that most rows have.
func usualWidth(rows []headRow) int {
	counts := map[int]int{}
	best := 1
	for _, r := range rows {
		n := len(r.fields)
		if counts[n]++; n > 0 && (counts[n] > counts[best] || counts[n] == counts[best] && n > best) {
			best = n
		}
	}
	return best
}

// maxTitles is the maximum number of rows above a header.
const maxTitles = 30

// findHeader returns the index of the header: the first row that is not sparse enough to be a title.
func (l *layout) findHeader() int {
	most := 0 // fields of a title
	for i, r := range l.rows[:min(len(l.rows), maxTitles)] {
		if l.isTitle(i) {
			most = max(most, len(r.fields))
			continue
		}
		if most > 1 && slices.ContainsFunc(r.fields, isNumber) {
			return 0 // the first row may be a header with missing names
		}
		return i
	}
	return 0
}

// isTitle reports whether a row has far fewer fields than the table, is a comment, or labels column groups above the header.
func (l *layout) isTitle(i int) bool {
	fields, n := l.rows[i].fields, 0
	if len(fields) > 0 && len(fields) != l.width && bytes.HasPrefix(fields[0], []byte{'#'}) || l.namesGroups(i) {
		return true
	}
	for _, f := range fields {
		if !isEmpty(f) {
			n++
		}
	}
	switch {
	case l.width == 1:
		return false
	case l.width == 2 && len(fields) == 2: // "Sales", "" above two names
		return n == 1 && !isEmpty(fields[0]) && i+1 < len(l.rows) && (l.hasNames(i+1) || l.isTitle(i+1))
	}
	return len(fields) <= 1 || n <= 2 && 2*n <= l.width
}

// namesGroups reports whether a row labels column groups: it has text and gaps, and is followed by a header and then numbers.
func (l *layout) namesGroups(i int) bool {
	fields := l.rows[i].fields
	textWithGaps := slices.ContainsFunc(fields[:filled(fields)], isEmpty) && !slices.ContainsFunc(fields, isNumber)
	if len(fields) != l.width || l.width < 3 || i+2 >= len(l.rows) || !textWithGaps {
		return false
	}
	return l.hasNames(i+1) && slices.ContainsFunc(l.rows[i+2].fields, isNumber)
}

// hasNames reports whether all fields of a row are non-empty and non-numeric.
func (l *layout) hasNames(i int) bool {
	return len(l.rows[i].fields) == l.width && !slices.ContainsFunc(l.rows[i].fields, func(f []byte) bool { return isEmpty(f) || isNumber(f) })
}

// name returns the column names, one for each field that belongs to the table.
func (l *layout) name(t *Table) ([]string, error) {
	if l.header < 0 {
		return names(make([][]byte, max(1, l.content)), true)
	}
	head := l.rows[l.header].fields
	n := filled(head)
	switch {
	case n >= l.content: // rows with fewer fields are malformed
		return names(head[:n], false)
	case n < l.content && len(head) == l.width: // the last columns have no name
		return names(head[:l.content], false)
	case n == l.content-1 && len(head) == n && l.namesRows(t.text):
		t.notes.Note("the first column has no header and is treated as row names, as written by R")
		return names(slices.Insert(slices.Clone(head), 0, nil), false)
	}
	hint := ""
	if slices.ContainsFunc(l.body()[0].fields, func(f []byte) bool { return bytes.HasPrefix(f, []byte("“")) || bytes.HasPrefix(f, []byte("„")) }) {
		hint = " (fields must be quoted with \", not with “ and ”)"
	} else if l.sep == ',' && slices.ContainsFunc(l.body()[0].fields, isNumber) {
		hint = " (do unquoted numbers contain commas?)"
	}
	return nil, fmt.Errorf("the header has %d columns, but the rows have %d fields%s", n, l.content, hint)
}

// namesRows reports whether the first field of each row, in rows with one field more than the header, is a row name or number.
// These must be distinct. The extra field could also come from a comma inside text or a number.
func (l *layout) namesRows(text []byte) bool {
	seen := map[string]bool{}
	last := 0.0
	for _, r := range l.body() {
		if len(r.fields) != l.width {
			continue
		}
		first := string(r.fields[0])
		v, ok := number(r.fields[0])
		switch quoted := text[r.at] == '"'; {
		case seen[first]:
			return false
		case l.sep != ',' || quoted:
		case ok && (len(l.body()) == 1 || len(seen) == 0 && v > 1 || len(seen) > 0 && v != last+1):
			return false // 5,1 and 4,8 are decimals, and 81,734 has a thousands separator
		case !ok && len(r.fields) > 1 && bytes.HasPrefix(r.fields[1], []byte{' '}):
			return false // Slow, dull
		}
		seen[first] = true
		last = v
	}
	return true
}

// names returns the column names for a header.
func names(head [][]byte, noHeader bool) ([]string, error) {
	if len(head) > maxColumns {
		return nil, fmt.Errorf("too many columns: %d, but the limit is %d", len(head), maxColumns)
	}
	columns := make([]string, len(head))
	first := make(map[string]int, len(head))
	nameless := 0
	for _, field := range head {
		if isEmpty(field) {
			nameless++
		}
	}
	for i, field := range head {
		if noHeader {
			columns[i] = strconv.Itoa(i + 1)
			continue
		}
		if columns[i] = string(bytes.TrimSpace(field)); columns[i] == "" && nameless > 1 {
			columns[i] = "..." + strconv.Itoa(i+1) // as readr names them
		}
		if k, dup := first[columns[i]]; dup {
			return nil, fmt.Errorf("columns %d and %d have the same name %q", k+1, i+1, short(field))
		}
		first[columns[i]] = i
	}
	return columns, nil
}

// errAmbiguous is returned if the separator cannot be detected.
var errAmbiguous = errors.New("the separator is ambiguous (set delimiter to comma, semicolon, tab or bar)")

// findLayout returns the layout whose format fits the first rows best. A tie between different separators is an error, unless the
// first is a comma that occurs only inside numbers.
func findLayout(text []byte, at, line int, candidates []format, noHeader bool) (*layout, error) {
	var best *layout
	ambiguous := false
	for _, f := range candidates {
		rows := f.head(text, at, line)
		if len(rows) == 0 {
			return nil, errNoRows
		}
		switch l := f.find(rows, noHeader); {
		case best == nil, l.width > 1 && (best.width == 1 || l.misfits < best.misfits):
			best, ambiguous = l, false
		case l.width == 1 || l.misfits > best.misfits || l.sep == best.sep:
		case best.sep == ',' && onlyDecimals(best.rows):
			best, ambiguous = l, false
		default:
			ambiguous = true
		}
	}
	switch {
	case ambiguous:
		return nil, errAmbiguous
	case best.width == 1 && len(candidates) > 2: // no delimiter was specified
		if sep := otherSeparator(best.rows, text); sep != "" {
			return nil, fmt.Errorf("the separator appears to be %q, which is not supported (use a comma, semicolon, tab or bar)", sep)
		}
		if hasWhitespaceColumns(text, best.rows) {
			return nil, errWhitespace
		}
	}
	return best, nil
}

// errWhitespace is returned for a table that appears to be whitespace-separated, but could also be one column of text.
var errWhitespace = errors.New("the fields appear to be separated by whitespace (set delimiter to blank if they are, or to comma if there is a single column)")

// otherSeparators are unsupported separators: those of Chinese and Japanese keyboards, and of some programs.
var otherSeparators = []string{"，", "；", "、", "\x01", "^", "~", "¦", ":"}

// otherSeparator returns an unsupported separator that occurs equally often in every row, or "".
func otherSeparator(rows []headRow, text []byte) string {
	for _, sep := range otherSeparators {
		n := bytes.Count(text[rows[0].at:rows[0].end], []byte(sep))
		if n > 0 && len(rows) > 1 && !slices.ContainsFunc(rows, func(r headRow) bool { return bytes.Count(text[r.at:r.end], []byte(sep)) != n }) {
			return sep
		}
	}
	return ""
}

var errNoRows = errors.New("no rows")

// onlyDecimals reports whether the commas that separate the fields of rows are all between digits.
func onlyDecimals(rows []headRow) bool {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	for _, r := range rows {
		for i, f := range r.fields {
			if len(f) == 0 || i > 0 && !isDigit(f[0]) || i < len(r.fields)-1 && !isDigit(f[len(f)-1]) {
				return false
			}
		}
	}
	return true
}
