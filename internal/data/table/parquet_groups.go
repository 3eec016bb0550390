package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// This file reads single row groups of a Parquet file whose bytes the caller downloads.

// A Footer describes the row groups of a Parquet file. It is safe for concurrent use.
type Footer struct {
	name    string
	size    int64
	file    any // see fileOf
	options Options
	columns []string
	leaves  []int // the index of the first leaf of each column, and then the number of leaves
}

// fileOf returns the library's description of the file.
//
// Go compiles the library's generic Thrift types again in each package that reaches them through a field, a method or
// an inlined function, which takes a second. So no exported type of this package mentions them.
func fileOf(f *Footer) *parquet.File { return f.file.(*parquet.File) }

// ParseFooter parses the end of a Parquet file of the given size. tail must include the whole footer. name is the
// file name for messages.
func ParseFooter(name string, size int64, tail []byte, o Options) (*Footer, error) {
	file, err := openParquetFile(shifted{tail, size - int64(len(tail))}, size, parquet.SkipMagicBytes(true))
	if err != nil {
		return nil, err
	}
	p, err := newParquetFile(file, o)
	if err != nil {
		return nil, err
	}
	f := &Footer{name: name, size: size, file: file, options: o, columns: p.names, leaves: []int{0}}
	for i, c := range p.columns {
		f.leaves = append(f.leaves, f.leaves[i]+len(c.leaves))
	}
	return f, f.check()
}

// check returns an error unless each row group has all columns, and lies within the file.
func (f *Footer) check() error {
	for g, group := range fileOf(f).Metadata().RowGroups {
		if len(group.Columns) != f.leaves[len(f.columns)] || group.NumRows < 0 || group.NumRows > maxRows {
			return fmt.Errorf("the Parquet file is corrupt: row group %d does not fit its schema", g+1)
		}
		for i := range f.columns {
			if off, n := f.Extent(g, i); off < 0 || n < 0 || n > f.size-off {
				return fmt.Errorf("the Parquet file is corrupt: row group %d lies outside the file", g+1)
			}
		}
	}
	return nil
}

// shifted holds the bytes of a file from an offset on.
type shifted struct {
	content []byte
	off     int64
}

func (s shifted) ReadAt(dst []byte, off int64) (int, error) {
	if off < s.off {
		return 0, io.ErrUnexpectedEOF
	}
	return bytes.NewReader(s.content).ReadAt(dst, off-s.off)
}

// Columns returns the names of the columns.
func (f *Footer) Columns() []string { return f.columns }

// Rows returns the number of rows in each row group.
//
//go:noinline
func (f *Footer) Rows() (rows []int) { // not inlined: see fileOf
	for _, group := range fileOf(f).Metadata().RowGroups {
		rows = append(rows, int(group.NumRows))
	}
	return rows
}

// Extent returns the n bytes of the file, from off on, that hold a column of a row group.
func (f *Footer) Extent(group, column int) (off, n int64) {
	chunks := fileOf(f).Metadata().RowGroups[group].Columns[f.leaves[column]:f.leaves[column+1]]
	if len(chunks) == 0 {
		return 0, 0
	}
	off, end := int64(math.MaxInt64), int64(0)
	for _, c := range chunks {
		begin := cmp.Or(c.MetaData.DictionaryPageOffset, c.MetaData.DataPageOffset)
		off, end = min(off, begin), max(end, begin+c.MetaData.TotalCompressedSize)
	}
	return off, end - off
}

// Bounds returns the least and the greatest value of a column in a row group, as text, if the footer has them.
func (f *Footer) Bounds(group, column int) (low, high string, ok bool) {
	if !fileOf(f).Root().Columns()[column].Leaf() {
		return "", "", false
	}
	defer func() {
		if recover() != nil { // the library does not validate the lengths of the values
			ok = false
		}
	}()
	chunk := fileOf(f).RowGroups()[group].ColumnChunks()[f.leaves[column]].(*parquet.FileColumnChunk)
	least, greatest, ok := chunk.Bounds()
	if !ok {
		return "", "", false
	}
	write := valueWriterOf(chunk.Type())
	return string(write(nil, least)), string(write(nil, greatest)), true
}

// Nulls returns the number of nulls that the footer states for a column in a row group. It is 0 for a nested column.
func (f *Footer) Nulls(group, column int) int {
	if !fileOf(f).Root().Columns()[column].Leaf() {
		return 0
	}
	chunk := fileOf(f).RowGroups()[group].ColumnChunks()[f.leaves[column]].(*parquet.FileColumnChunk)
	return int(max(0, min(chunk.NullCount(), maxRows)))
}

// A GroupColumn is a column for [Footer.Read].
type GroupColumn struct {
	Name     string
	Index    int    // in [Footer.Columns], or -1 if the file lacks the column
	Content  []byte // the bytes of its [Footer.Extent]
	Constant string // the value in every row, if the file lacks the column

	From io.ReaderAt // the whole file, from which the pages are read instead of Content; may be nil
}

// withReaders returns a copy of some columns of a row group, in which From is set.
func (f *Footer) withReaders(group int, columns []GroupColumn) []GroupColumn {
	columns = slices.Clone(columns)
	for i, c := range columns {
		if c.From == nil && c.Index >= 0 {
			off, _ := f.Extent(group, c.Index)
			columns[i].From = shifted{c.Content, off}
		}
	}
	return columns
}

// Read decodes some columns of a row group, at least one of which must be in the file. It calls use with consecutive
// rows, in tables that are valid during the call. The line of a row is its number in the file, from 1. Unless wanted is
// nil, the tables have only the rows whose lines it accepts, and stay valid.
func (f *Footer) Read(
	ctx context.Context, group int, columns []GroupColumn, wanted func(line int) bool, use func(*Table) error,
) (err error) {
	return f.ReadRows(ctx, group, 0, f.Rows()[group], columns, wanted, use)
}

// ReadRows is like [Footer.Read] for the rows [lo, hi) of the row group, which count from 0. Of a column that is not
// nested, it decodes only the pages with those rows.
func (f *Footer) ReadRows(
	ctx context.Context, group, lo, hi int, columns []GroupColumn, wanted func(line int) bool, use func(*Table) error,
) (err error) {
	all, err := newParquetFile(fileOf(f), f.options)
	if err != nil {
		return err
	}
	p := all.scan(f.withReaders(group, columns), f.options)
	p.group, p.wanted = group, wanted
	defer func() { err = errors.Join(err, p.close()) }()
	if err := p.nextGroup(); err != nil {
		return err
	}
	if !slices.ContainsFunc(columns, func(c GroupColumn) bool { return c.Index >= 0 }) {
		return errors.New("the file has none of the table's columns")
	}
	defer reuseBuffers(p.columns)()
	if err := p.skipRows(lo); err != nil {
		return err
	}
	rows, before := f.Rows(), lo
	for _, n := range rows[:group] {
		before += n
	}
	for after := rows[group] - hi; int(p.left) > after; {
		t := &Table{name: f.name, version: f.options.Numerics, before: before, listAll: true}
		p.describe(t)
		n := min(p.blockRows(blockBytes), int(p.left)-after)
		if err := p.readBlock(ctx, t, 0, n); err != nil {
			return err
		}
		t.blocks = columnar.BlocksOf(p.builders)
		if err := use(t); err != nil {
			return err
		}
		if wanted != nil { // the table keeps their memory
			for _, b := range p.builders {
				*b = columnar.Builder{}
			}
		}
		before += n
	}
	return nil
}

// spareBuffers holds the memory of the columns of row groups that have been read, as *[]columnBuffers.
var spareBuffers = sync.Pool{New: func() any { return new([]columnBuffers) }}

// reuseBuffers gives some columns the memory of an earlier row group, until release is called.
func reuseBuffers(columns []*parquetColumn) (release func()) {
	spare := spareBuffers.Get().(*[]columnBuffers)
	for i := range min(len(columns), len(*spare)) {
		columns[i].columnBuffers = (*spare)[i]
	}
	return func() {
		*spare = (*spare)[:0]
		for _, c := range columns {
			*spare = append(*spare, c.columnBuffers)
		}
		spareBuffers.Put(spare)
	}
}
