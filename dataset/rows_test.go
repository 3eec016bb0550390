package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	reader "github.com/dlnode/dlnode/internal/data/table"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Rows reads the rows of a table sequentially, for the tests of how a stored preprocessing reads them.
type Rows struct {
	Header    []string // column names
	Directory string   // base directory of image paths, for RowEncoder; empty means the working directory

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

// RowEncoder fills x, of length [Preprocessing.InputLen], from the fields of a table row. It calls warn, unless that is nil, for each
// field that is unlike the training data. The error for a missing value matches [column.ErrMissing]. It is safe for concurrent use.
type RowEncoder func(fields []string, x []float32, warn func(column.Warning)) error

// RowEncoder returns an encoder for the rows of a table with the given header. It fails if a feature column is missing, and ignores
// extra columns. Image paths are relative to imageDir. It panics unless Preprocess.Table is set.
func (m *Preprocessing) RowEncoder(header []string, imageDir string) (RowEncoder, error) {
	return rowEncoder(m.Preprocess.Table, header, imageDir)
}

// RowEncoder is like [Preprocessing.RowEncoder], but adapts to the table's decimal separator and date order.
// decimal is "point", "comma", or "auto" to detect it. If the separator is ambiguous, the error ends with remedy.
func (r *Rows) RowEncoder(ctx context.Context, m *Preprocessing, decimal, remedy string) (encode RowEncoder, err error) {
	steps, t := *m.Preprocess.Table, tabular.Table{Records: source.Of(r.t)}
	if steps.Columns, err = t.AdaptDecimals(ctx, t.Train, steps.Columns, decimal, remedy); err != nil {
		return nil, err
	}
	if steps.Columns, err = t.AdaptDates(ctx, t.Train, steps.Columns); err != nil {
		return nil, err
	}
	plain, err := rowEncoder(&steps, r.Header, r.Directory)
	if err != nil {
		return nil, err
	}
	t.AdoptClasses(&steps)
	return func(fields []string, x []float32, warn func(column.Warning)) error {
		return plain(t.Renumbered(fields), x, warn)
	}, nil
}

func rowEncoder(t *Columns, header []string, dir string) (RowEncoder, error) {
	exact := slices.ContainsFunc(t.Columns, func(c Column) bool { return c.Read == nil }) // numerics version 2
	places, err := match.Columns(header, exact, tabular.Fields(t)...)
	if err != nil {
		return nil, err
	}
	coder := tabular.NewEncoder(t, places, &imagefile.Budget{})
	return func(fields []string, x []float32, warn func(column.Warning)) error {
		row, all := make([][]byte, len(fields)), []byte(strings.Join(fields, ""))
		for i, f := range fields {
			row[i], all = all[:len(f):len(f)], all[len(f):]
		}
		return cmp.Or(coder.Encode(context.Background(), dir, row, x, warn), checkFinite("input", x))
	}, nil
}

// readRows starts reading a table by the rules of numerics version 2. Fields are separated by tabs if tab is set, and otherwise by
// commas. If named is set, the first row is the header; otherwise the columns are named 1, 2, 3, …
func readRows(in io.Reader, tab, named bool) (*Rows, error) {
	t := &Table{Delimiter: "comma", Header: named}
	if tab {
		t.Delimiter = "tab"
	}
	return t.Rows(context.Background(), in, numerics.Oldest)
}
