// Package tabular converts the rows of a table to samples. [With] opens a table, [Fit] infers the column types and computes a
// [Transform] from the training rows, and an [Encoder] applies the transform to any row, in training and in inference. Files are
// parsed by package dataset/table, and fields by dataset/column.
package tabular

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sort"

	"github.com/dlnode/dlnode/dataset/column"
	reader "github.com/dlnode/dlnode/dataset/table"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
)

// Table is an open table. Its rows are numbered across all files: first the training files, then the validation files, then the test
// files.
type Table struct {
	Header       []string
	Train, Test  []int          // rows in sample order; Train ends with the rows of the validation files
	ValidationID uint64         // ID of the first row of the validation files; 0 if there are none
	Failures     *diag.Failures // rows that cannot be parsed or encoded

	files []*tableFile
	parts bool           // the path of the table matched several files
	notes diag.Log       // about the choice of files
	na    []column.Marks // for each column, the values that read as empty; nil for none
	comma []bool         // for each column, whether its decimal separator is a comma; nil until that is known
}

// Of returns the rows of a single open file, in file order.
func Of(t *reader.Table) *Table {
	return &Table{Header: t.Columns(), Train: split.Permutation(0, 0, t.Len()), files: []*tableFile{{Table: t}}}
}

// locate returns the file of a row and the row's index in it.
func (g *Table) locate(row int) (*tableFile, int) {
	f := g.files[sort.Search(len(g.files)-1, func(i int) bool { return g.files[i+1].firstRow > row })]
	return f, row - f.firstRow
}

// Rows returns the rows of the split "train", "validation" or "test". The validation rows stand in for a missing test set, and the
// training rows for a missing validation set.
func (g *Table) Rows(part string) []int {
	held := slices.IndexFunc(g.Train, func(row int) bool { return g.ValidationID > 0 && g.ID(row) >= g.ValidationID })
	switch {
	case part == "test" && len(g.Test) > 0:
		return g.Test
	case held < 0:
		return g.Train
	case part == "train":
		return g.Train[:held]
	}
	return g.Train[held:]
}

// Fields returns the fields of a row, reusing dst. They are valid until the next call with dst.
func (g *Table) Fields(row int, dst [][]byte) ([][]byte, error) {
	f, at := g.locate(row)
	all, err := f.Row(at, dst)
	if f.order != nil && err == nil {
		for _, i := range f.order {
			all = append(all, all[i])
		}
		all = append(all[:0], all[len(f.order):]...)
	}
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

// Where returns the line of a row for a message, and its file if the path of the table matched several.
func (g *Table) Where(row int) string {
	path, line := g.Position(row)
	if g.parts {
		return fmt.Sprintf("line %d of %s", line, g.shortName(path))
	}
	return fmt.Sprintf("line %d", line)
}

// Origin returns the file and line of a row, as in train.csv:12.
func (g *Table) Origin(row int) string {
	path, line := g.Position(row)
	return fmt.Sprintf("%s:%d", g.shortName(path), line)
}

// shortName returns the name of a file, with its directory if that distinguishes it from other files of the table.
func (g *Table) shortName(path string) string {
	if g.parts && filepath.Dir(g.files[0].path) != filepath.Dir(g.files[len(g.files)-1].path) {
		return filepath.Join(filepath.Base(filepath.Dir(path)), filepath.Base(path))
	}
	return filepath.Base(path)
}

// Errorf returns an error prefixed with the file and line of a row.
func (g *Table) Errorf(row int, format string, args ...any) error {
	path, line := g.Position(row)
	return fmt.Errorf("%s:%d: %w", path, line, fmt.Errorf(format, args...))
}

// commas reports whether the fields are separated by commas, which suggests decimal points.
func (g *Table) commas() bool { return g.files[0].Separator() == ',' }

// ParserNotes returns the notes about the choice of files, and those of the parser, each prefixed with the file name. What was
// detected in several parts of a table is reported once.
func (g *Table) ParserNotes() diag.Log {
	all, seen := slices.Clone(g.notes), map[string]bool{}
	for _, f := range g.files {
		for _, n := range f.Notes() {
			if !g.parts || !seen[n.Text] || n.Warning || n.Skipped > 0 {
				all = append(all, diag.Note{Warning: n.Warning, Text: g.shortName(f.path) + ": " + n.Text, Skipped: n.Skipped})
			}
			seen[n.Text] = true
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
	path     string
	firstID  uint64 // ID of its first row, valid or not
	firstRow int    // number of its first valid row in the table
	order    []int  // for each column of the table, its index in this file; nil if the order is the same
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
