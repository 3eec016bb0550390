package columnar

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/data/buffer"
)

// A Builder builds a [Chunk] of at most [MaxRows] rows. Call Reset first.
type Builder struct{ Chunk }

// Reset removes all rows and values.
func (b *Builder) Reset() {
	b.index, b.offsets, b.text = b.index[:0], append(b.offsets[:0], 0, 0, 0, 0), b.text[:0]
	b.numbers = b.numbers[:0]
}

// AddValue copies a value, and returns its number. Earlier values become text.
func (b *Builder) AddValue(value []byte) (k uint16, err error) {
	if b.hasNumbers() {
		b.PrintNumbers()
	}
	if len(b.text)+len(value) > math.MaxInt32 {
		return 0, errors.New("the values of consecutive rows exceed 2 GB (write smaller row groups)")
	}
	if len(value) > cap(b.text)-len(b.text) {
		if b.text, err = buffer.Grow(b.text, len(value)); err != nil {
			return 0, err
		}
	}
	b.endValue(append(b.text, value...))
	return uint16(b.NumValues() - 1), nil
}

// endValue adds a value, given the text of all values with it.
func (b *Builder) endValue(text []byte) {
	b.text, b.offsets = text, binary.LittleEndian.AppendUint32(b.offsets, uint32(len(text)))
}

// AddNumbers adds values that are finite, or NaN for an empty field. They become text if an earlier value is.
func (b *Builder) AddNumbers(values ...float64) {
	hasText := b.NumValues() > 0 && !b.hasNumbers()
	if size := 8 * len(values); size > cap(b.numbers)-len(b.numbers) {
		b.numbers = slices.Grow(b.numbers, max(size, len(b.numbers))) // append alone would copy them more often
	}
	b.numbers = append(b.numbers, bytesOf(values)...)
	if hasText {
		b.PrintNumbers()
	}
}

// PrintNumbers converts the values to text.
func (b *Builder) PrintNumbers() {
	for k := range len(b.numbers) / 8 {
		b.endValue(AppendFloat(b.text, b.number(uint16(k)), 64))
	}
	b.numbers = b.numbers[:0]
}

// AddRows appends a row for each of the numbers of values.
func (b *Builder) AddRows(values ...uint16) {
	b.index = append(b.index, bytesOf(values)...)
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

// Keep removes all rows but the given ones, which are in ascending order. If it removes most rows, it frees their
// memory.
func (b *Builder) Keep(rows []int) {
	if 2*len(rows) < b.rows() {
		*b = b.copyOf(rows)
		return
	}
	for i, row := range rows {
		copy(b.index[2*i:][:2], b.index[2*row:])
	}
	b.index = b.index[:2*len(rows)]
}

// copyOf returns a builder with some rows, and only their values.
func (b *Builder) copyOf(rows []int) (some Builder) {
	some.Reset()
	slots := make([]uint16, b.NumValues()) // 1 + the index of each value in the copy, or 0
	for _, row := range rows {
		k := b.valueOf(row)
		if slots[k] == 0 {
			if b.hasNumbers() {
				some.AddNumbers(b.number(k))
			} else {
				some.endValue(append(some.text, b.value(k)...))
			}
			slots[k] = uint16(some.NumValues())
		}
		some.AddRows(slots[k] - 1)
	}
	return some
}
