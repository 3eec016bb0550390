package table

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/column"
)

// format is the dialect of a delimited file.
type format struct {
	sep   byte
	quote byte // quote character, doubled inside a field; 0 for no quoting
}

// separators lists the supported separators by name.
var separators = []struct {
	name string
	sep  byte
}{{"comma", ','}, {"semicolon", ';'}, {"tab", '\t'}, {"bar", '|'}}

// Separator returns the separator character for a delimiter name. The character itself is also accepted as a name.
func Separator(name string) (sep byte, ok bool) {
	for _, s := range separators {
		if name == s.name || name == string(s.sep) {
			return s.sep, true
		}
	}
	return 0, false
}

// separatorName is the inverse of Separator.
func separatorName(sep byte) string {
	for _, s := range separators {
		if s.sep == sep {
			return s.name
		}
	}
	return fmt.Sprintf("%q", sep)
}

// line returns the first line of b without its line ending, and its length including the line ending.
func line(b []byte) (line []byte, n int) {
	line, rest, _ := bytes.Cut(b, []byte{'\n'})
	return bytes.TrimSuffix(line, []byte{'\r'}), len(b) - len(rest)
}

// split appends the fields of the row at the start of b to dst. n is the length of the row including its line ending. A malformed
// row ends with its first line.
func (f format) split(b []byte, dst [][]byte) (fields [][]byte, n int, err error) {
	row, n := line(b)
	if f.quote != 0 && bytes.IndexByte(row, f.quote) >= 0 {
		return f.splitQuoted(b, n, dst)
	}
	if f.quote == 0 {
		row = bytes.TrimRight(row, "\r")
	}
	return splitAt(f.sep, row, dst), n, nil
}

// splitQuoted is split for a row whose first line, of n bytes, contains a quote. A quote is special only at the start of a field,
// after optional spaces.
func (f format) splitQuoted(b []byte, n int, dst [][]byte) ([][]byte, int, error) {
	for at := 0; ; at++ { // after a separator
		begin := at
		for begin < len(b) && b[begin] == ' ' {
			begin++
		}
		var field []byte
		if begin < len(b) && b[begin] == f.quote {
			content, end, err := f.quoted(b[begin:])
			if err != nil {
				return dst, n, fmt.Errorf("field %d: %w", len(dst)+1, err)
			}
			field, at = content, begin+end
		} else {
			content, end := f.plain(b[at:])
			field, at = content, at+end
		}
		dst = append(dst, field)
		if at == len(b) || b[at] == '\n' {
			return dst, min(at+1, len(b)), nil
		}
	}
}

// plain returns the unquoted field at the start of b, and the offset of the separator or line ending after it.
func (f format) plain(b []byte) (field []byte, end int) {
	for end < len(b) && b[end] != f.sep && b[end] != '\n' {
		end++
	}
	field = b[:end:end]
	if end == len(b) || b[end] == '\n' {
		field = bytes.TrimSuffix(field, []byte{'\r'})
	}
	return field, end
}

var (
	errUnclosed  = errors.New("the opening quote is never closed")
	errLongField = fmt.Errorf("it does not end within the limit of %d MiB per row", MaxRow>>20)
)

// quoted returns the content of the quoted field at the start of b, and the offset of the separator or line ending after it.
func (f format) quoted(b []byte) (field []byte, end int, err error) {
	b = b[:min(len(b), MaxRow)]
	doubled := false
	at := 1
	for {
		i := bytes.IndexByte(b[at:], f.quote)
		if len(b) == MaxRow && (i < 0 || at+i+1 == len(b)) {
			return nil, 0, errLongField
		}
		if i < 0 {
			firstLine, _ := line(b)
			return nil, 0, f.withEscapeHint(errUnclosed, firstLine)
		}
		if at += i + 1; at == len(b) || b[at] != f.quote {
			break
		}
		doubled = true
		at++
	}
	after, n := f.plain(b[at:])
	if after = bytes.TrimRight(after, " "); len(after) > 0 {
		return nil, 0, f.withEscapeHint(fmt.Errorf("unexpected %q after the closing quote", short(after)), b[:at])
	}
	field = b[1 : at-1 : at-1]
	if doubled {
		field = bytes.ReplaceAll(field, []byte{f.quote, f.quote}, []byte{f.quote})
	}
	if bytes.IndexByte(field, '\r') >= 0 {
		field = bytes.ReplaceAll(field, []byte("\r\n"), []byte("\n"))
	}
	return field, at + n, nil
}

// withEscapeHint adds the likely cause to the error of a quoted field, if the field has a backslash before a quote.
func (f format) withEscapeHint(err error, field []byte) error {
	if !bytes.Contains(field, []byte{'\\', f.quote}) {
		return err
	}
	const text = `%w (a quote must be doubled, not escaped with a backslash; in Spark, write with escape='%c')`
	return fmt.Errorf(text, err, f.quote)
}

// short truncates a field or row for use in a message.
func short(b []byte) string {
	return column.Short(bytes.ReplaceAll(b, []byte{cellFormat.sep}, []byte{' '}))
}
