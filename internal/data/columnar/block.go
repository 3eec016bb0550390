package columnar

import (
	"encoding/binary"
	"math"
	"slices"
	"unsafe"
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
	numbers []byte // if not empty, the values instead of text, each as a float64 in the processor's byte order
}

// Row returns the fields of row i. It reuses dst, and allocates the text of numbers.
func (b *Block) Row(i int, dst [][]byte) [][]byte {
	const usualBytes = 20 // of a number
	var printed []byte
	dst = resized(dst, len(b.Chunks))
	for k := range b.Chunks {
		c := &b.Chunks[k]
		if !c.hasNumbers() {
			dst[k] = c.value(c.valueOf(i))
			continue
		}
		if printed == nil {
			printed = make([]byte, 0, usualBytes*(len(dst)-k))
		}
		start := len(printed)
		printed = AppendFloat(printed, c.number(c.valueOf(i)), 64)
		dst[k] = slices.Clip(printed[start:])
	}
	return dst
}

// BatchRows returns how many rows should be gathered at once. Numbers that rarely repeat are read fastest in batches
// that stay in the processor's cache, whereas other values cost less the more rows share them.
func (b *Block) BatchRows() int {
	const cachedRows, rowsPerValue = 8192, 64
	rows, hasRare := cachedRows, false
	for k := range b.Chunks {
		if c := &b.Chunks[k]; c.hasNumbers() && 2*c.NumValues() > b.Rows {
			hasRare = true
		} else {
			rows = max(rows, rowsPerValue*c.NumValues())
		}
	}
	if !hasRare {
		return b.Rows
	}
	return rows
}

// Field returns the field of row i of the block. It allocates the text of a number.
func (c *Chunk) Field(i int) []byte {
	if c.hasNumbers() {
		return AppendFloat(nil, c.number(c.valueOf(i)), 64)
	}
	return c.value(c.valueOf(i))
}

func (c *Chunk) hasNumbers() bool { return len(c.numbers) > 0 }

func (c *Chunk) rows() int { return len(c.index) / 2 }

// valueOf returns the index of the value in a row.
func (c *Chunk) valueOf(row int) uint16 {
	return binary.NativeEndian.Uint16(c.index[2*row : 2*row+2 : 2*row+2])
}

func (c *Chunk) number(k uint16) float64 {
	at := 8 * int(k)
	return math.Float64frombits(binary.NativeEndian.Uint64(c.numbers[at : at+8 : at+8]))
}

func (c *Chunk) value(k uint16) []byte {
	bounds := binary.LittleEndian.Uint64(c.offsets[4*int(k):])
	begin, end := uint32(bounds), uint32(bounds>>32)
	return c.text[begin:end:end]
}

// NumValues returns the number of values, of which some may be in no row.
func (c *Chunk) NumValues() int { return len(c.offsets)/4 - 1 + len(c.numbers)/8 }

// Text returns the concatenated values, unless they are numbers.
func (c *Chunk) Text() []byte { return c.text }

// bytesOf returns the memory of a slice.
func bytesOf[T uint16 | float64](s []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(s))), len(s)*int(unsafe.Sizeof(T(0))))
}
