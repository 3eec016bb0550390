package table

import (
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/parquetout"
)

// This file reads the values of a Parquet column as they are stored, to copy them to another file.

// StoredType returns the type in which a column is stored, or nil if it can only hold nulls.
func (f *Footer) StoredType(column int) *parquetout.Type {
	metadata, _ := fileOf(f).Lookup("ARROW:schema")
	columns := fileOf(f).Root().Columns()
	return parquetout.TypeOf(columns[column], copyArrowField(arrowSchemaOf(metadata), column, len(columns)))
}

// Copy returns the values of a column in a row group, as those of a type that includes its [Footer.StoredType].
func (f *Footer) Copy(group int, c GroupColumn, as *parquetout.Type) parquetout.Source {
	root := fileOf(f).Root().Columns()[c.Index]
	rows := fileOf(f).Metadata().RowGroups[group].NumRows
	r := &columnCopier{name: c.Name, packer: parquetout.PackerOf(root, as), left: rows}
	file := &parquetFile{file: fileOf(f)}
	in := f.withReaders(group, []GroupColumn{c})[0].From
	for _, leaf := range leafColumns(root) {
		chunk := file.chunkOf(group, leaf.Index(), leaf, in)
		r.leaves = append(r.leaves, &parquetLeaf{column: leaf, chunk: chunk, flat: leaf == root && !leaf.Repeated()})
	}
	return r
}

func leafColumns(c *parquet.Column) (leaves []*parquet.Column) {
	if c.Leaf() {
		return []*parquet.Column{c}
	}
	for _, child := range c.Columns() {
		leaves = append(leaves, leafColumns(child)...)
	}
	return leaves
}

// columnCopier is the result of [Footer.Copy].
type columnCopier struct {
	name   string
	packer parquetout.Packer
	leaves []*parquetLeaf
	left   int64 // rows

	// An entry of a flat column's dictionary is packed once.
	entries []packedEntry
	packed  []byte
}

// A packedEntry locates an entry in columnCopier.packed. It is zero until a row has the entry.
type packedEntry struct{ begin, end int }

var errMisfit = errors.New("the Parquet file is corrupt: the values do not fit the row group")

func (r *columnCopier) AppendRow(b []byte) (_ []byte, err error) {
	defer func() {
		if cause := recover(); cause != nil { // the library does not validate all pages
			err = fmt.Errorf("the Parquet file is corrupt: %v", cause)
		}
	}()
	r.left--
	if len(r.leaves) == 1 && r.leaves[0].fill() && len(r.leaves[0].entries) > 0 {
		return r.appendEntry(b, r.leaves[0])
	}
	for i := range r.leaves {
		if b, err = r.appendLeaf(b, i); err != nil {
			return nil, fmt.Errorf("column %s: %w", r.name, err)
		}
	}
	return b, nil
}

// appendEntry appends the next row of a flat column, which refers to its dictionary.
func (r *columnCopier) appendEntry(b []byte, leaf *parquetLeaf) (_ []byte, err error) {
	entry, dictionary := int(leaf.entries[0]), leaf.chunk.dictionary
	leaf.entries = leaf.entries[1:]
	if entry < 0 {
		return b, nil
	}
	if r.entries == nil {
		if err := buffer.Check(16 * int64(dictionary.Len())); err != nil {
			return nil, err
		}
		r.entries = make([]packedEntry, dictionary.Len())
	}
	at := &r.entries[entry]
	if at.end == 0 {
		at.begin = len(r.packed)
		v := dictionary.Index(int32(entry)).Level(0, leaf.column.MaxDefinitionLevel(), 0)
		if r.packed, err = r.appendValue(r.packed, 0, v); err != nil {
			return nil, err
		}
		at.end = len(r.packed)
	}
	if b, err = buffer.Grow(b, at.end-at.begin); err != nil {
		return nil, err
	}
	return append(b, r.packed[at.begin:at.end]...), nil
}

func (r *columnCopier) appendValue(b []byte, leaf int, v parquet.Value) ([]byte, error) {
	b, err := buffer.Grow(b, parquetout.PackedBytes(v))
	if err != nil {
		return nil, err
	}
	return r.packer.Append(b, leaf, v), nil
}

// appendLeaf appends the values that leaf i has in the next row.
func (r *columnCopier) appendLeaf(b []byte, i int) (_ []byte, err error) {
	leaf, n := r.leaves[i], 0
	for ; leaf.fill() && len(leaf.values) > 0 && (n == 0) == (leaf.values[0].RepetitionLevel() == 0); n++ {
		v, c := leaf.values[0], leaf.column
		switch {
		case n == maxRowValues:
			return nil, errLongList
		case v.RepetitionLevel() > c.MaxRepetitionLevel(), v.DefinitionLevel() > c.MaxDefinitionLevel():
			return nil, errMisfit
		}
		if b, err = r.appendValue(b, i, v); err != nil {
			return nil, err
		}
		leaf.values = leaf.values[1:]
	}
	switch {
	case leaf.err != nil && leaf.err != io.EOF:
		return nil, leaf.err
	case n == 0, r.left == 0 && len(leaf.values) > 0:
		return nil, errMisfit
	}
	return b, nil
}

func (r *columnCopier) Close() (err error) {
	for _, leaf := range r.leaves {
		err = errors.Join(err, leaf.close())
	}
	return err
}
