package table

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// The library allocates what the footer of a Parquet file and the headers of its pages declare. This file checks these
// first.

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

// pageMemory adds up the pages that the columns of a file hold at the same time.
type pageMemory struct {
	mu            sync.Mutex
	held, checked int64 // bytes now, and when they were last compared with the memory
}

// replace accounts for a page of some bytes that takes the place of another.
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
	return nil
}

// checkedPages are the pages of a column chunk. It reads the header of each before the library does.
type checkedPages struct {
	parquet.Pages
	in      io.ReaderAt
	at, end int64 // the offsets of the next header, and of the end of the chunk
	values  int64 // that the rest of the chunk may have
	width   int64 // bytes of a decoded value
	window  []byte

	memory           *pageMemory
	dictionary, page int64 // their bytes in memory
}

// pagesOf returns the pages of a leaf column in a row group, which are read from in.
func (p *parquetFile) pagesOf(group, leaf int, in io.ReaderAt) parquet.Pages {
	const levels, least = 2, 4 // bytes of the two levels of a value; of an index or an offset
	g := &p.file.Metadata().RowGroups[group]
	meta, chunk := &g.Columns[leaf].MetaData, p.file.RowGroups()[group].ColumnChunks()[leaf].(*parquet.FileColumnChunk)
	width := int64(chunk.Type().Length())
	if chunk.Type().Kind() != parquet.FixedLenByteArray {
		width /= 8 // it is in bits
	}
	at := cmp.Or(meta.DictionaryPageOffset, meta.DataPageOffset)
	values := min(g.NumRows, maxRows) * maxRowValues
	if meta.NumValues > values { // the first page fails, however small it is
		values = -1
	}
	return &checkedPages{
		Pages: chunk.PagesFrom(in), in: in, at: at, end: at + meta.TotalCompressedSize, memory: &p.memory,
		values: values, width: levels + max(least, width),
	}
}

func (c *checkedPages) ReadPage() (parquet.Page, error) {
	for isDictionary := true; isDictionary && c.at < c.end; { // the library reads on after a dictionary
		h, err := c.nextHeader()
		if err != nil {
			return nil, err
		}
		held, bytes := &c.page, h.stored+h.plain+h.values*c.width
		isDictionary = h.kind == dictionaryPage
		if isDictionary {
			held = &c.dictionary
		} else if c.values -= h.values; c.values < 0 {
			return nil, errLongList
		}
		err = c.memory.replace(*held, bytes)
		*held = bytes
		if err != nil {
			return nil, err
		}
	}
	return c.Pages.ReadPage()
}

func (c *checkedPages) Close() error {
	return errors.Join(c.memory.replace(c.dictionary+c.page, 0), c.Pages.Close())
}

// dictionaryPage is a value of pageHeader.kind.
const dictionaryPage = 2

// pageHeader is what the header of a page declares.
type pageHeader struct {
	kind          int64
	plain, stored int64 // bytes
	values        int64
}

// add takes the integers of a header.
func (h *pageHeader) add(path thriftPath, v int64) {
	v = max(0, int64(int32(v))) // the library rejects a negative one
	switch path {
	case thriftPath{1, 0}:
		h.kind = v
	case thriftPath{2, 0}:
		h.plain = max(h.plain, v)
	case thriftPath{3, 0}:
		h.stored = v
	case thriftPath{5, 1}, thriftPath{7, 1}, thriftPath{8, 1}: // of a data page, a dictionary, a data page of version 2
		h.values = max(h.values, v)
	}
}

// nextHeader reads a header, and moves on to the next one.
func (c *checkedPages) nextHeader() (pageHeader, error) {
	for size := int64(256); ; size *= 8 { // the statistics in a header may be long
		want := int(min(size, c.end-c.at))
		var err error
		if c.window, err = buffer.Grow(c.window[:0], want); err != nil {
			return pageHeader{}, err
		}
		n, err := c.in.ReadAt(c.window[:want], c.at)
		if n < want && err != io.EOF {
			return pageHeader{}, err
		}
		var h pageHeader
		w := thriftWalker{rest: c.window[:n], integer: h.add}
		if err = w.walk(); err == io.ErrUnexpectedEOF && int64(n) == size {
			continue
		}
		c.at += int64(n-len(w.rest)) + h.stored
		if err == nil && c.at > c.end {
			err = errors.New("the page exceeds its column")
		}
		if err != nil {
			return h, fmt.Errorf("the header of a page is corrupt: %w", err)
		}
		return h, nil
	}
}
