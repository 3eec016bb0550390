package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/charset"
)

const maxColumns = 1 << 20

// lineError is an error with a line number.
type lineError struct {
	line int
	error
}

func (e *lineError) Unwrap() error { return e.error }

// parse finds the rows of a file's content.
func parse(ctx context.Context, b []byte, name, tmp string, o Options) (t *Table, err error) {
	t = &Table{name: name, listAll: o.listAll, version: o.Numerics}
	if o.Released {
		err = t.parseNumerics2(ctx, b, o)
	} else {
		err = t.parse(ctx, b, tmp, o)
	}
	if err == nil {
		return t, nil
	}
	switch at, inLine := errors.AsType[*lineError](err); {
	case inLine && name == "":
		err = fmt.Errorf("line %d: %w", at.line, at.error)
	case inLine:
		err = fmt.Errorf("%s:%d: %w", name, at.line, at.error)
	case name != "":
		err = fmt.Errorf("%s: %w", name, err)
	}
	return nil, err
}

func (t *Table) parse(ctx context.Context, b []byte, tmp string, o Options) (err error) {
	var l *layout
	candidates := []format{cellFormat}
	switch {
	case bytes.HasPrefix(b, []byte(parquetMagic)):
		return t.parseParquet(ctx, bytes.NewReader(b), int64(len(b)), tmp, o)
	case isWorkbook(b):
		if t.text, err = t.workbook(ctx, b, tmp, o); err == nil {
			l, err = findLayout(t.text, 0, 1, candidates, o.NoHeader)
		}
	case o.Sheet != "" && !o.Lenient:
		err = errors.New("sheet: the file is not an Excel workbook")
	default:
		if o.Lenient && utf8.Valid(b) {
			o.Encoding = ""
		}
		if err = errors.Join(checkKind(b), ctx.Err()); err == nil {
			err = t.decode(b, o.Encoding)
		}
		if err == nil && isJSON(t.text) {
			return t.parseJSON(ctx, o)
		}
		if err == nil {
			l, candidates, err = t.separate(o)
		}
	}
	if err != nil {
		return err
	}
	if t.columns, err = l.name(t); err != nil {
		return &lineError{l.rows[max(0, l.header)].line, err}
	}
	t.format, t.width = l.format, len(t.columns)
	at := l.rows[0].at
	if l.header >= 0 {
		head := t.text[l.rows[l.header].at:l.rows[l.header].end]
		at = l.rows[l.header].end
		if first, n := line(head); n == len(head) && t.width > 1 {
			t.header = first
		}
	}
	t.noteHead(l, o)
	if l.hasUnits() {
		at = l.body()[0].end
	}
	f, err := t.scan(ctx, at)
	if err != nil {
		return err
	}
	if loose, ok := looser(t.format, candidates); ok && len(f.gaps) > 0 {
		other := *t
		other.format = loose
		g, err := other.scan(ctx, at)
		if err != nil {
			return err
		}
		if len(g.gaps) < len(f.gaps) {
			f, t.format = g, loose
		}
	}
	t.setRows(f)
	t.warnGarbled()
	err = t.dropTotals(ctx)
	t.plain = o.JSONFields
	return err
}

// looser returns the fallback format to try if some rows don't fit the format of the first rows.
func looser(f format, candidates []format) (loose format, ok bool) {
	if f.quote == '\'' { // a later field starts with an apostrophe
		return format{f.sep, '"'}, true
	}
	loose = format{sep: f.sep}
	return loose, f.quote != 0 && slices.Contains(candidates, loose)
}

// findRows finds the rows of t.text, whose format and columns are known.
func (t *Table) findRows(ctx context.Context) error {
	t.width = len(t.columns)
	f, err := t.scan(ctx, 0)
	if err == nil {
		t.setRows(f)
	}
	return err
}

// decode converts b to UTF-8 and stores it in t.text.
func (t *Table) decode(b []byte, encoding string) (err error) {
	used := encoding
	switch {
	case used != "":
	case !utf8.Valid(b) && bytes.IndexByte(b, 0) < 0 && returnsEndLines(b):
		used = "macintosh" // as Excel calls the format
	default:
		if used, err = charset.Detect(b); err != nil {
			return err
		}
	}
	if used == charset.UTF8 {
		t.text = bytes.TrimPrefix(b, []byte("\ufeff"))
	} else if err := buffer.Check(decodingBytes(b, used)); err != nil {
		return err
	} else if t.text, used, err = charset.Decode(b, used); err != nil {
		return err
	} else if encoding == "" {
		t.notes.Note("detected encoding %s (set encoding to override)", used)
	}
	const most = 512 // bytes of padding that old programs append to a file
	text := bytes.TrimRight(t.text, "\x00\x1a")
	if n := len(t.text) - len(text); n > most {
		const text = "the last %d bytes of the file are zeros, so rows may be lost (copy it again, or cut them off)"
		if !numerics.UnfinishedFiles.In(t.version) {
			return fmt.Errorf(text, n)
		}
		t.notes.Warn(text, n)
	}
	t.text = text
	if mark := []byte("\n\ufeff"); bytes.Contains(t.text, mark) {
		t.text = bytes.ReplaceAll(t.text, mark, mark[:1]) // byte order marks of concatenated files
	}
	if returnsEndLines(t.text) {
		t.text = bytes.ReplaceAll(t.text, []byte{'\r'}, []byte{'\n'})
	}
	return nil
}

// decodingBytes estimates the memory that converting a text to UTF-8 takes. The result starts with the size of the
// input, and grows by half if that is too small.
func decodingBytes(b []byte, encoding string) int64 {
	switch name := strings.ToLower(strings.ReplaceAll(encoding, "-", "")); {
	case name == "utf8":
		return 0
	case strings.HasPrefix(name, "utf") && bytes.Count(b, []byte{0}) >= len(b)/4:
		return int64(len(b)) // UTF-16 does not grow if half of its characters are ASCII, and UTF-32 never does
	}
	return int64(len(b)) * 5 / 2
}

// returnsEndLines reports whether lines end with \r, as on classic Mac OS. Excel still writes such files, with \n for line breaks
// inside a field. Another program may have terminated the last line.
func returnsEndLines(text []byte) (found bool) {
	text = bytes.TrimRight(text, "\r\n")
	quoted := false
	for i, c := range text[:min(len(text), 1<<16)] {
		switch {
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '\n', c == '\r' && bytes.HasPrefix(text[i+1:], []byte{'\n'}):
			return false
		case c == '\r':
			found = true
		}
	}
	return found
}

// separate detects the separator. In lenient mode the given delimiter applies only if the text contains it; otherwise whitespace
// is accepted too, since the caller knows which columns to expect.
func (t *Table) separate(o Options) (*layout, []format, error) {
	text := t.text
	first, _ := line(text)
	t.first = short(first)
	l, candidates, err := t.separateBy(text, o.Delimiter, o.NoHeader)
	if !o.Lenient || err == nil && l.width > 1 {
		return l, candidates, err
	}
	switch found, others, err := t.separateBy(text, "auto", o.NoHeader); {
	case err == nil && found.width > 1:
		return found, others, nil
	case errors.Is(err, errWhitespace):
		return t.separateBy(text, Blank, o.NoHeader)
	}
	return t.separateBy(text, o.Delimiter, o.NoHeader)
}

func (t *Table) separateBy(text []byte, delimiter string, noHeader bool) (l *layout, candidates []format, err error) {
	at := 0
	t.text, candidates = text, []format{cellFormat}
	if delimiter == Blank {
		t.text, err = fromWhitespace(text)
	} else {
		candidates, at, err = formats(text, delimiter)
	}
	if err != nil {
		return nil, nil, err
	}
	l, err = findLayout(t.text, at, 1+bytes.Count(t.text[:at], []byte{'\n'}), candidates, noHeader)
	return l, candidates, err
}

// formats returns the candidate formats for a delimiter setting, and the offset where the table starts: Excel supports a first
// line such as sep=; that declares the separator.
func formats(text []byte, delimiter string) (candidates []format, at int, err error) {
	first, n := line(text)
	if d := strings.ToLower(strings.Trim(string(first), `"`)); len(d) == 5 && strings.HasPrefix(d, "sep=") {
		at = n
		if delimiter == "" || delimiter == "auto" {
			delimiter = d[4:]
		}
	}
	if sep, ok := Separator(delimiter); ok {
		candidates = []format{{sep, '"'}}
	} else if delimiter != "" && delimiter != "auto" {
		return nil, 0, fmt.Errorf("unknown delimiter %q (expected comma, semicolon, tab, bar or blank)", delimiter)
	} else {
		for _, s := range separators {
			candidates = append(candidates, format{s.sep, '"'})
		}
	}
	for _, f := range slices.Clone(candidates) { // such files are often unquoted
		if f.sep == '\t' || f.sep == '|' {
			candidates = append(candidates, format{sep: f.sep})
		}
	}
	for i, f := range candidates {
		if single := (format{f.sep, '\''}); single.quotes(text, at) {
			candidates[i] = single
		}
	}
	return candidates, at, nil
}

// noteHead records how the first rows were interpreted.
func (t *Table) noteHead(l *layout, o Options) {
	detected := o.Delimiter == "" || o.Delimiter == "auto"
	usual := l.sep == ',' || l.sep == '\t' || l.sep == cellFormat.sep
	if detected && !usual && t.width > 1 {
		t.notes.Note("the separator is a %s", separatorName(l.sep))
	}
	if l.quote == '\'' {
		t.notes.Note("the fields are in single quotes")
	}
	if l.header > 0 {
		first, last := l.rows[0], l.rows[l.header-1]
		lines := fmt.Sprintf("lines %d to %d", first.line, last.line)
		if l.header == 1 {
			lines = fmt.Sprintf("line %d", first.line)
		}
		t.notes = append(t.notes, diag.Note{Skipped: l.header, Text: fmt.Sprintf("%s above the header skipped: %q",
			lines, short(bytes.TrimSpace(t.text[first.at:first.end])))})
	}
	if l.header >= 0 && len(l.body()) > 0 && l.looksLikeValues() {
		t.notes.Warn("the column names in line %d look like values: %q (set header: false if they are)", l.rows[l.header].line, strings.Join(t.columns[:min(len(t.columns), 5)], ", "))
	}
	if l.hasUnits() {
		units := l.body()[0]
		t.notes = append(t.notes, diag.Note{Skipped: 1, Text: fmt.Sprintf("line %d has units and is skipped: %q",
			units.line, short(bytes.TrimSpace(t.text[units.at:units.end])))})
	}
}

// setRows stores the rows that a scan found.
func (t *Table) setRows(f *found) {
	t.rows = rows{starts: f.starts, gaps: f.gaps, broken: f.broken}
	c := lineCounter{text: t.text, line: t.before + 1}
	for i := range t.broken {
		t.broken[i].Line = c.to(f.brokenAt[i])
	}
	t.mark(t.text)
	if n := len(f.repeated); n > 0 {
		c = lineCounter{text: t.text, line: t.before + 1}
		t.notes = append(t.notes, diag.Note{Skipped: n, Text: fmt.Sprintf("the header is repeated %d times, first in line %d; these lines are skipped", n, c.to(f.repeated[0]))})
	}
	t.dropFootnotes(f.brokenAt)
}
