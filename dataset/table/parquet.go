package table

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/parquet-go/jsonlite"
	"github.com/parquet-go/parquet-go"
)

// parseParquet finds the rows of a Parquet file, which needs no layout.
func (t *Table) parseParquet(ctx context.Context, b []byte, o Options) error {
	p, err := openParquet(bytes.NewReader(b), int64(len(b)), o)
	if err != nil {
		return err
	}
	return errors.Join(p.read(ctx, t, math.MaxInt), p.rows.Close())
}

// parquetSize estimates the size of a Parquet file from its metadata. A field takes at least two bytes of text. The result is zero
// for a corrupt file, which is reported when it is read.
func parquetSize(in io.ReaderAt, size int64) Size {
	f, err := parquet.OpenFile(in, size, parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true))
	if err != nil {
		return Size{}
	}
	s := Size{Rows: f.NumRows(), Columns: len(f.Root().Columns()), inMemory: true}
	for _, group := range f.Metadata().RowGroups {
		s.Bytes += max(group.TotalByteSize, 2*group.NumRows*int64(s.Columns))
	}
	return s
}

// parquetFile converts the rows of a Parquet file to cellFormat.
type parquetFile struct {
	names   []string
	columns []*parquetColumn
	rows    parquet.Rows
	json    bool              // as Options.JSONFields
	done    bool              // all rows have been read
	values  [][]parquet.Value // for each leaf column, the values of the current row that have not been written

	features string // as in Table
}

// parquetColumn is a column, or a part of a nested one.
type parquetColumn struct {
	*parquet.Column
	children   []*parquetColumn
	first, end int         // range of its leaf columns
	write      valueWriter // of a leaf
}

func openParquet(in io.ReaderAt, size int64, o Options) (*parquetFile, error) {
	f, err := parquet.OpenFile(in, size, parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true))
	if err != nil {
		return nil, fmt.Errorf("reading a Parquet file: %w", err)
	}
	p := &parquetFile{json: o.JSONFields}
	p.features, _ = f.Lookup("huggingface")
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
		}
		p.columns = append(p.columns, p.newColumn(c, writerOf))
		name := c.Name()
		if strings.HasPrefix(name, "__index_level_") { // the row names of pandas
			name = ""
		}
		head = append(head, []byte(name))
	}
	if p.names, err = names(head, false); err != nil {
		return nil, err
	}
	p.rows = parquet.MultiRowGroup(f.RowGroups()...).Rows()
	return p, nil
}

// newColumn returns the tree of a column, and adds its leaves to p.values.
func (p *parquetFile) newColumn(c *parquet.Column, writerOf func(parquet.Type) valueWriter) *parquetColumn {
	tree := &parquetColumn{Column: c, first: len(p.values)}
	if c.Leaf() {
		tree.write, p.values = writerOf(c.Type()), append(p.values, nil)
	}
	for _, child := range c.Columns() {
		tree.children = append(tree.children, p.newColumn(child, writerOf))
	}
	tree.end = len(p.values)
	return tree
}

// read fills t with the next rows, until their text has at least size bytes or the file ends.
func (p *parquetFile) read(ctx context.Context, t *Table, size int) (err error) {
	defer func() {
		if r := recover(); r != nil { // the library does not validate all pages
			err = fmt.Errorf("the Parquet file is corrupt: %v", r)
		}
	}()
	var out cells
	var cell []byte
	for rows := make([]parquet.Row, 64); !p.done && len(out.text) < size; {
		n, err := p.rows.ReadRows(rows)
		if p.done = err == io.EOF; err != nil && !p.done || ctx.Err() != nil {
			return fmt.Errorf("reading a Parquet file: %w", errors.Join(err, ctx.Err()))
		}
		for _, row := range rows[:n] {
			for i, values := range row.Range {
				p.values[i] = values
			}
			for _, c := range p.columns {
				cell = p.appendCell(cell[:0], c)
				out.add(cell)
			}
			out.endRow()
		}
		if out.err != nil {
			return out.err
		}
	}
	t.columns, t.format, t.text = p.names, cellFormat, out.text
	t.features = p.features
	err = t.findRows(ctx)
	if t.before == 0 {
		t.warnGarbled()
	}
	return err
}

// peek returns the next value of the first leaf of a column, or a null value if there is none.
func (p *parquetFile) peek(c *parquetColumn) parquet.Value {
	if c.first == c.end || len(p.values[c.first]) == 0 {
		return parquet.Value{}
	}
	return p.values[c.first][0]
}

// skip drops the next value of each leaf of a column.
func (p *parquetFile) skip(c *parquetColumn) {
	for i, values := range p.values[c.first:c.end] {
		p.values[c.first+i] = values[min(1, len(values)):]
	}
}

// appendCell appends the field of a top-level column. A struct {bytes, path}, which is how Hugging Face stores a file, becomes a data
// URL, or the path if the bytes are missing. Other nested values become JSON.
func (p *parquetFile) appendCell(b []byte, c *parquetColumn) []byte {
	switch v := p.peek(c); {
	case p.json && (c.Repeated() || v.DefinitionLevel() >= c.MaxDefinitionLevel()):
	case c.isFile() && !v.IsNull():
		return appendDataURL(b, v.ByteArray())
	case c.isFile():
		return p.appendCell(b, c.children[1])
	case !c.Repeated() && v.DefinitionLevel() < c.MaxDefinitionLevel():
		return b
	case c.Leaf() && !c.Repeated():
		return c.write(b, v)
	}
	return p.appendJSON(b, c)
}

func (c *parquetColumn) isFile() bool {
	return len(c.children) == 2 && !c.Repeated() && c.children[0].Name() == "bytes" && c.children[1].Name() == "path" &&
		c.children[0].Leaf() && c.children[0].Type().Kind() == parquet.ByteArray
}

// appendJSON assembles the next value of a column from its definition and repetition levels (Melnik et al., "Dremel", section 4).
func (p *parquetFile) appendJSON(b []byte, c *parquetColumn) []byte {
	switch absent := p.peek(c).DefinitionLevel() < c.MaxDefinitionLevel(); {
	case absent && c.Repeated():
		p.skip(c)
		return append(b, "[]"...)
	case absent:
		p.skip(c)
		return append(b, "null"...)
	case !c.Repeated():
		return p.appendElement(b, c)
	}
	b = p.appendElement(append(b, '['), c)
	for p.peek(c).RepetitionLevel() == c.MaxRepetitionLevel() {
		b = p.appendElement(append(b, ','), c)
	}
	return append(b, ']')
}

// appendElement appends one occurrence of a column as JSON.
func (p *parquetFile) appendElement(b []byte, c *parquetColumn) []byte {
	if c.Leaf() {
		v := p.peek(c)
		p.skip(c)
		if v.IsNull() {
			return append(b, "null"...)
		}
		text := c.write(nil, v)
		if v.Kind() != parquet.ByteArray && json.Valid(text) {
			return append(b, text...)
		}
		return jsonlite.AppendQuote(b, string(text))
	}
	if len(c.children) == 1 && (c.children[0].Repeated() || c.Repeated() && c.Name() == "list") { // the groups that wrap a list
		return p.appendJSON(b, c.children[0])
	}
	b = append(b, '{')
	for _, child := range c.children {
		if p.json && !child.Repeated() && p.peek(child).DefinitionLevel() < child.MaxDefinitionLevel() { // a field of other rows
			p.skip(child)
			continue
		}
		b = append(p.appendJSON(append(jsonlite.AppendQuote(b, child.Name()), ':'), child), ',')
	}
	return append(bytes.TrimSuffix(b, []byte{','}), '}')
}
