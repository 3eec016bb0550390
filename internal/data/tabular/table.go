// Package tabular converts the rows of a table to samples. [With] opens a table, [Fit] infers the column types and computes a
// [Transform] from the training rows, and an [Encoder] applies the transform to any row, in training and in inference. Files are
// parsed by package dataset/table, and fields by dataset/column.
package tabular

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
)

// Table is an open table. Its rows are numbered across both files, those of the training file first.
type Table struct {
	Header      []string
	Train, Test []int          // rows in sample order
	Failures    *diag.Failures // rows that cannot be parsed or encoded

	files []*tableFile
	na    []column.Marks // for each column, the values that read as empty; nil for none
	comma []bool         // for each column, whether its decimal separator is a comma; nil until that is known
}

// Of returns the rows of a single open file, in file order.
func Of(t *reader.Table) *Table {
	return &Table{Header: t.Columns(), Train: split.Permutation(0, 0, t.Len()), files: []*tableFile{{Table: t}}}
}

// locate returns the file of a row and the row's index in it.
func (g *Table) locate(row int) (*tableFile, int) {
	if n := g.files[0].Len(); row >= n {
		return g.files[1], row - n
	}
	return g.files[0], row
}

// Fields returns the fields of a row, reusing dst. They are valid until the next call with dst.
func (g *Table) Fields(row int, dst [][]byte) ([][]byte, error) {
	f, at := g.locate(row)
	all, err := f.Row(at, dst)
	if g.na != nil {
		for i, field := range all {
			if g.na[i].Has(column.Trim(field), g.comma != nil && g.comma[i]) {
				all[i] = nil
			}
		}
	}
	return all, err
}

// Each calls use with the fields of each row, which are valid only during the call. It stops at the first error.
func (g *Table) Each(ctx context.Context, rows []int, use func(row int, fields [][]byte) error) (err error) {
	var fields [][]byte
	for i, row := range rows {
		if i%imageRowsPerTask == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		if fields, err = g.Fields(row, fields); err != nil {
			return err
		}
		if err := use(row, fields); err != nil {
			return err
		}
	}
	return nil
}

// ID returns the sample ID of a row.
func (g *Table) ID(row int) uint64 {
	f, at := g.locate(row)
	return f.firstID + uint64(f.Number(at))
}

// Position returns the file of a row and the line on which the row starts.
func (g *Table) Position(row int) (path string, line int) {
	f, at := g.locate(row)
	return f.path, f.Line(at)
}

// Errorf returns an error prefixed with the file and line of a row.
func (g *Table) Errorf(row int, format string, args ...any) error {
	path, line := g.Position(row)
	return fmt.Errorf("%s:%d: %w", path, line, fmt.Errorf(format, args...))
}

// commas reports whether the fields are separated by commas, which suggests decimal points.
func (g *Table) commas() bool { return g.files[0].Separator() == ',' }

// ParserNotes returns the parser's notes about the files, each prefixed with the file name.
func (g *Table) ParserNotes() (all diag.Log) {
	for _, f := range g.files {
		for _, n := range f.Notes() {
			all = append(all, diag.Note{Warning: n.Warning, Text: filepath.Base(f.path) + ": " + n.Text, Skipped: n.Skipped})
		}
	}
	return all
}

// inFile returns the rows in file order, in which they are read several times as fast.
func inFile(rows []int) []int {
	if slices.IsSorted(rows) {
		return rows
	}
	there := make([]bool, slices.Max(rows)+1)
	for _, row := range rows {
		there[row] = true
	}
	sorted := make([]int, 0, len(rows))
	for row, t := range there {
		if t {
			sorted = append(sorted, row)
		}
	}
	return sorted
}

// rowsPerTask is the number of rows per parallel task.
const rowsPerTask = 1 << 13

// tableFile is one file of a table.
type tableFile struct {
	*reader.Table
	path    string
	firstID uint64 // ID of its first row, valid or not
}

// Column returns the index of a column that a job field refers to.
func (g *Table) Column(field, name string) (int, error) {
	if i := match.Column(g.Header, name); i >= 0 {
		return i, nil
	}
	hint := ""
	if slices.ContainsFunc(g.Header, func(h string) bool { _, ok := column.Parse([]byte(h)); return ok }) {
		hint = "; if these are values, set header: false and refer to the columns as 1, 2, 3"
	}
	return 0, fmt.Errorf("%s: there is no column %q (expected one of %s%s)", field, name, diag.List(g.Header), hint)
}

// ImageDir returns the base directory of a row's image paths: dir, or the directory of the row's file if dir is empty.
func (g *Table) ImageDir(dir string, row int) string {
	f, _ := g.locate(row)
	return cmp.Or(dir, filepath.Dir(f.path))
}

// Source describes the files of a table and how to split them.
type Source struct {
	Path, Test string // Test may be empty
	Format     reader.Options
	Shuffle    uint64  // seed for the order of the rows; 0 keeps the file order
	TestSplit  float64 // fraction of the rows of Path, from the end, for the test set
	Skip       bool    // skip invalid rows instead of failing
	TempDir    string
}

// With opens a table, calls use with it and closes it. It fails if a file changes in the meantime.
func With(ctx context.Context, t Source, use func(*Table) error) (err error) {
	all := &Table{Failures: &diag.Failures{Skip: t.Skip}}
	defer func() {
		for _, f := range all.files {
			err = errors.Join(err, f.Close())
		}
	}()
	id, n := uint64(0), 0
	for i, path := range []string{t.Path, t.Test} {
		if path == "" {
			continue
		}
		open, err := reader.Open(ctx, path, t.TempDir, t.Format)
		if err != nil {
			return err
		}
		f := &tableFile{open, path, id}
		all.files = append(all.files, f)
		listed, broken := f.Broken()
		for _, b := range listed {
			all.Failures.Add(fmt.Errorf("%s:%d: %w", f.path, b.Line, b.Err))
		}
		all.Failures.Count += broken - len(listed)
		all.Failures.Total = int(id) + f.Len() + broken
		if f.Len() == 0 {
			return errors.Join(fmt.Errorf("%s: no rows", f.path), all.Failures.Err(0))
		}
		if header := f.Columns(); all.Header == nil {
			all.Header = header
		} else if !slices.Equal(header, all.Header) {
			return fmt.Errorf("%s:1: columns are %s, but those of %s are %s", path, diag.List(header), t.Path, diag.List(all.Header))
		}
		*[]*[]int{&all.Train, &all.Test}[i] = split.Permutation(t.Shuffle, n, f.Len())
		n += f.Len()
		id = uint64(all.Failures.Total)
	}
	if all.Failures.Count > 0 && !all.Failures.Skip && !t.Format.Released {
		return all.Failures.Err(0)
	}
	cut, err := split.TrainSize(len(all.Train), t.TestSplit)
	if err != nil {
		return err
	}
	if cut < len(all.Train) {
		all.Train, all.Test = all.Train[:cut], all.Train[cut:]
	}
	err = reader.Guard(func() error { return use(all) })
	for _, f := range all.files {
		if changed := f.Unchanged(); changed != nil {
			return changed
		}
	}
	return err
}

// CheckSize returns an error if a table has too many rows, estimated from the first ones.
func CheckSize(path string) error {
	size, err := reader.Estimate(path)
	if err != nil {
		return nil // reported when the table is opened
	}
	if err := size.Check(); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// CheckMemory returns an error if reading a table would need more than limit bytes of memory, so that the process is not killed
// halfway through.
func CheckMemory(path string, limit int64) error {
	size, err := reader.Estimate(path)
	if err != nil {
		return err
	}
	if need := size.Memory() / (recordsShare - 1) * recordsShare; need > limit {
		return fmt.Errorf("%s: reading about %d rows and %d columns needs %d MB of memory, but the process is limited to %d MB (run dlnode data pack on a machine with more memory, and use the packed data)",
			path, size.Rows, size.Columns, need>>20, limit>>20)
	}
	return nil
}
