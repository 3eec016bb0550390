package source

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
)

// This file joins the columns of the files of a table.

// tableFile is one file of a table. Its columns are those that it stores, and then its partitions.
type tableFile struct {
	keptFile
	path, name string

	keys   []string // of its partitions, except those that it also stores
	values [][]byte // likewise
}

func (f *tableFile) file(int) (path, name string) { return f.path, f.name }

// addPartition adds a column with one value, unless the file stores that column. asJSON is Options.JSONFields.
func (f *tableFile) addPartition(key, value string, asJSON bool) (err error) {
	if match.Column(f.Table.Columns(), key) >= 0 {
		return nil
	}
	field := []byte(value)
	if asJSON && value != "" {
		field, err = json.Marshal(value)
	}
	f.keys, f.values = append(f.keys, key), append(f.values, field)
	return err
}

// stored returns the number of columns that are not partitions.
func (f *tableFile) stored() int { return len(f.Table.Columns()) }

// Columns returns the names of the columns.
func (f *tableFile) Columns() []string { return append(slices.Clip(f.Table.Columns()), f.keys...) }

// Row returns the fields of row i.
func (f *tableFile) Row(i int, dst [][]byte) ([][]byte, error) {
	fields, err := f.Table.Row(i, dst)
	return append(fields, f.values...), err
}

// Type returns what the file declares about column i.
func (f *tableFile) Type(i int) columnar.Type {
	if i >= f.stored() {
		return columnar.Type{HasNulls: true}
	}
	return f.Table.Type(i)
}

// hasKeys reports whether the file is JSON or Parquet, in which an absent column is a missing value.
func (f *tableFile) hasKeys() bool { return f.stored() > 0 && f.Table.Type(0).HasNulls }

// lacksValue reports whether a column is absent from the file, or empty in one of its rows.
func (f *tableFile) lacksValue(name string) bool {
	at := slices.Index(f.Columns(), name)
	var fields [][]byte
	for row := range f.Len() {
		var err error
		if fields, err = f.Row(row, fields); err == nil && (at < 0 || len(fields[at]) == 0) { // it is reported later
			return true
		}
	}
	return false
}

// rowNames is the name of the column in which pandas and R store the index of a table.
const rowNames = ""

var errOtherColumns = errors.New("all files of a table must have the same columns")

func otherColumns(f *tableFile, columns []string, first *tableFile, header []string) error {
	return fmt.Errorf("%s:1: the columns are %s, but %s has the columns %s (%w)",
		f.path, diag.List(columns), first.path, diag.List(header), errOtherColumns)
}

// without returns the names that are not among others.
func without(names, others []string) []string {
	known := match.Set(others)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return known[name] })
}

// difference returns the columns that only one of two headers has, except the row names.
func difference(a, b []string) []string {
	return without(slices.Concat(without(a, b), without(b, a)), []string{rowNames})
}

// withRows returns the files that have valid rows.
func withRows(files []*tableFile) []*tableFile {
	return slices.DeleteFunc(slices.Clone(files), func(f *tableFile) bool { return f.Len() == 0 })
}

// joinColumns adds the columns of the files of a split to the header. It changes nothing if they don't fit.
func (g *openTable) joinColumns(files []*tableFile) error {
	filled := withRows(files)
	first := filled[0]
	columns := slices.Concat(first.keys, first.Table.Columns()) // a guessed target is usually the last column
	for _, f := range filled[1:] {
		if !g.anyKeys && !mayJoin(first, f) {
			return otherColumns(f, f.Columns(), first, first.Columns())
		}
		columns = append(columns, without(f.Columns(), columns)...)
	}
	if g.Header == nil {
		g.Header, g.Commas = columns, first.Separator() == ','
		return nil
	}
	for _, name := range difference(g.Header, columns) { // it may be the target, which a competition withholds
		having := filled
		if slices.Contains(g.Header, name) {
			having = withRows(g.files)
		}
		optional := slices.ContainsFunc(having, func(f *tableFile) bool { return f.hasKeys() && f.lacksValue(name) })
		if !g.anyKeys && !(optional && first.hasKeys()) {
			return otherColumns(first, columns, withRows(g.files)[0], g.Header)
		}
	}
	g.Header = append(g.Header, without(columns, g.Header)...)
	return nil
}

// mayJoin reports whether two files can be parts of one split. JSON and Parquet files may lack some columns, but files
// that share few are different tables.
func mayJoin(a, b *tableFile) bool {
	if len(difference(a.Columns(), b.Columns())) == 0 {
		return true
	}
	return a.hasKeys() && b.hasKeys() && ShareMostColumns(a.Table.Columns(), b.Table.Columns())
}

// ShareMostColumns reports whether two headers have more than half of the shorter one in common.
func ShareMostColumns(a, b []string) bool { return 2*(len(a)-len(without(a, b))) > min(len(a), len(b)) }

// noteAbsentColumns reports the columns that some files lack. It drops the row names if they are among these.
func (g *openTable) noteAbsentColumns() {
	var absent []string
	example := ""
	for _, f := range withRows(g.files) {
		lacking := without(g.Header, f.Columns())
		if slices.Contains(lacking, rowNames) {
			g.Header, lacking = without(g.Header, []string{rowNames}), without(lacking, []string{rowNames})
		}
		if example == "" && len(lacking) > 0 {
			example = f.name
		}
		absent = append(absent, without(lacking, absent)...)
	}
	if len(absent) > 0 && !g.anyKeys {
		g.Notes.Note("columns that some files lack, such as %s, have missing values there: %s", example, diag.List(absent))
	}
}

// alignParts tells each part where it has the columns of the header.
func (g *openTable) alignParts() {
	for i, f := range g.files {
		columns := f.Columns()
		if slices.Equal(columns, g.Header) {
			continue
		}
		places := match.Index(columns)
		for _, name := range g.Header {
			at, ok := places[name]
			if !ok {
				at = -1
			}
			g.parts[i].order = append(g.parts[i].order, at)
		}
	}
}
