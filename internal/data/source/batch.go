package source

import (
	"context"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/data/columnar"
)

// A Batch holds some columns of some rows of a table.
type Batch struct {
	Rows    []int
	Columns []columnar.Column // in the order in which they were asked for
}

// The limits on the number of fields in a batch. The rows of a text are interned, which needs a hash table for each
// column at once.
const (
	batchFields     = 3 << 20
	textBatchFields = 512 << 10
)

// RowsPerTask returns the number of rows for a parallel task that reads so many columns in batches. The more rows a
// batch has, the more of them share a value.
func RowsPerTask(columns int) int { return max(1<<10, min(1<<17, 3*batchFields/max(1, columns))) }

// batchReader holds the memory of a [Batch].
type batchReader struct {
	Batch
	gatherer  columnar.Gatherer
	interners []columnar.Interner
	fields    [][]byte
}

func newBatchReaders() *sync.Pool { return &sync.Pool{New: func() any { return new(batchReader) }} }

// joinedReaders serves all results of [Join], each of which is often read only once. Other tables have pools of their
// own, since a reader keeps pointers into a table's mapped files.
var joinedReaders = newBatchReaders()

// EachBatch calls use with the given columns of the rows of a table, which must be in file order. A batch is valid only
// during the call. EachBatch stops at the first error.
func (r *Records) EachBatch(ctx context.Context, rows, columns []int, use func(*Batch) error) error {
	b := r.batchReaders.Get().(*batchReader)
	defer r.batchReaders.Put(b)
	b.Columns = slices.Grow(b.Columns[:0], len(columns))[:len(columns)]
	b.interners = slices.Grow(b.interners[:0], len(columns))[:len(columns)]
	for ; len(rows) > 0; rows = rows[len(b.Rows):] {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !b.gather(r, rows, columns) {
			if err := b.intern(r, rows, columns); err != nil {
				return err
			}
		}
		for k := 0; r.Clean != nil && k < len(columns); k++ {
			r.clean(columns[k], &b.Columns[k])
		}
		if err := use(&b.Batch); err != nil {
			return err
		}
	}
	return nil
}

// clean applies r.Clean to the values of column at.
func (r *Records) clean(at int, c *columnar.Column) {
	if c.Numbers != nil && r.CleanNumbers != nil {
		r.CleanNumbers(at, c.Numbers)
		return
	}
	c.Replace(func(value []byte) []byte { return r.Clean(at, value) })
}

// EachOf is like [Records.Each] for a caller that reads only the fields of some columns. It saves printing the numbers
// of the others, if the rows are in file order.
func (r *Records) EachOf(ctx context.Context, rows, columns []int, use func(row int, fields [][]byte) error) error {
	if len(rows) == 0 || !r.isByColumn(rows[0]) || !slices.IsSorted(rows) {
		return r.Each(ctx, rows, use)
	}
	fields := make([][]byte, len(r.Header))
	return r.EachBatch(ctx, rows, columns, func(b *Batch) error {
		for i, row := range b.Rows {
			for k, at := range columns {
				fields[at] = b.Columns[k].Field(i)
			}
			if err := use(row, fields); err != nil {
				return err
			}
		}
		return nil
	})
}

// isByColumn reports whether a row is in a file that is stored by column.
func (r *Records) isByColumn(row int) bool {
	p, at := r.locate(row)
	file, isTable := p.rowReader.(*tableFile)
	return isTable && file.Block(at) != nil
}

// gather fills the batch with the first rows, if they are stored by column. It reports whether they are.
func (b *batchReader) gather(r *Records, rows, columns []int) bool {
	p, at := r.locate(rows[0])
	file := p.rowReader.(*tableFile)
	block := file.Block(at)
	if block == nil || r.filter.Prunes() {
		return false
	}
	first := p.firstRow + block.First
	n, _ := slices.BinarySearch(rows, first+block.Rows)
	fields := batchFields
	hasParts := slices.ContainsFunc(columns, func(at int) bool { return at >= r.OwnColumns() })
	if hasParts {
		fields = textBatchFields
	}
	b.Rows = rows[:min(n, block.BatchRows(), 1+fields/max(1, len(columns)))]
	b.gatherer.Select(b.Rows, first)
	for k, at := range columns {
		if at < r.OwnColumns() {
			b.gatherColumn(&b.Columns[k], p, block, at)
		}
	}
	for i, next := 0, r.OwnColumns(); hasParts && i < len(r.spread); i++ {
		var whole columnar.Column // its parts keep its memory
		b.gatherColumn(&whole, p, block, r.spread[i].at)
		b.internParts(&whole, &r.spread[i], next, columns)
		next += r.spread[i].Width()
	}
	return true
}

// gatherColumn fills dst with the selected rows of a block, in column at of the table.
func (b *batchReader) gatherColumn(dst *columnar.Column, p *part, block *columnar.Block, at int) {
	switch own, file := p.column(at), p.rowReader.(*tableFile); {
	case own < 0:
		dst.Repeat(nil, len(b.Rows))
	case own >= file.stored():
		dst.Repeat(file.values[own-file.stored()], len(b.Rows))
	default:
		b.gatherer.Gather(dst, &block.Chunks[own])
	}
	if renumber := p.renumber[at]; renumber != nil {
		dst.Replace(renumber)
	}
}

// internParts fills those of the columns that are parts of whole. Its first part is column first of the table.
func (b *batchReader) internParts(whole *columnar.Column, s *spreadColumn, first int, columns []int) {
	var parts []int // indices in the batch
	end := first + s.Width()
	for k, at := range columns {
		if first <= at && at < end {
			b.interners[k].Reset(&b.Columns[k], len(b.Rows))
			parts = append(parts, k)
		}
	}
	for i := 0; parts != nil && i < len(b.Rows); i++ {
		b.fields = s.Append(b.fields[:0], whole.Field(i))
		for _, k := range parts {
			b.interners[k].Add(b.fields[columns[k]-first])
		}
	}
}

// intern fills the batch with the first rows, whose fields it reads one by one.
func (b *batchReader) intern(r *Records, rows, columns []int) (err error) {
	b.Rows = rows[:min(len(rows), columnar.MaxRows, 1+textBatchFields/max(1, len(columns)))]
	for k := range columns {
		b.interners[k].Reset(&b.Columns[k], len(b.Rows))
	}
	for _, row := range b.Rows {
		if b.fields, err = r.rawFields(row, b.fields); err != nil {
			return err
		}
		for k, i := range columns {
			b.interners[k].Add(b.fields[i])
		}
	}
	return nil
}
