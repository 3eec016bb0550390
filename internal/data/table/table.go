// Package table is the low-level reader of CSV, TSV, JSON, Excel and Parquet tables behind package dataset; most users don't need it.
// It detects the encoding, the separator, the header and any surrounding titles, footnotes and totals, and reports what it
// detected as notes. A [Table] keeps the text of the file and the offset of each row; fields are split when a row is read.
// A Parquet file is kept by column instead, with a dictionary for each.
package table

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// Options specifies what is known about a file. Anything else is detected.
type Options struct {
	Delimiter string // "comma", "semicolon", "tab", "bar", "blank" or the character itself; "" or "auto" detects it
	Encoding  string // name of the encoding; "" detects it
	NoHeader  bool   // the first row holds values; the columns are named 1, 2, 3, …
	Sheet     string // name of the worksheet; "" selects the first
	Lenient   bool   // Delimiter, Encoding and Sheet come from another file, and apply only where they fit
	Released  bool   // parse by the rule PlainTables of numerics version 2: UTF-8 only, and only malformed rows are skipped
	Numerics  int    // numerics version whose rules convert the values of workbooks and Parquet files, and find totals; 0 means the newest

	// ValueNumerics, unless it is 0, replaces Numerics in converting the values of workbooks and Parquet files.
	ValueNumerics int

	// JSONFields returns each field as JSON text, which preserves types and line breaks. A missing value is an empty field. The other
	// fields of delimited text and of workbooks are strings.
	JSONFields bool

	// Select is set by dlnode's own packages. nil reads everything.
	Select *columnar.Selection

	listAll bool // list every malformed row, not only the first maxBroken
}

// typed reports whether values are converted according to their declared types, as they are since numerics version 4.
func (o Options) typed() bool { return !numerics.UntypedCells.In(o.valueNumerics()) }

func (o Options) valueNumerics() int { return cmp.Or(o.ValueNumerics, o.Numerics) }

// Note reports how a file was interpreted, for the user to check.
type Note struct {
	Warning bool // probably a mistake
	Text    string
	Skipped int // number of rows skipped for this reason
}

// Broken describes a malformed row.
type Broken struct {
	Number int // zero-based index among all rows
	Line   int // line where the row starts
	Err    error
}

// Table is an open table. All methods but Close are safe for concurrent use.
type Table struct {
	name    string
	columns []string
	first   string // first line of the text
	notes   diag.Log

	types    []columnar.Type // what a Parquet file declares about each column
	hasNulls bool            // the file is JSON or Parquet

	text      []byte // in UTF-8
	release   func() error
	unchanged func() error
	format    format
	width     int    // number of columns; a row may have more fields, which are empty
	header    []byte // the header line, which is skipped where it is repeated; may be nil
	listAll   bool   // as in Options
	version   int    // Options.Numerics
	before    int    // number of lines before the text, if it is a block of a [Stream]
	plain     bool   // the fields are text, which Row converts for Options.JSONFields
	rows

	allRows  bool              // a JSON object without values is a row
	verbatim map[cellAt][]byte // the fields of JSON that differ from their cells; nil unless listAll is set

	blocks  []columnar.Block // of a Parquet file, which has no text and no starts
	dropped []uint32         // for each of its malformed or empty rows, the number of valid rows before it
}

// Columns returns the names of the columns.
func (t *Table) Columns() []string { return t.columns }

// FirstLine returns the first line of the text, truncated for use in messages.
func (t *Table) FirstLine() string { return t.first }

// Len returns the number of rows, excluding the header and malformed rows.
func (t *Table) Len() int {
	if n := len(t.blocks); n > 0 {
		return t.blocks[n-1].First + t.blocks[n-1].Rows
	}
	return len(t.starts)
}

// Row returns the fields of row i, one per column. They are valid until Close and must not be modified. dst is reused if it is
// large enough; otherwise Row allocates only for fields with escaped quotes.
func (t *Table) Row(i int, dst [][]byte) ([][]byte, error) {
	if t.blocks != nil {
		return t.blockRow(i, dst), nil
	}
	fields, _, err := t.format.split(t.text[t.starts[i]:], dst[:0])
	if err == nil && len(fields) < t.width {
		err = fmt.Errorf("%d fields, want %d", len(fields), t.width) // the file has changed since it was opened
	}
	if err != nil {
		return nil, fmt.Errorf("%s:%d: %w", t.name, t.Line(i), err)
	}
	for i := 0; t.plain && i < t.width; i++ {
		fields[i] = t.format.jsonString(fields[i])
	}
	return fields[:t.width], nil
}

// Number returns the zero-based index of row i among all rows of the table, including malformed ones.
func (t *Table) Number(i int) int { return i + countUpTo(t.gaps, i) }

// Line returns the one-based line of the file where row i starts.
func (t *Table) Line(i int) int {
	if t.blocks != nil {
		return t.before + i + countUpTo(t.dropped, i) + 1
	}
	return t.before + t.line(t.text, i)
}

// Broken returns the first malformed rows and their total number. The caller decides whether to continue without them.
func (t *Table) Broken() (first []Broken, n int) { return t.broken, len(t.gaps) }

// Separator returns the character between the fields.
func (t *Table) Separator() byte { return t.format.sep }

// Notes reports what was detected, what was skipped, and what is probably a mistake.
func (t *Table) Notes() (notes []Note) {
	for _, n := range t.notes {
		notes = append(notes, Note{Warning: n.Warning, Text: n.Text, Skipped: n.Skipped})
	}
	return notes
}

// Unchanged returns an error if the file was modified since it was opened, in which case the rows may be inconsistent.
func (t *Table) Unchanged() error {
	if t.unchanged == nil {
		return nil
	}
	return t.unchanged()
}

// Close frees the text. Fields must not be used afterwards.
func (t *Table) Close() error {
	if t.release == nil {
		return nil
	}
	release := t.release
	t.release, t.text = nil, nil
	return release()
}

// Read reads a table from r. name is the file name for messages. Temporary files are created in the directory tmp.
func Read(ctx context.Context, r io.Reader, name, tmp string, o Options) (*Table, error) {
	r = archive.Interruptible(ctx, r)
	b, err := io.ReadAll(io.LimitReader(r, kindBytes))
	if err = cmp.Or(err, checkHead(b, o)); err == nil {
		b, err = buffer.AppendAll(b, r)
	}
	if err != nil && name != "" {
		err = fmt.Errorf("%s: %w", name, err)
	}
	if err != nil {
		return nil, err
	}
	return parse(ctx, b, name, tmp, o)
}
