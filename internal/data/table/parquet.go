package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/parallel"
)

// This file decodes the row groups of a Parquet file into the blocks of package columnar.

const (
	parquetMagic = "PAR1"

	blockBytes  = 32 << 20 // the size of a block's pages, uncompressed
	blockFields = 4 << 20
	heapBytes   = 4 << 20 // the decoded size from which a file is kept in a temporary file
)

// parseParquet decodes a whole Parquet file. It needs in only during the call.
func (t *Table) parseParquet(ctx context.Context, in io.ReaderAt, size int64, tmp string, o Options) error {
	p, err := openParquet(in, size, o)
	if err != nil {
		return err
	}
	store := &columnar.Store{Dir: tmp, HeapBytes: heapBytes}
	const indexBytes = 2 // the least that a field takes
	if err := store.Reserve(indexBytes * min(p.file.NumRows(), maxRows) * int64(len(p.columns))); err != nil {
		return err
	}
	err = p.read(ctx, t, store, math.MaxInt)
	if err = errors.Join(err, p.close()); err != nil {
		return errors.Join(err, t.Close())
	}
	return nil
}

// parquetSize estimates the size of a Parquet file from its metadata. A field takes at least two bytes. The result is
// zero for a corrupt file, which is reported when it is read.
func parquetSize(in io.ReaderAt, size int64) Size {
	f, err := openParquetFile(in, size)
	if err != nil {
		return Size{}
	}
	s := Size{Rows: f.NumRows(), Columns: len(f.Root().Columns()), inBlocks: true}
	for _, group := range f.Metadata().RowGroups {
		s.Bytes += max(group.TotalByteSize, 2*group.NumRows*int64(s.Columns))
	}
	return s
}

// parquetFile reads the row groups of a file in order. A row group depends on no other.
type parquetFile struct {
	file     *parquet.File
	memory   pageMemory
	names    []string
	columns  []*parquetColumn
	builders []*columnar.Builder // those of the columns

	types []columnar.Type // as in Table

	sources []GroupColumn       // where each column is read from
	asLines bool                // the rule numerics.ParquetAsLines applies
	wanted  func(line int) bool // selects the rows; nil selects all

	group int   // the number of row groups that have been started
	left  int64 // the rows of the last of them that have not been read
}

func openParquet(in io.ReaderAt, size int64, o Options) (*parquetFile, error) {
	f, err := openParquetFile(in, size)
	if err != nil {
		return nil, err
	}
	all, err := newParquetFile(f, o)
	if err != nil {
		return nil, err
	}
	columns := make([]GroupColumn, len(all.names))
	for i, name := range all.names {
		columns[i] = GroupColumn{Name: name, Index: i, From: f}
		if o.Skips(name) || o.Select != nil && o.Select.NoFloats && all.types[i].FloatBits > 0 {
			columns[i].Index = -1
		}
	}
	return all.scan(columns, o), nil
}

// scan returns a reader of some columns. It takes the place of p.
func (p *parquetFile) scan(columns []GroupColumn, o Options) *parquetFile {
	some := p.project(columns)
	some.sources, some.asLines = columns, o.asLines()
	return some
}

// asLines reports whether the rows of a Parquet file are skipped or malformed as the lines of a text are.
func (o Options) asLines() bool {
	return numerics.ParquetAsLines.In(o.Numerics) && (o.Select == nil || !o.Select.AllRows)
}

// Skips reports whether a column of a Parquet file is not decoded.
func (o Options) Skips(column string) bool {
	return o.Select != nil && o.Select.Skips != nil && !o.asLines() && o.Select.Skips(column)
}

// openParquetFile reads the footer of a file.
func openParquetFile(in io.ReaderAt, size int64, options ...parquet.FileOption) (_ *parquet.File, err error) {
	defer func() {
		if r := recover(); r != nil { // the library does not validate the whole footer
			err = fmt.Errorf("the Parquet file is corrupt: %v", r)
		}
	}()
	if err := checkFooter(in, size); err != nil {
		return nil, err
	}
	options = append(options, parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true))
	f, err := parquet.OpenFile(in, size, options...)
	if err != nil {
		return nil, fmt.Errorf("reading a Parquet file: %w", err)
	}
	return f, nil
}

// done reports whether all rows have been read.
func (p *parquetFile) done() bool { return p.left <= 0 && p.group == len(p.file.RowGroups()) }

// close releases the pages that are being read.
func (p *parquetFile) close() (err error) {
	for _, c := range p.columns {
		for _, leaf := range c.leaves {
			err = errors.Join(err, leaf.close())
		}
	}
	return err
}

// read fills t with the next blocks, until they have at least size bytes or the file ends.
func (p *parquetFile) read(ctx context.Context, t *Table, store *columnar.Store, size int) (err error) {
	p.describe(t)
	t.release = store.Close
	for !p.done() && store.Bytes() < size {
		if p.left <= 0 {
			err = p.nextGroup()
		} else if err = p.readBlock(ctx, t, store.Rows(), p.blockRows(min(size, blockBytes))); err == nil {
			err = store.Add(p.builders)
		}
		if err != nil {
			return err
		}
	}
	if t.blocks, err = store.Blocks(); err == nil && t.before == 0 {
		t.warnGarbledBlock()
	}
	return err
}

// nextGroup starts the next row group.
func (p *parquetFile) nextGroup() error {
	if err := p.close(); err != nil {
		return err
	}
	group := p.file.RowGroups()[p.group]
	p.group, p.left = p.group+1, group.NumRows()
	for i, c := range p.columns {
		for _, leaf := range c.leaves {
			at := leaf.column.Index()
			if at < 0 || at >= len(group.ColumnChunks()) {
				return fmt.Errorf("the Parquet file is corrupt: row group %d lacks column %s", p.group, c.root.Name())
			}
			leaf.chunk = p.chunkOf(p.group-1, at, leaf.column, p.sources[i].From)
		}
	}
	return nil
}

// blockRows returns the number of rows for the next block, whose pages should have at most size bytes. The rest of the
// row group is divided evenly.
func (p *parquetFile) blockRows(size int) int {
	group := &p.file.Metadata().RowGroups[p.group-1]
	width := int64(len(p.columns))
	rowBytes := max(group.TotalByteSize/group.NumRows, 2*width)
	most := max(1, min(columnar.MaxRows, blockFields/width, int64(size)/rowBytes))
	blocks := (p.left-1)/most + 1
	return int((p.left-1)/blocks + 1)
}

// readBlock decodes the next rows of the row group, and leaves the valid ones in p.builders. They follow before valid
// rows of t.
func (p *parquetFile) readBlock(ctx context.Context, t *Table, before, rows int) error {
	if before+len(t.dropped)+rows > maxRows {
		return fmt.Errorf("more than %d rows", maxRows)
	}
	p.left -= int64(rows)
	var all valueTraits
	columnsPerTask := 1 + 1024/rows
	err := parallel.Chunks(ctx, p.columns, columnsPerTask, func(columns []*parquetColumn) (some valueTraits, _ error) {
		for _, c := range columns {
			if err := cmp.Or(c.read(rows, len(p.columns), p.left == 0), c.account(&p.memory)); err != nil {
				return some, err
			}
			some.add(valueTraits{c.odd, !c.blank})
		}
		return some, nil
	}, func(some valueTraits) error {
		all.add(some)
		return nil
	})
	if err == nil && (all.odd || p.asLines && !all.filled || p.wanted != nil) {
		err = p.dropInvalid(t, before, rows, all.odd)
	}
	return err
}

// valueTraits tells whether the rows of a block must be checked.
type valueTraits struct {
	odd    bool // some value may make its row malformed
	filled bool // some column has content in every row
}

func (v *valueTraits) add(o valueTraits) { v.odd, v.filled = v.odd || o.odd, v.filled || o.filled }
