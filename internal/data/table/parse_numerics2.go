package table

import (
	"bufio"
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// This file parses tables as numerics version 2 did, for runs that started with it: UTF-8 only, either comma-separated with
// strict quoting or tab-separated without quoting. Every non-empty line is a row.

// parseNumerics2 finds the rows of a file's content.
func (t *Table) parseNumerics2(ctx context.Context, b []byte, o Options) error {
	t.format = format{sep: ',', quote: '"'}
	if bytes.HasPrefix(b, []byte{0xff, 0xfe}) || bytes.HasPrefix(b, []byte{0xfe, 0xff}) {
		return fmt.Errorf("offset 0: found a UTF-16 byte order mark (% x), but the file must be UTF-8", b[:2])
	}
	t.text = bytes.TrimPrefix(b, []byte("\ufeff"))
	if o.Delimiter == "tab" || o.Delimiter == "auto" && hasTabs(t.name) {
		t.format = format{sep: '\t'}
	}
	s := &strictRows{format: t.format, text: t.text, line: 1}
	for at := 0; ; {
		if (len(t.starts)+len(t.gaps))%4096 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		fields, begin, err := s.next(at)
		if begin == len(t.text) {
			if t.columns == nil {
				return errNoRows
			}
			return nil
		}
		at = s.end
		if err == nil {
			err = checkFields(s.end-begin, fields, t.width)
		}
		if t.columns == nil && err == nil {
			t.columns, err = names(fields, o.NoHeader)
			t.width = len(fields)
			if err == nil && !o.NoHeader {
				continue
			}
		}
		if err != nil && (t.columns == nil || !errors.As(err, new(*csv.ParseError)) && !errors.As(err, new(rowError))) {
			return &lineError{s.started, err}
		}
		if err := t.add(begin, s.started, err); err != nil {
			return &lineError{s.started, err}
		}
	}
}

// hasTabs reports whether a file name has the extension of a tab-separated table.
func hasTabs(name string) bool {
	ext := filepath.Ext(strings.TrimSuffix(strings.ToLower(name), ".gz"))
	return ext == ".tsv" || ext == ".tab"
}

// strictRows reads rows as encoding/csv does, and uses that package for rows with quotes.
type strictRows struct {
	format
	text    []byte
	end     int // of the last row
	started int // first line of the last row
	line    int // after it

	fields [][]byte
	in     bytes.Reader
	buf    *bufio.Reader
}

// readAhead is the number of bytes that numerics version 2 buffered beyond the row size limit.
const readAhead = 64 << 10

// next returns the first non-empty row at or after offset at, and its offset. If there is none, the offset is the end of the
// text.
func (s *strictRows) next(at int) (fields [][]byte, begin int, err error) {
	for ; ; s.line++ {
		row, n := line(s.text[at:])
		if s.quote == 0 {
			row = bytes.TrimRight(row, "\r")
		}
		switch {
		case n == 0:
			return nil, at, nil
		case len(row) == 0:
			at += n
			continue
		case s.quote != 0 && bytes.IndexByte(row, '"') >= 0:
			fields, err = s.quoted(at)
			return fields, at, err
		}
		s.fields, _, _ = s.split(s.text[at:at+n], s.fields[:0])
		s.end, s.started = at+n, s.line
		s.line++
		return s.fields, at, nil
	}
}

// quoted reads a row with quotes.
func (s *strictRows) quoted(at int) ([][]byte, error) {
	rest := s.text[at:]
	rest = rest[:min(len(rest), MaxRow+2*readAhead)]
	s.in.Reset(rest)
	if s.buf == nil {
		s.buf = bufio.NewReader(nil)
	}
	s.buf.Reset(&s.in)
	r := csv.NewReader(s.buf)
	r.FieldsPerRecord = -1
	texts, err := r.Read()
	n := int(r.InputOffset())
	s.started = s.line
	s.end = at + n
	s.line += bytes.Count(rest[:n], []byte{'\n'})
	if n == len(rest) && s.end < len(s.text) {
		return nil, fmt.Errorf("row exceeds %d bytes (unclosed quote or missing line ending?)", MaxRow)
	}
	if p := (*csv.ParseError)(nil); errors.As(err, &p) {
		p.StartLine += s.started - 1
		p.Line += s.started - 1
		if p.Line > p.StartLine { // can't be skipped, since the rows in between would be missing
			return nil, fmt.Errorf("the quoted field that starts in line %d is malformed in line %d, column %d: %w", p.StartLine, p.Line, p.Column, p.Err)
		}
	}
	s.fields = s.fields[:0]
	for _, f := range texts {
		s.fields = append(s.fields, []byte(f))
	}
	return s.fields, err
}

// add adds the row at offset at, which starts in the given line. If err is not nil, the row is recorded as malformed.
func (t *Table) add(at, line int, err error) error {
	if err == nil {
		if len(t.starts)%markEvery == 0 {
			t.marks = append(t.marks, line)
		}
		t.starts = append(t.starts, int64(at))
	} else {
		t.gaps = append(t.gaps, uint32(len(t.starts)))
		if t.listAll || len(t.broken) < maxBroken {
			t.broken = append(t.broken, Broken{len(t.starts) + len(t.gaps) - 1, line, err})
		}
	}
	if len(t.starts)+len(t.gaps) > maxRows {
		return fmt.Errorf("more than %d rows", maxRows)
	}
	return nil
}
