package table

import (
	"bytes"
	"encoding/json"

	"github.com/parquet-go/jsonlite"
	"github.com/parquet-go/parquet-go"
)

// This file assembles the field of a row from the values of a column's leaves.

// peek returns the next value of the first leaf of a column, or a null value if there is none.
func (c *parquetNode) peek() parquet.Value {
	if len(c.leaves) == 0 {
		return parquet.Value{}
	}
	return c.leaves[0].peek()
}

// skip drops the next value of each leaf of a column.
func (c *parquetNode) skip() {
	for _, leaf := range c.leaves {
		leaf.skip()
	}
}

// skipNull is skip for a column that is null. For a list of a fixed size, DuckDB stores a null for each element.
func (c *parquetNode) skipNull() {
	continues := func(v parquet.Value) bool {
		return v.RepetitionLevel() > c.MaxRepetitionLevel() && v.DefinitionLevel() < c.MaxDefinitionLevel()
	}
	for _, leaf := range c.leaves {
		leaf.skip()
		for !leaf.flat && continues(leaf.peek()) {
			leaf.skip()
		}
	}
}

// appendCell appends the next field of a top-level column. A struct {bytes, path}, which is how Hugging Face stores a
// file, becomes a data URL, or the path if the bytes are missing. Other nested values become JSON.
func (p *parquetColumn) appendCell(b []byte, c *parquetNode) []byte {
	switch v := c.peek(); {
	case p.json && c.nanIsNull && !c.Repeated() && !v.IsNull() && len(c.write(nil, v)) == 0: // a missing value
		c.skip()
		return b
	case p.json && (c.Repeated() || v.DefinitionLevel() >= c.MaxDefinitionLevel()):
	case c.isFile() && !v.IsNull():
		b = appendDataURL(b, shortened(v).ByteArray())
		c.children[0].skip()
		p.appendJSON(nil, c.children[1]) // skips the path
		return b
	case c.isFile():
		c.children[0].skip()
		return p.appendCell(b, c.children[1])
	case !c.Repeated() && v.DefinitionLevel() < c.MaxDefinitionLevel():
		c.skipNull()
		return b
	case c.Leaf() && !c.Repeated():
		c.skip()
		return c.write(b, shortened(v))
	}
	return p.appendJSON(b, c)
}

func (c *parquetNode) isFile() bool {
	return len(c.children) == 2 && !c.Repeated() && c.children[0].Name() == "bytes" && c.children[1].Name() == "path" &&
		c.children[0].Leaf() && c.children[0].Type().Kind() == parquet.ByteArray
}

// appendJSON assembles the next value of a column from its definition and repetition levels (Melnik et al., "Dremel",
// section 4).
func (p *parquetColumn) appendJSON(b []byte, c *parquetNode) []byte {
	switch absent := c.peek().DefinitionLevel() < c.MaxDefinitionLevel(); {
	case absent && c.Repeated():
		c.skip()
		return append(b, "[]"...)
	case absent:
		c.skipNull()
		return append(b, "null"...)
	case !c.Repeated():
		return p.appendElement(b, c)
	}
	b = p.appendElement(append(b, '['), c)
	for c.peek().RepetitionLevel() == c.MaxRepetitionLevel() {
		b = p.appendElement(append(b, ','), c)
		b = p.truncate(b)
		if p.excess > MaxRow { // far beyond the limit, the row ends the file
			for _, leaf := range p.leaves {
				leaf.values, leaf.err = nil, errLongList
			}
		}
	}
	return append(b, ']')
}

// shortened cuts a string that makes its row malformed in any case, so that its copies stay small.
func shortened(v parquet.Value) parquet.Value {
	const longest = 4 * MaxRow // leaves a margin, since each run of line breaks becomes one space
	if v.Kind() != parquet.ByteArray || len(v.ByteArray()) <= longest {
		return v
	}
	return parquet.ByteArrayValue(v.ByteArray()[:longest])
}

// truncate shortens a field whose row is malformed, since it is too long.
func (p *parquetColumn) truncate(b []byte) []byte {
	kept := min(len(b), MaxRow+1)
	p.excess += len(b) - kept
	return b[:kept]
}

// appendElement appends one occurrence of a column as JSON.
func (p *parquetColumn) appendElement(b []byte, c *parquetNode) []byte {
	if c.Leaf() {
		v := c.peek()
		c.skip()
		if v.IsNull() {
			return append(b, "null"...)
		}
		text := c.write(nil, shortened(v))
		if c.nanIsNull && len(text) == 0 {
			return append(b, "null"...)
		}
		if v.Kind() != parquet.ByteArray && json.Valid(text) {
			return append(b, text...)
		}
		return jsonlite.AppendQuote(b, string(text))
	}
	if c.wrapper {
		return p.appendJSON(b, c.children[0])
	}
	b = append(b, '{')
	for _, child := range c.children {
		if p.json && !child.Repeated() && child.peek().DefinitionLevel() < child.MaxDefinitionLevel() {
			// The field is one of other rows.
			child.skipNull()
			continue
		}
		b = p.appendJSON(append(jsonlite.AppendQuote(b, child.key), ':'), child)
		b = append(p.truncate(b), ',')
	}
	return append(bytes.TrimSuffix(b, []byte{','}), '}')
}
