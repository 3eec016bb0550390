package table

import (
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
)

// This file finds rows within a row group, and passes over the others.

// skipRows passes over the first rows of a row group, which must have more.
func (p *parquetFile) skipRows(rows int) error {
	for i := 0; rows > 0 && i < len(p.columns); i++ {
		if err := p.columns[i].skipRows(rows, len(p.columns), p.blockRows(blockBytes)); err != nil {
			return err
		}
	}
	p.left -= int64(rows)
	return nil
}

// skipRows passes over the first rows of a column. A nested column is read in blocks of some size, since the headers of
// its pages do not count rows.
func (p *parquetColumn) skipRows(rows, width, block int) (err error) {
	if len(p.leaves) != 1 || !p.leaves[0].flat {
		for ; rows > 0 && p.root != nil && err == nil; rows -= block {
			err = p.read(min(rows, block), width, false)
		}
		return err
	}
	defer recoverCorrupt(&err)
	leaf := p.leaves[0]
	leaf.numeric, leaf.chunk.unwanted = p.numeric, rows
	for left := &leaf.chunk.unwanted; *left > 0; {
		if err := p.checkLeaves(true); err != nil {
			return err
		}
		entries, values := min(*left, len(leaf.entries)), min(*left, len(leaf.values))
		leaf.entries, leaf.values = leaf.entries[entries:], leaf.values[values:]
		*left -= entries + values
	}
	return nil
}

// recoverCorrupt turns a panic into an error, since the library does not validate all pages. It must be deferred.
func recoverCorrupt(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("the Parquet file is corrupt: %v", r)
	}
}

// HasTimestamps reports whether a column has the type of a timestamp. Those that Spark writes have no bounds.
func (f *Footer) HasTimestamps(column int) bool {
	c := fileOf(f).Root().Columns()[column]
	if !c.Leaf() {
		return false
	}
	perSecond, _ := timestampOf(c.Type())
	return perSecond > 0
}

// EachDay calls use with the value of each row in a column of a row group, spelled as by [Footer.Bounds]. It is for a
// caller that needs only the day of a timestamp, which may be replaced by another of the same day in UTC. Nulls and the
// values of a nested column are empty. A value is valid during the call.
func (f *Footer) EachDay(group int, c GroupColumn, use func(row int, value []byte)) (err error) {
	column, rows := fileOf(f).Root().Columns()[c.Index], f.Rows()[group]
	if !column.Leaf() || column.Repeated() {
		for row := range rows {
			use(row, nil)
		}
		return nil
	}
	p, err := newParquetFile(fileOf(f), f.options)
	if err != nil {
		return err
	}
	from := f.withReaders(group, []GroupColumn{c})[0].From
	leaf := &parquetLeaf{column: column, chunk: p.chunkOf(group, f.leaves[c.Index], column, from)}
	defer func() { err = errors.Join(err, leaf.close()) }()
	defer recoverCorrupt(&err)
	spell := daySpeller(column.Type())
	for row := range rows {
		if !leaf.fill() {
			if leaf.err == io.EOF {
				return fmt.Errorf("the Parquet file is corrupt: column %s does not fit its row group", c.Name)
			}
			return leaf.err
		}
		use(row, spell(leaf.values[0]))
		leaf.skip()
	}
	return nil
}

// daySpeller returns a function that spells values for [Footer.EachDay]. It reuses the text while the day is the same.
func daySpeller(t parquet.Type) func(parquet.Value) []byte {
	const secondsPerDay = 86400
	write := valueWriterOf(t)
	perSecond, _ := timestampOf(t)
	var text []byte
	var last int64
	return func(v parquet.Value) []byte {
		var day int64 // identifies the day if it is positive
		switch {
		case v.IsNull():
			return nil
		case v.Kind() == parquet.Int96:
			day = int64(v.Int96()[2])
		case v.Kind() == parquet.Int32:
			day = int64(v.Int32())
		case v.Kind() == parquet.Int64:
			day = v.Int64() / max(1, secondsPerDay*perSecond)
		}
		if day <= 0 || day != last {
			text, last = write(text[:0], v), day
		}
		return text
	}
}
