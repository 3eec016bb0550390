package table

import (
	"slices"

	"github.com/parquet-go/parquet-go"
)

// parquetLeaf reads the pages of a leaf column in one row group.
type parquetLeaf struct {
	column  *parquet.Column
	flat    bool // it is a top-level column with one value in each row
	numeric bool // it is flat, and a page without a dictionary is read as indices into its own data
	chunk   *chunkReader
	err     error // io.EOF after the last page

	// A page of a flat column that refers to a dictionary is read as indices, and any other page as values.
	entries []int32         // the indices that have not been read; -1 for null
	values  []parquet.Value // those that have been taken from the page, but not skipped

	counting    []int32 // 0, 1, 2 and so on
	entryBuffer []int32
	valueBuffer []parquet.Value
}

// fill reads on until there are entries or values, and reports whether there are any. Earlier values become invalid.
func (l *parquetLeaf) fill() bool {
	for len(l.entries)+len(l.values) == 0 && l.err == nil {
		switch c := l.chunk; {
		case c.left == 0:
			l.err = c.nextPage()
		case l.flat && c.reader == nil, l.numeric:
			if c.reader != nil {
				c.indices = l.countTo(c.present(c.left))
			}
			l.entries = c.indices
			if len(c.indices) < c.left {
				l.entryBuffer = withNulls(l.entryBuffer, c.indices, c.levels[definition])
				l.entries = l.entryBuffer
			}
			c.left = 0
		default:
			if l.valueBuffer == nil {
				l.valueBuffer = make([]parquet.Value, 64)
			}
			l.values, l.err = c.take(l.valueBuffer)
		}
	}
	return len(l.entries)+len(l.values) > 0
}

// countTo returns the integers below n.
func (l *parquetLeaf) countTo(n int) []int32 {
	l.counting = slices.Grow(l.counting, max(0, n-len(l.counting)))
	for i := len(l.counting); i < n; i++ {
		l.counting = append(l.counting, int32(i))
	}
	return l.counting[:n]
}

// withNulls returns an entry for each definition level: -1 for level 0, and otherwise the next of entries. It reuses
// dst, and panics if there are too few entries.
//
// Nulls are often as good as random, so the loop has no branch.
func withNulls(dst, entries []int32, levels []byte) []int32 {
	dst = slices.Grow(dst[:0], len(levels))[:len(levels)]
	end := len(levels)
	for ; end > 0 && levels[end-1] == 0; end-- { // no entry follows these
		dst[end-1] = -1
	}
	next := 0
	for i, level := range levels[:end] {
		isNull := (int32(level) - 1) >> 31 // all bits or none
		dst[i] = entries[next] | isNull
		next += int(1 + isNull)
	}
	return dst
}

// peek returns the next value, or a null value if there is none.
func (l *parquetLeaf) peek() parquet.Value {
	if len(l.values) == 0 && !l.fill() {
		return parquet.Value{}
	}
	return l.values[0]
}

// skip drops the next value.
func (l *parquetLeaf) skip() {
	if len(l.values) > 0 || l.fill() {
		l.values = l.values[1:]
	}
}

// close ends the row group.
func (l *parquetLeaf) close() (err error) {
	if l.chunk != nil {
		err = l.chunk.close()
	}
	l.chunk, l.err, l.entries, l.values = nil, nil, nil, nil
	return err
}
