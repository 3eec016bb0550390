package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/parallel"
)

// rows holds the positions of a table's rows.
type rows struct {
	starts []int64  // offsets in the text
	gaps   []uint32 // for each malformed row, the number of valid rows before it
	broken []Broken // the first maxBroken of them, or all in a block of a Stream
	marks  []int    // line of each row whose number is a multiple of markEvery
}

const (
	maxRows = 1<<31 - 1
	// MaxRow is the maximum size of a row, in bytes.
	MaxRow    = 16 << 20
	maxBroken = 10_000
	markEvery = 16
)

// line returns the line that row i begins in.
func (r *rows) line(text []byte, i int) int {
	k := i / markEvery
	return r.marks[k] + bytes.Count(text[r.starts[k*markEvery]:r.starts[i]], []byte{'\n'})
}

// remove deletes the rows with the sorted indices out.
func (r *rows) remove(text []byte, out []int) {
	before := func(row int) int { // number of deleted rows before row
		n, _ := slices.BinarySearch(out, row)
		return n
	}
	for i := range r.broken {
		r.broken[i].Number -= before(int(r.gaps[i]))
	}
	for i, n := range r.gaps {
		r.gaps[i] = n - uint32(before(int(n)))
	}
	kept := r.starts[:out[0]]
	for k, i := range out {
		next := len(r.starts)
		if k+1 < len(out) {
			next = out[k+1]
		}
		kept = append(kept, r.starts[i+1:next]...)
	}
	r.starts = kept
	r.mark(text)
}

// mark records the line of every markEvery-th row.
func (r *rows) mark(text []byte) {
	c := lineCounter{text: text, line: 1}
	r.marks = r.marks[:0]
	for i := 0; i < len(r.starts); i += markEvery {
		r.marks = append(r.marks, c.to(int(r.starts[i])))
	}
}

// lineCounter finds the lines of ascending offsets.
type lineCounter struct {
	text     []byte
	at, line int
}

func (c *lineCounter) to(offset int) int {
	c.line += bytes.Count(c.text[c.at:offset], []byte{'\n'})
	c.at = offset
	return c.line
}

// found is what a scan has found in a part of the text.
type found struct {
	begin, end int // the part: from a row to the first row after it
	starts     []int64
	gaps       []uint32
	broken     []Broken
	brokenAt   []int // offsets of broken
	repeated   []int // offsets of repeated headers
}

// partBytes is the size of the parts that are scanned concurrently.
const partBytes = 4 << 20

// scan finds the rows starting at offset from. Parts of the text are scanned concurrently, each assuming that it starts after a
// line ending. If that turns out to be inside a quoted field, the part is rescanned from the correct offset, so the result equals
// that of a sequential scan.
func (t *Table) scan(ctx context.Context, from int) (*found, error) {
	parts := make([]found, max(1, (len(t.text)-from+partBytes-1)/partBytes))
	limit := func(k int) int { return min(len(t.text), from+(k+1)*partBytes) }
	all, rows := &found{begin: from, end: from}, 0
	err := parallel.Ordered(ctx, len(parts), func(k int) (found, error) {
		begin := from
		if k > 0 {
			_, n := line(t.text[limit(k-1)-1:])
			begin = limit(k-1) - 1 + n
		}
		return t.scanPart(begin, limit(k)), nil
	}, func(k int, part found) error {
		if part.begin != all.end {
			part = t.scanPart(all.end, limit(k))
		}
		parts[k], all.end, rows = part, part.end, rows+len(part.starts)
		return errors.Join(ctx.Err(), buffer.Check(8*int64(rows))) // the offsets are copied below
	})
	if err != nil {
		return nil, err
	}
	all.starts = make([]int64, 0, rows)
	for k := range parts {
		p := &parts[k]
		before := len(all.starts)
		for i, n := range p.gaps {
			if i < len(p.broken) && (t.listAll || len(all.broken) < maxBroken) {
				p.broken[i].Number += before + len(all.gaps) - i
				all.broken = append(all.broken, p.broken[i])
				all.brokenAt = append(all.brokenAt, p.brokenAt[i])
			}
			all.gaps = append(all.gaps, n+uint32(before))
		}
		all.starts = append(all.starts, p.starts...)
		all.repeated = append(all.repeated, p.repeated...)
		parts[k] = found{}
	}
	if len(all.starts)+len(all.gaps) > maxRows {
		return nil, fmt.Errorf("more than %d rows", maxRows)
	}
	return all, nil
}

// scanPart scans the rows that begin in text[at:limit].
func (t *Table) scanPart(at, limit int) found {
	f := found{begin: at}
	var fields [][]byte
	for at < limit {
		row, n := line(t.text[at:])
		var err error
		switch {
		case len(row) == 0, isRule(row):
			at += n
			continue
		case t.header != nil && bytes.Equal(row, t.header):
			f.repeated = append(f.repeated, at)
			at += n
			continue
		case t.format.quote != 0 && bytes.IndexByte(row, t.format.quote) >= 0:
			if fields, n, err = t.format.splitQuoted(t.text[at:], n, fields[:0]); err == nil {
				err = t.checkRow(t.text[at:at+n], fields)
			}
		case bytes.Count(row, []byte{t.format.sep}) != t.width-1 || row[0] <= ' ' || row[0] == t.format.sep || n > MaxRow || !isText(row):
			fields, _, _ = t.format.split(t.text[at:at+n], fields[:0])
			err = t.checkRow(row, fields)
		}
		switch {
		case err == nil, err == errEmptyRow && t.allRows:
			f.starts = append(f.starts, int64(at))
		case err == errEmptyRow:
		default:
			f.gaps = append(f.gaps, uint32(len(f.starts)))
			if t.listAll || len(f.broken) < maxBroken {
				f.broken = append(f.broken, Broken{Number: len(f.starts) + len(f.gaps) - 1, Err: err})
				f.brokenAt = append(f.brokenAt, at)
			}
		}
		at += n
	}
	f.end = at
	return f
}

// isRule reports whether a line is a horizontal rule such as +----+----+, which database clients and Markdown draw below the
// header and around the table.
func isRule(row []byte) bool {
	startsRule := len(row) > 0 && strings.IndexByte("-+|=", row[0]) >= 0 || bytes.HasPrefix(row, []byte(":--"))
	if !startsRule || !bytes.Contains(row, []byte("---")) && !bytes.Contains(row, []byte("===")) {
		return false
	}
	return len(bytes.Trim(row, "-+|=: \t,;")) == 0
}

// isText reports whether a row is in UTF-8 without zero bytes.
func isText(row []byte) bool { return utf8.Valid(row) && bytes.IndexByte(row, 0) < 0 }

// errEmptyRow marks a row that has only empty fields.
var errEmptyRow = errors.New("the row is empty")

// checkRow returns an error if a row can't be used.
func (t *Table) checkRow(row []byte, fields [][]byte) error {
	if filled(fields) == 0 && (t.width > 1 || len(row) == 0 || !bytes.Contains(row, []byte{'"'})) {
		return errEmptyRow
	}
	if len(fields) > t.width {
		fields = fields[:max(t.width, filled(fields))]
	}
	return checkFields(len(row), fields, t.width)
}

// rowError is an error confined to a single row, which can be skipped.
type rowError struct{ error }

// widthError reports a row with the wrong number of fields. It is formatted lazily, since a file may have millions.
type widthError struct{ n, want int }

func (e *widthError) Error() string { return fmt.Sprintf("%d fields, want %d", e.n, e.want) }

// checkFields returns an error if a row of size bytes is malformed. width is the expected number of fields; 0 accepts any.
func checkFields(size int, fields [][]byte, width int) error {
	if size > MaxRow {
		return longRow(size)
	}
	if width != 0 && len(fields) != width {
		return rowError{&widthError{len(fields), width}}
	}
	for i, v := range fields {
		if !utf8.Valid(v) {
			return rowError{fmt.Errorf("field %d is not UTF-8: %q", i+1, short(v))}
		}
		if bytes.IndexByte(v, 0) >= 0 {
			return rowError{fmt.Errorf("field %d contains a NUL byte: %q (is the file UTF-16?)", i+1, short(v))}
		}
	}
	return nil
}

// longRow returns the error for a row of more than MaxRow bytes.
func longRow(size int) error {
	return rowError{fmt.Errorf("row has %d bytes, the limit is %d", size, MaxRow)}
}
