package source

import (
	"encoding/json"
	"slices"

	reader "github.com/dlnode/dlnode/internal/data/table"

	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
)

// This file presents an open file with the columns of its table.

// tableFile is one file of a table. Its columns are those that it stores, and then its partitions.
type tableFile struct {
	keptFile
	path, name string
	schema     []string // as in Part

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

// withRows returns the files that have valid rows.
func withRows(files []*tableFile) []*tableFile {
	return slices.DeleteFunc(slices.Clone(files), func(f *tableFile) bool { return f.Len() == 0 })
}

// layout returns what the file contributes to the columns of its table.
func (f *tableFile) layout() *Layout {
	return &Layout{
		Path: f.path, Keys: f.keys, Stored: Visible(f.Table.Columns(), f.schema),
		HasNulls: f.hasKeys(), LacksValue: f.lacksValue,
	}
}

// joinColumns adds the columns of the files of a split to the header. It changes nothing if they don't fit.
func (g *openTable) joinColumns(s split.Split, files []*tableFile) error {
	var layouts []*Layout
	for _, f := range withRows(files) {
		layouts = append(layouts, f.layout())
	}
	if s == split.Train {
		g.Commas = withRows(files)[0].Separator() == ','
	}
	return g.columns.Join(s, layouts)
}

// alignParts tells each part where it has the columns of the header. A file that was opened for an earlier use may have
// decoded the columns that format skips, and these are hidden.
func (g *openTable) alignParts(format reader.Options) {
	for i, f := range g.files {
		order := Places(g.Header, f.Columns())
		for k, at := range order {
			if at < f.stored() && f.Len() > 0 && f.Block(0) != nil && format.Skips(g.Header[k]) {
				order[k] = -1
			}
		}
		if !slices.Equal(order, split.Permutation(0, 0, len(f.Columns()))) {
			g.parts[i].order = order
		}
	}
}
