package table

import (
	"errors"
	"fmt"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// This file derives the columns of a Parquet file from its schema and its metadata.

func newParquetFile(f *parquet.File, o Options) (_ *parquetFile, err error) {
	features, _ := f.Lookup("huggingface")
	p := &parquetFile{file: f, features: featuresOf(features), categorical: map[int]bool{}}
	metadata, _ := f.Lookup("ARROW:schema")
	schema := arrowSchemaOf(metadata)
	var head [][]byte
	for i, c := range f.Root().Columns() {
		writerOf := valueWriterOf
		if o.typed() || !c.Leaf() {
			arrow, err := schema.typeOf(i)
			if err != nil {
				return nil, fmt.Errorf("column %s: %w", c.Name(), err)
			}
			writerOf = func(t parquet.Type) valueWriter { return typedWriterOf(t, arrow) }
			p.categorical[i] = arrow.categorical
		}
		if !numerics.RoundedDecimals.In(o.Numerics) {
			writerOf = withExactDecimals(writerOf)
		}
		column := &parquetColumn{json: o.JSONFields}
		column.root = column.newNode(c, writerOf)
		if c.Leaf() && p.features[c.Name()].Names != nil && !o.JSONFields && !numerics.UndeclaredTypes.In(o.Numerics) {
			column.root.write = withoutLabel(column.root.write)
		}
		column.strings = c.Leaf() && isString(c.Type()) && !o.JSONFields && p.features[c.Name()].Names == nil
		p.columns, p.builders = append(p.columns, column), append(p.builders, &column.Builder)
		name := c.Name()
		if strings.HasPrefix(name, "__index_level_") { // the row names of pandas
			name = ""
		}
		head = append(head, []byte(name))
	}
	if len(head) == 0 {
		return nil, errors.New("the Parquet file has no columns")
	}
	p.names, err = names(head, false)
	return p, err
}

// project returns a reader of some columns of p, which must not be used afterwards.
func (p *parquetFile) project(columns []GroupColumn) *parquetFile {
	some := &parquetFile{file: p.file, features: map[string]feature{}, categorical: map[int]bool{}}
	for i, c := range columns {
		column := &parquetColumn{constant: []byte(c.Constant)}
		if c.Index >= 0 {
			column, some.categorical[i] = p.columns[c.Index], p.categorical[c.Index]
			some.features[c.Name] = p.features[p.names[c.Index]]
		}
		some.names, some.columns = append(some.names, c.Name), append(some.columns, column)
		some.builders = append(some.builders, &column.Builder)
	}
	return some
}

// describe sets the columns of t.
func (p *parquetFile) describe(t *Table) {
	t.columns, t.width, t.format = p.names, len(p.names), cellFormat
	t.hasNulls, t.features, t.categorical = true, p.features, p.categorical
}
