package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Rows reads the rows of a table sequentially, for inference. It holds only a block of a large table in memory.
type Rows struct {
	Header    []string // column names
	Directory string   // base directory of image paths, for Encoder; empty means the working directory

	stream    *reader.Stream
	nextBlock func() (*reader.Table, error)
	notes     []Note
	t         *reader.Table   // the current block
	at        int             // row to return next
	last      int             // line of the previous row
	broken    []reader.Broken // invalid rows not yet returned
	fields    [][]byte
	joined    []byte
	texts     []string
}

// brokenRow is the error for a single invalid row. Reading can continue after it.
type brokenRow struct {
	Line int
	Err  error
}

// Error returns the line and the cause.
func (e *brokenRow) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *brokenRow) Unwrap() error { return e.Err }

// DelimiterOfTSV returns the delimiter setting for a .tsv input file under a numerics version. Newer versions detect the
// delimiter, since not every .tsv file uses tabs.
func DelimiterOfTSV(version int) string {
	if numerics.PlainTables.In(version) {
		return "tab"
	}
	return "auto"
}

// IsIn reports whether a file without a table extension is nevertheless a table with the text column of t. It is always false in
// numerics version 2, which treats such files as plain text.
func (t *TextCSV) IsIn(ctx context.Context, path string, version int) bool {
	if numerics.PlainTables.In(version) {
		return false
	}
	o := t.options(version)
	o.Lenient = true
	open, err := reader.Open(ctx, path, os.TempDir(), o)
	if err != nil {
		return false
	}
	columns := open.Columns()
	if err := open.Close(); err == nil && len(columns) > 1 && match.Column(columns, t.Text) >= 0 {
		return true
	}
	first := strings.Fields(open.FirstLine()) // a table aligned with spaces
	return len(first) < 20 && slices.Contains(first, t.Text) && slices.Contains(first, t.Label)
}

// Rows starts reading a table with the settings of t and the rules of a numerics version. The caller should close the result.
func (t *Table) Rows(ctx context.Context, in io.Reader, version int) (*Rows, error) {
	return newRows(ctx, in, t.options(version))
}

func newRows(ctx context.Context, in io.Reader, o reader.Options) (*Rows, error) {
	o.Lenient = true
	stream := reader.NewStream(ctx, in, os.TempDir(), o)
	r := &Rows{stream: stream, nextBlock: func() (*reader.Table, error) { return stream.Next(ctx) }}
	if err := r.advance(); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	r.Header = r.t.Columns()
	return r, nil
}

// advance reads the next block.
func (r *Rows) advance() error {
	t, err := r.nextBlock()
	if err != nil {
		return err
	}
	r.t, r.at = t, 0
	r.broken, _ = t.Broken()
	for _, n := range t.Notes() {
		r.notes = append(r.notes, Note{Warning: n.Warning, Text: n.Text})
	}
	return nil
}

// Close releases temporary files. It does not close the input.
func (r *Rows) Close() error { return r.stream.Close() }

// Encoder returns a function that fills x from a row, like [Preprocessing.RowsOf], but adapts to the table's decimal separator.
// decimal is "point", "comma", or "auto" to detect it. If the separator is ambiguous, the error ends with remedy.
func (r *Rows) Encoder(ctx context.Context, m *Preprocessing, decimal, remedy string) (encode func(fields []string, x []float32) (unknown []string, err error), err error) {
	return listingUnseen(r.RowEncoder(ctx, m, decimal, remedy))
}

// FindPictures sets Directory to the first of dirs that contains the first row's image, or to dirs[0] if none does.
func (r *Rows) FindPictures(m *Preprocessing, dirs ...string) {
	r.Directory = dirs[0]
	images := m.tableImages()
	if len(images) == 0 || r.t.Len() == 0 {
		return
	}
	t, at := tabular.Table{Records: source.Of(r.t)}, match.Column(r.Header, images[0].Name) // a missing column is reported when the rows are read
	r.Directory = dirs[max(0, slices.IndexFunc(dirs, func(dir string) bool { return at >= 0 && t.HasImage(dir, 0, at) }))]
}

// Notes returns the parser's notes about the part of the table that has been read.
func (r *Rows) Notes() []Note { return slices.Clip(r.notes) }

// Next returns the fields of the next row, one per column, and the line on which the row starts. The slice is valid until the
// next call. The error is io.EOF after the last row and a *brokenRow for an invalid row. Any other error ends the table.
func (r *Rows) Next() (fields []string, line int, err error) {
	for r.at == r.t.Len() && len(r.broken) == 0 {
		if err := r.advance(); err != nil {
			return nil, r.last, err
		}
	}
	if len(r.broken) > 0 && (r.at == r.t.Len() || r.broken[0].Number < r.t.Number(r.at)) {
		b := r.broken[0]
		r.broken = r.broken[1:]
		return nil, b.Line, &brokenRow{b.Line, b.Err}
	}
	r.last = r.t.Line(r.at)
	if r.fields, err = r.t.Row(r.at, r.fields); err != nil {
		return nil, r.last, err
	}
	r.at++
	r.joined, r.texts = r.joined[:0], r.texts[:0]
	for _, f := range r.fields {
		r.joined = append(r.joined, f...)
	}
	rest := string(r.joined) // one allocation for all fields
	for _, f := range r.fields {
		r.texts, rest = append(r.texts, rest[:len(f)]), rest[len(f):]
	}
	return r.texts, r.last, nil
}
