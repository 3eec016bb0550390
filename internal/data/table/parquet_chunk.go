package table

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/parquet-go/parquet-go"
	spec "github.com/parquet-go/parquet-go/format"

	"github.com/dlnode/dlnode/internal/data/buffer"
)

// This file reads the pages of a column chunk, and accounts for the memory of each before it is allocated. The
// library's own reader would allocate whatever the content of a page expands to.

// chunkReader reads the pages of a leaf column in a row group.
type chunkReader struct {
	parquetPage // the current one

	column  *parquet.Column
	codec   spec.CompressionCodec
	in      io.ReaderAt
	at, end int64 // the offsets of the next header, and of the end of the chunk
	allowed int64 // the values that the rest of the chunk may have

	unwanted int // so many of the next values are not needed, so a page that has no others is not read

	memory                     *pageMemory
	accounted, dictionaryBytes int64 // what memory counts for the chunk, and the part of its dictionary
	*pageBuffers
}

// pageBuffers is the memory of a page, which the next page reuses.
type pageBuffers struct {
	stored, plain, decoded []byte
	offsets                []uint32
	indexBuffer            []int32
	sums                   []int64
	levelBuffers           [2][]byte
	size                   int64 // bytes of the largest page so far
}

var sparePageBuffers = sync.Pool{New: func() any { return new(pageBuffers) }}

// chunkOf returns a reader of a leaf column in a row group, which reads from in. The caller closes it.
func (p *parquetFile) chunkOf(group, leaf int, column *parquet.Column, in io.ReaderAt) *chunkReader {
	g := &p.file.Metadata().RowGroups[group]
	meta := &g.Columns[leaf].MetaData
	at := cmp.Or(meta.DictionaryPageOffset, meta.DataPageOffset)
	allowed := min(g.NumRows, maxRows) * maxRowValues
	if meta.NumValues > allowed { // the first page fails, however small it is
		allowed = -1
	}
	return &chunkReader{
		column: column, codec: meta.Codec, in: in, at: at, end: at + meta.TotalCompressedSize, allowed: allowed,
		memory: &p.memory, pageBuffers: sparePageBuffers.Get().(*pageBuffers),
	}
}

func (c *chunkReader) close() error {
	const largestSpare = 16 << 20 // any column may get the buffers next, and would have to account for them
	if c.size <= largestSpare {
		sparePageBuffers.Put(c.pageBuffers)
	}
	return c.memory.replace(c.accounted, 0)
}

// nextPage reads the next page of values, and any dictionary before it. It returns io.EOF after the last page.
func (c *chunkReader) nextPage() error {
	for c.at < c.end {
		h, err := c.nextHeader()
		if err != nil {
			return err
		}
		isDictionary := h.kind == spec.DictionaryPage
		if isDictionary && c.dictionary != nil {
			continue
		}
		if !isDictionary && 0 < h.values && h.values <= c.unwanted {
			c.unwanted -= h.values
			continue
		}
		if err := c.readStored(h); err != nil {
			return err
		}
		if err := c.decodeStored(h); err != nil {
			if buffer.IsShortage(err) {
				return err
			}
			return fmt.Errorf("a page of column %s is corrupt: %w", c.column.Path()[0], err)
		}
		if !isDictionary {
			return nil
		}
	}
	return io.EOF
}

// readStored reads the bytes of the page that ends at c.at.
func (c *chunkReader) readStored(h pageHeader) error {
	if h.kind != spec.DictionaryPage {
		if c.allowed -= int64(h.values); c.allowed < 0 {
			return errLongList
		}
	}
	if err := c.reserve(h, 0); err != nil {
		return err
	}
	c.stored = padded(c.stored, h.stored)
	switch n, err := c.in.ReadAt(c.stored, c.at-int64(h.stored)); {
	case n == h.stored:
		return nil
	case err == io.EOF: // which would mean that the chunk has no further pages
		return io.ErrUnexpectedEOF
	default:
		return err
	}
}

// decodeStored decodes the page that readStored has read.
func (c *chunkReader) decodeStored(h pageHeader) error {
	reserve := func(more int) error { return c.reserve(h, more) }
	if h.crc != 0 && h.crc != crc32.ChecksumIEEE(c.stored) {
		return errors.New("it does not match its checksum")
	}
	uncompressed := int64(h.levelBytes[0]) + int64(h.levelBytes[1])
	if uncompressed > int64(h.stored) {
		return io.ErrUnexpectedEOF
	}
	levels, content := c.stored[:uncompressed], c.stored[uncompressed:]
	if c.codec != spec.Uncompressed && !h.isPlain && len(content) > 0 {
		var err error
		c.plain = padded(c.plain, h.plain)
		if content, err = decompress(c.codec, c.plain, content); err != nil {
			return err
		}
	}
	switch h.kind {
	case spec.DictionaryPage:
		return c.decodeDictionary(h, content, reserve)
	case spec.DataPage, spec.DataPageV2:
		return c.decodePage(h, levels, content, reserve)
	}
	return fmt.Errorf("it has the type %v", h.kind)
}

// reserve accounts for the memory of a page, and for some more bytes than its header implies.
func (c *chunkReader) reserve(h pageHeader, more int) error {
	const levels, index = 2, 4 // bytes of a value's two levels; of an index or an offset
	each := levels + max(index, valueBits(c.column.Type())/8)
	buffers := int64(h.stored) + int64(h.plain)
	need := buffers + int64(max(h.stored, h.plain)) + min(int64(h.values)*each, 1<<50) + int64(more)
	if h.kind == spec.DictionaryPage {
		c.dictionaryBytes = need - buffers
		need = buffers
	}
	c.size = max(c.size, need)
	old := c.accounted
	c.accounted = c.dictionaryBytes + c.size
	return c.memory.replace(old, c.accounted)
}

// valueBits returns the size of a decoded value, or 0 if it has no fixed size.
func valueBits(t parquet.Type) int64 {
	switch t.Kind() {
	case parquet.Boolean:
		return 1
	case parquet.Int32, parquet.Float:
		return 32
	case parquet.Int64, parquet.Double:
		return 64
	case parquet.Int96:
		return 96
	case parquet.FixedLenByteArray:
		return 8 * max(0, int64(t.Length()))
	}
	return 0
}

// padded returns a buffer of n bytes with spare capacity. The library reads on where a writer has cut the last run.
func padded(b []byte, n int) []byte {
	const spare = 2 << 10
	return slices.Grow(b[:0], n+spare)[:n]
}

// pageHeader is what the header of a page declares.
type pageHeader struct {
	kind          spec.PageType
	plain, stored int // bytes
	crc           uint32
	values        int
	encoding      spec.Encoding

	// These are for the repetition levels and the definition levels.
	levelEncodings [2]spec.Encoding // in version 1
	levelBytes     [2]int           // in version 2, where they precede the compressed part

	isPlain bool // the page is not compressed, although its chunk may be
}

// add takes the integers of a header.
func (h *pageHeader) add(path thriftPath, v int64) {
	const version1, dictionary, version2 = 5, 7, 8
	n := int(max(0, int32(v)))
	switch path {
	case thriftPath{1, 0}:
		h.kind = spec.PageType(v)
	case thriftPath{2, 0}:
		h.plain = n
	case thriftPath{3, 0}:
		h.stored = n
	case thriftPath{4, 0}:
		h.crc = uint32(v)
	case thriftPath{version1, 1}, thriftPath{dictionary, 1}, thriftPath{version2, 1}:
		h.values = n
	case thriftPath{version1, 2}, thriftPath{dictionary, 2}, thriftPath{version2, 4}:
		h.encoding = spec.Encoding(v)
	case thriftPath{version1, 3}:
		h.levelEncodings[definition] = spec.Encoding(v)
	case thriftPath{version1, 4}:
		h.levelEncodings[repetition] = spec.Encoding(v)
	case thriftPath{version2, 5}:
		h.levelBytes[definition] = n
	case thriftPath{version2, 6}:
		h.levelBytes[repetition] = n
	case thriftPath{version2, 7}:
		h.isPlain = v == 0
	}
}

// nextHeader reads a header, and moves on to the next one.
func (c *chunkReader) nextHeader() (pageHeader, error) {
	for size := int64(256); ; size *= 8 { // the statistics in a header may be long
		want := int(min(size, c.end-c.at))
		var err error
		if c.stored, err = buffer.Grow(c.stored[:0], want); err != nil {
			return pageHeader{}, err
		}
		n, err := c.in.ReadAt(c.stored[:want], c.at)
		if n < want && err != io.EOF {
			return pageHeader{}, err
		}
		var h pageHeader
		w := thriftWalker{rest: c.stored[:n], integer: h.add}
		if err = w.walk(); err == io.ErrUnexpectedEOF && int64(n) == size {
			continue
		}
		c.at += int64(n-len(w.rest)) + int64(h.stored)
		if err == nil && c.at > c.end {
			err = errors.New("the page exceeds its column")
		}
		if err != nil {
			return h, fmt.Errorf("the header of a page is corrupt: %w", err)
		}
		return h, nil
	}
}
