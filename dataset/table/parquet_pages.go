package table

import (
	"cmp"
	"errors"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
)

// parquetLeaf reads the pages of a leaf column in one row group.
type parquetLeaf struct {
	flat  bool // it is a top-level column with one value in each row
	pages parquet.Pages
	page  parquet.Page
	err   error // io.EOF after the last page

	// A page of a flat column that refers to a dictionary is read as indices, and any other page as values.
	entries []int32 // the indices that have not been read; -1 for null
	reader  parquet.ValueReader
	values  []parquet.Value // those that have been taken from reader, but not skipped

	entryBuffer []int32
	valueBuffer []parquet.Value
}

// fill reads on until there are entries or values, and reports whether there are any. Earlier values become invalid.
func (l *parquetLeaf) fill() bool {
	for len(l.entries)+len(l.values) == 0 && l.err == nil {
		if l.reader == nil {
			l.err = l.nextPage()
			continue
		}
		if l.valueBuffer == nil {
			l.valueBuffer = make([]parquet.Value, 64)
		}
		n, err := l.reader.ReadValues(l.valueBuffer)
		l.values = l.valueBuffer[:n]
		switch {
		case errors.Is(err, io.EOF):
			l.reader = nil
		case err != nil || n == 0:
			l.err = cmp.Or(err, io.ErrNoProgress)
		}
	}
	return len(l.entries)+len(l.values) > 0
}

func (l *parquetLeaf) nextPage() (err error) {
	parquet.Release(l.page)
	l.page = nil // ReadPage may panic
	if l.page, err = l.pages.ReadPage(); err != nil {
		return err
	}
	if !l.flat || l.page.Dictionary() == nil {
		l.reader = l.page.Values()
		return nil
	}
	data := l.page.Data()
	l.entries = data.Int32()
	if l.page.NumNulls() == 0 {
		l.entries = l.entries[:l.page.NumValues()]
		return nil
	}
	l.entryBuffer = withNulls(l.entryBuffer, l.entries, l.page.DefinitionLevels())
	l.entries = l.entryBuffer
	return nil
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
	parquet.Release(l.page)
	if l.pages != nil {
		err = l.pages.Close()
	}
	l.pages, l.page, l.err, l.entries, l.reader, l.values = nil, nil, nil, nil, nil, nil
	return err
}
