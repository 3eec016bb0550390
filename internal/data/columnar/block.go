package columnar

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"unsafe"

	"github.com/dlnode/dlnode/internal/data/buffer"
)

// A Block holds consecutive rows of a table.
type Block struct {
	First  int // the number of its first row in the table
	Rows   int
	Chunks []Chunk // one for each column
}

// A Chunk is a column of a [Block]. It consists of bytes, so that it can lie in a memory-mapped file.
type Chunk struct {
	index   []byte // for each row, the number of its value as a uint16 in the processor's byte order
	offsets []byte // where each value begins in text, and where the last one ends, each as a uint32
	text    []byte
}

// Field returns the field of row i of the block.
func (c *Chunk) Field(i int) []byte { return c.value(binary.NativeEndian.Uint16(c.index[2*i:])) }

func (c *Chunk) value(k uint16) []byte {
	bounds := binary.LittleEndian.Uint64(c.offsets[4*int(k):])
	begin, end := uint32(bounds), uint32(bounds>>32)
	return c.text[begin:end:end]
}

// NumValues returns the number of values, of which some may be in no row.
func (c *Chunk) NumValues() int { return len(c.offsets)/4 - 1 }

// Text returns the concatenated values.
func (c *Chunk) Text() []byte { return c.text }

// A Gatherer selects rows of the chunks of a block.
type Gatherer struct {
	rows  []uint16            // of the block, in ascending order
	slots [MaxRows + 1]uint16 // for each value of a chunk, 1 + its index in the column, or 0
}

// Select sets the rows, which must be distinct and in ascending order. The first row of the block has the number first.
func (g *Gatherer) Select(rows []int, first int) {
	g.rows = slices.Grow(g.rows[:0], len(rows))
	for _, row := range rows {
		g.rows = append(g.rows, uint16(row-first))
	}
}

// Gather fills dst with the selected rows of a chunk.
func (g *Gatherer) Gather(dst *Column, c *Chunk) {
	index, from := slices.Grow(dst.Index[:0], len(g.rows))[:len(g.rows)], c.index
	if len(from) == 2*len(index) { // all rows are selected
		copy(bytesOf(index), from)
	} else {
		for i, row := range g.rows {
			at := 2 * int(row)
			index[i] = binary.NativeEndian.Uint16(from[at : at+2])
		}
	}
	all := c.NumValues()
	values := slices.Grow(dst.Values[:0], min(all, len(index)))
	// If there are few values, dropping the unused ones would cost more than it saves.
	if 2*all <= len(index) || usesAllInOrder(index, all) {
		values = values[:all]
		for k := range values {
			values[k] = c.value(uint16(k))
		}
		dst.Values, dst.Index = values, index
		return
	}
	for i, k := range index {
		if g.slots[k] == 0 {
			values = append(values, c.value(k))
			g.slots[k] = uint16(len(values))
		}
		index[i] = g.slots[k] - 1
	}
	clear(g.slots[:all])
	dst.Values, dst.Index = values, index
}

// usesAllInOrder reports whether each of some values is in a row, and they are in the order of their first rows.
func usesAllInOrder(index []uint16, values int) bool {
	seen, early := 0, 0
	for _, k := range index {
		early |= seen - int(k) // negative if the row skips a value
		seen = max(seen, int(k)+1)
	}
	return early >= 0 && seen == values
}

// A Builder builds a [Chunk] of at most [MaxRows] rows. Call Reset first.
type Builder struct{ Chunk }

// Reset removes all rows and values.
func (b *Builder) Reset() {
	b.index, b.offsets, b.text = b.index[:0], append(b.offsets[:0], 0, 0, 0, 0), b.text[:0]
}

// AddValue copies a value, and returns its number.
func (b *Builder) AddValue(value []byte) (k uint16, err error) {
	if len(b.text)+len(value) > math.MaxInt32 {
		return 0, errors.New("the values of consecutive rows exceed 2 GB (write smaller row groups)")
	}
	if len(value) > cap(b.text)-len(b.text) {
		if b.text, err = buffer.Grow(b.text, len(value)); err != nil {
			return 0, err
		}
	}
	b.text = append(b.text, value...)
	b.offsets = binary.LittleEndian.AppendUint32(b.offsets, uint32(len(b.text)))
	return uint16(b.NumValues() - 1), nil
}

// AddRows appends a row for each of the numbers of values.
func (b *Builder) AddRows(values ...uint16) {
	b.index = append(b.index, bytesOf(values)...)
}

// bytesOf returns the memory of some numbers of values.
func bytesOf(values []uint16) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(values))), 2*len(values))
}

// BlocksOf returns the block that some builders hold, or none if it has no rows. It is valid until they change.
func BlocksOf(columns []*Builder) []Block {
	block := Block{Rows: len(columns[0].index) / 2}
	if block.Rows == 0 {
		return nil
	}
	for _, c := range columns {
		block.Chunks = append(block.Chunks, c.Chunk)
	}
	return []Block{block}
}

// Keep removes all rows but the given ones, which are in ascending order.
func (b *Builder) Keep(rows []int) {
	for i, row := range rows {
		copy(b.index[2*i:][:2], b.index[2*row:])
	}
	b.index = b.index[:2*len(rows)]
}
