package tabular

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/source"
)

// batchEncoder encodes the rows of a batch as its [Encoder] does, but each value of a column only once. Rows that have
// an invalid or doubtful field are left to the Encoder, which reports them.
type batchEncoder struct {
	*Encoder
	columns []int // the columns of the table that a batch has, in ascending order
	rowWise []int // those of them, by their index in the batch, that are encoded for each row

	batch   *source.Batch
	lookups []lookup // one for each ID column and then for each feature, as in the compact form of x
	fields  [][]byte // of the current row, by their index in the table

	// The lookups are done column by column for a few rows at a time, which stay in the processor's cache.
	tile    []float32
	first   int    // the first of these rows
	unusual uint64 // a bit for each of them that has a NaN
}

const tileRows = 64

// A lookup holds one element of x for all rows of a batch.
type lookup struct {
	index   []uint16
	encoded []float32 // for each value; NaN if it is invalid or doubtful
}

// newBatchEncoder returns an encoder for a table of width columns. The caller needs the fields of the other columns.
func newBatchEncoder(c *Encoder, width int, others []int) *batchEncoder {
	e := &batchEncoder{Encoder: c, fields: make([][]byte, width), lookups: make([]lookup, len(c.IDs)+len(c.Columns))}
	e.columns = slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.places, others))))
	for _, at := range slices.Concat(c.places[len(c.Columns):len(c.places)-len(c.IDs)], others) {
		e.rowWise = append(e.rowWise, e.inBatch(at))
	}
	return e
}

// inBatch returns the index in a batch of a column of the table.
func (e *batchEncoder) inBatch(at int) int {
	k, _ := slices.BinarySearch(e.columns, at)
	return k
}

// start encodes the values of a batch, which must have e.columns.
func (e *batchEncoder) start(b *source.Batch) {
	e.batch, e.first = b, -tileRows
	fill := func(l *lookup, at int, encode func(value []byte) float32) {
		c := &b.Columns[e.inBatch(at)]
		l.index, l.encoded = c.Index, slices.Grow(l.encoded[:0], c.NumValues())
		for _, value := range c.Values() {
			l.encoded = append(l.encoded, encode(value))
		}
	}
	for k, at := range e.places[len(e.places)-len(e.IDs):] {
		fill(&e.lookups[k], at, func(value []byte) float32 { return e.usualID(k, value) })
	}
	for k, at := range e.places[:len(e.Columns)] {
		l, c := &e.lookups[len(e.IDs)+k], &b.Columns[e.inBatch(at)]
		if c.Numbers == nil || !e.Columns[k].takesNumbers() {
			fill(l, at, func(value []byte) float32 { return e.usualFeature(k, value) })
			continue
		}
		l.index, l.encoded = c.Index, resized(l.encoded, len(c.Numbers))
		e.Columns[k].encodeNumbers(l.encoded, c.Numbers, e.usualFeature(k, nil))
	}
}

// usualID returns the index of a field of ID column k, or NaN if the field is doubtful.
func (e *batchEncoder) usualID(k int, field []byte) float32 {
	v, doubt := e.id(k, field)
	if doubt != nil {
		return float32(math.NaN())
	}
	return v
}

// usualFeature returns feature k, or NaN if the field is invalid or doubtful.
func (e *batchEncoder) usualFeature(k int, field []byte) float32 {
	v, doubt, err := e.feature(k, field)
	if doubt != nil || err != nil {
		return float32(math.NaN())
	}
	return v
}

// lookUp fills the tile with the rows from first on.
func (e *batchEncoder) lookUp(first int) {
	width, rows := len(e.lookups), min(tileRows, len(e.batch.Rows)-first)
	e.tile, e.first, e.unusual = slices.Grow(e.tile[:0], rows*width)[:rows*width], first, 0
	for k, l := range e.lookups {
		tile := e.tile[k:]
		for i, at := range l.index[first:][:rows] {
			v := l.encoded[at]
			tile[i*width] = v
			if v != v {
				e.unusual |= 1 << i
			}
		}
	}
}

// row is [Encoder.features] for row i of the batch. It sets the fields of the images and of the other columns.
func (e *batchEncoder) row(i int, x []float32, warn func(column.Warning)) error {
	if i < e.first || i >= e.first+tileRows {
		e.lookUp(i)
	}
	width := len(e.lookups)
	copy(x[len(x)-width:], e.tile[(i-e.first)*width:])
	if e.unusual>>(i-e.first)&1 != 0 {
		for k, at := range e.columns {
			e.fields[at] = e.batch.Columns[k].Field(i)
		}
		return e.features(e.fields, x, warn)
	}
	for _, k := range e.rowWise {
		e.fields[e.columns[k]] = e.batch.Columns[k].Field(i)
	}
	_, err := e.lists(e.fields, e.texts(e.fields, x, warn), warn)
	return err
}
