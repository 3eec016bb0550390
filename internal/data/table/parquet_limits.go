package table

import (
	"encoding/binary"
	"fmt"
	"io"
	"sync"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// The library allocates what the footer of a Parquet file declares. This file checks that first, and keeps account of
// the memory of pages.

const (
	// maxSchemaDepth is the limit of nested groups, as in the library, which has by then copied the path of each.
	maxSchemaDepth = parquet.MaxColumnDepth
	// maxRowValues is the number of values in a row at which a file is rejected. With their commas, they have 2·MaxRow.
	maxRowValues = MaxRow
)

var errLongList = fmt.Errorf("a row has lists of more than twice the limit of %d MiB per row", MaxRow>>20)

// checkFooter returns an error if the library could not hold the footer of a file. It leaves a file without a complete
// footer to the library.
func checkFooter(in io.ReaderAt, size int64) error {
	const (
		itemBytes = 1 << 10 // of a column chunk or an element of the schema, in a slice that grows
		nameBytes = 16      // of an entry in the path of such an element
		ending    = 8       // the length of the footer, and the magic number
	)
	var end [ending]byte
	if n, _ := in.ReadAt(end[:], size-ending); n < ending || string(end[4:]) != parquetMagic {
		return nil
	}
	length := int64(binary.LittleEndian.Uint32(end[:]))
	if length > size-ending {
		return nil
	}
	if err := buffer.Check(3 * length); err != nil { // the library makes two copies
		return err
	}
	footer := make([]byte, length)
	if n, _ := in.ReadAt(footer, size-ending-length); n < len(footer) {
		return nil
	}
	var schema schemaTree
	w := thriftWalker{rest: footer, integer: schema.add}
	if err := w.walk(); err != nil {
		return fmt.Errorf("the Parquet file is corrupt: its footer: %w", err)
	}
	if schema.deepest > maxSchemaDepth {
		return fmt.Errorf("the Parquet schema is nested more than the limit of %d levels deep", maxSchemaDepth)
	}
	return buffer.Check(itemBytes*w.items + nameBytes*schema.names)
}

// schemaTree follows the elements of a schema, which are listed depth first.
type schemaTree struct {
	open    []int32 // for each group around the current element, the number of its children that are still to come
	deepest int
	names   int64 // in the paths of all elements
}

// add takes the integers of a footer.
func (s *schemaTree) add(path thriftPath, v int64) {
	const schemaField, childrenField = 2, 5
	switch {
	case s.deepest > maxSchemaDepth:
	case path == thriftPath{schemaField, 0}: // the next element
		for len(s.open) > 0 && s.open[len(s.open)-1] == 0 {
			s.open = s.open[:len(s.open)-1]
		}
		if len(s.open) > 0 {
			s.open[len(s.open)-1]--
		}
		s.deepest, s.names = max(s.deepest, len(s.open)), s.names+int64(len(s.open))
	case path == thriftPath{schemaField, childrenField} && int32(v) > 0:
		s.open = append(s.open, int32(v))
	}
}

// pageMemory adds up the pages and the decoded fields that the columns of a file hold at the same time.
type pageMemory struct {
	mu            sync.Mutex
	held, checked int64 // bytes now, and when they were last compared with the memory
}

// replace accounts for some bytes that take the place of others.
func (m *pageMemory) replace(old, bytes int64) error {
	const unchecked = 64 << 20
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held += bytes - old
	if m.held <= max(unchecked, m.checked+m.checked/8) {
		return nil
	}
	m.checked = m.held
	if err := memlimit.Check(m.held, bytes); err != nil {
		err.What, err.Remedy = "decoding one page of each column", "write the file with smaller pages"
		return err
	}
	return buffer.Check(bytes + m.held/4) // also for what the columns allocate until the next comparison
}
