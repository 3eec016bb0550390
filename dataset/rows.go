package dataset

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// Rows reads the rows of a table once, in order, for predictions.
type Rows struct {
	Header    []string // names of the columns
	Directory string   // what the names of pictures are relative to, for Encoder; "" is the working directory

	t      *reader.Table
	at     int             // row to return next
	last   int             // line of the last one
	broken []reader.Broken // those that were not returned yet
	more   int             // broken rows that the table does not list
	fields [][]byte
	texts  []string
}

// BrokenRow is the error of a single row. The rows after it can be read.
type BrokenRow struct {
	Line int
	Err  error
}

// Error returns the line and the cause.
func (e *BrokenRow) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *BrokenRow) Unwrap() error { return e.Err }

// ReadRows starts reading a table by the rules of the first release, separated by tabs if tab, else by commas. If named,
// the first row has the names of the columns, else they are 1, 2, 3, …
func ReadRows(in io.Reader, tab, named bool) (*Rows, error) {
	t := &Table{Delimiter: "comma", Header: named}
	if tab {
		t.Delimiter = "tab"
	}
	return t.Rows(context.Background(), in, numerics.Released)
}

// DelimiterOfTSV returns what separates the fields of a file to predict whose name ends in .tsv, by the rules of a numerics
// version: not all programs that call a file so write tabs.
func DelimiterOfTSV(version int) string {
	if numerics.Of(version) == numerics.Released {
		return "tab"
	}
	return "auto"
}

// IsIn reports whether a file whose name doesn't say so is a table with the column of texts. To the first release, all such
// files are texts.
func (t *TextCSV) IsIn(ctx context.Context, path string, version int) bool {
	if numerics.Of(version) == numerics.Released {
		return false
	}
	o := t.options(version)
	o.Lenient = true
	open, err := reader.Open(ctx, path, os.TempDir(), o)
	if err != nil {
		return false
	}
	columns := open.Columns()
	if err := open.Close(); err == nil && len(columns) > 1 && ColumnNamed(columns, t.Text) >= 0 {
		return true
	}
	first := strings.Fields(open.FirstLine()) // of a table that is only drawn
	return len(first) < 20 && slices.Contains(first, t.Text) && slices.Contains(first, t.Label)
}

// Rows starts reading a table by the fields of t and the rules of a numerics version, as in a job.
func (t *Table) Rows(ctx context.Context, in io.Reader, version int) (*Rows, error) {
	o := t.options(version)
	o.Lenient = true
	open, err := reader.Read(ctx, in, "", os.TempDir(), o)
	if err != nil {
		return nil, err
	}
	r := &Rows{Header: open.Columns(), t: open}
	r.broken, r.more = open.Broken()
	r.more -= len(r.broken)
	return r, nil
}

// Encoder returns a function that fills x with the fields of a row, as the function of [Preprocessing.RowsOf] does. It reads
// numbers as the table writes them: decimal is "point", "comma", or "auto" for what the rows show. The error of a table that
// doesn't show it ends with remedy.
func (r *Rows) Encoder(ctx context.Context, m *Preprocessing, decimal, remedy string) (encode func(fields []string, x []float32) (unknown []string, err error), err error) {
	steps := *m.Preprocess.Table
	t := &table{header: r.Header, files: []*tableFile{{Table: r.t}}, train: shuffledRows(0, 0, r.t.Len())}
	if steps.Columns, err = t.grid().likeTraining(ctx, t.train, steps.Columns, decimal, remedy); err != nil {
		return nil, err
	}
	p := *m
	p.Preprocess = &Preprocess{Table: &steps}
	return p.rowsIn(r.Header, r.Directory)
}

// FindPictures sets Directory to the first of dirs that has the pictures of the first row, or to dirs[0] if none has.
func (r *Rows) FindPictures(m *Preprocessing, dirs ...string) {
	r.Directory = dirs[0]
	pictures := m.tablePictures()
	if len(pictures) == 0 || r.t.Len() == 0 {
		return
	}
	at := ColumnNamed(r.Header, pictures[0].Name)
	fields, err := r.t.Row(0, nil)
	if at < 0 || err != nil { // which reading the rows reports
		return
	}
	for _, dir := range dirs {
		if _, err := pictureAt(dir, fields[at]); err == nil {
			r.Directory = dir
			return
		}
	}
}

// Notes returns how the table was understood.
func (r *Rows) Notes() (all []Note) {
	for _, n := range r.t.Notes() {
		all = append(all, Note{Warning: n.Warning, Text: n.Text})
	}
	return all
}

// Next returns the fields of the next row, one for each column, and the line that it begins
// in. The fields are valid until the next call. The error is io.EOF after the last row, or a
// *BrokenRow; after any other error there are no more rows.
func (r *Rows) Next() (fields []string, line int, err error) {
	switch {
	case len(r.broken) > 0 && (r.at == r.t.Len() || r.broken[0].Number < r.t.Number(r.at)):
		b := r.broken[0]
		r.broken = r.broken[1:]
		return nil, b.Line, &BrokenRow{b.Line, b.Err}
	case r.at == r.t.Len() && r.more > 0:
		err := &BrokenRow{r.last, fmt.Errorf("%d more rows can't be read", r.more)}
		r.more = 0
		return nil, r.last, err
	case r.at == r.t.Len():
		return nil, r.last, io.EOF
	}
	r.last = r.t.Line(r.at)
	if r.fields, err = r.t.Row(r.at, r.fields); err != nil {
		return nil, r.last, err
	}
	r.at++
	r.texts = r.texts[:0]
	for _, f := range r.fields {
		r.texts = append(r.texts, string(f))
	}
	return r.texts, r.last, nil
}
