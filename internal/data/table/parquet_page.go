package table

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/encoding/rle"
	spec "github.com/parquet-go/parquet-go/format"
)

// This file decodes the content of a page, with the library's decoders for the single encodings.

// The kinds of levels, in the order in which a page has them.
const repetition, definition = 0, 1

//lint:ignore SA1019 version 1 of the format names this encoding, and many programs still write it
const plainDictionary = spec.PlainDictionary

var errFewValues = errors.New("it has fewer values than its header declares")

// parquetPage is what has not been read of a page.
type parquetPage struct {
	left    int       // values, including nulls
	levels  [2][]byte // of each of them; nil if the column has no such levels
	defined byte      // the definition level of a value that is not null

	// The values that are not null are read from a reader, or else are entries of the dictionary.
	reader     parquet.ValueReader
	data       []byte // the values of reader, if they have a fixed size; a page is read from one of the two
	indices    []int32
	dictionary parquet.Dictionary // it stays from page to page
}

// present returns how many of the next n values are not null.
func (p *parquetPage) present(n int) int {
	if p.levels[definition] == nil {
		return n
	}
	return bytes.Count(p.levels[definition][:n], []byte{p.defined})
}

// take returns the next values with their levels, in the memory of dst.
func (p *parquetPage) take(dst []parquet.Value) ([]parquet.Value, error) {
	dst = dst[:min(len(dst), p.left)]
	present := dst[len(dst)-p.present(len(dst)):]
	if p.reader == nil {
		for i := range present {
			present[i] = p.dictionary.Index(p.indices[i])
		}
		p.indices = p.indices[len(present):]
	} else if n, err := p.reader.ReadValues(present); n < len(present) {
		return nil, fmt.Errorf("%w (%v)", errFewValues, err)
	}
	p.left -= len(dst)
	if p.levels[definition] == nil {
		return dst, nil
	}
	repeated := p.levels[repetition]
	for i, level := range p.levels[definition][:len(dst)] {
		var v parquet.Value
		if level == p.defined {
			v, present = present[0], present[1:]
		}
		depth := byte(0)
		if repeated != nil {
			depth, repeated = repeated[0], repeated[1:]
		}
		dst[i] = v.Level(int(depth), int(level), 0)
	}
	p.levels = [2][]byte{repeated, p.levels[definition][len(dst):]}
	return dst, nil
}

// decodeDictionary sets the dictionary of the chunk. reserve accounts for more bytes than the header implies.
func (c *chunkReader) decodeDictionary(h pageHeader, content []byte, reserve func(more int) error) error {
	if h.encoding == plainDictionary {
		h.encoding = spec.Plain
	}
	values, err := new(pageBuffers).decodeValues(c.column.Type(), h.encoding, h.values, bytes.Clone(content), reserve)
	if err == nil {
		c.dictionary = c.column.Type().NewDictionary(0, h.values, values)
	}
	return err
}

// decodePage sets the current page. levels is empty in version 1, where they begin the content.
func (c *chunkReader) decodePage(h pageHeader, levels, content []byte, reserve func(more int) error) (err error) {
	c.parquetPage = parquetPage{defined: byte(c.column.MaxDefinitionLevel()), dictionary: c.dictionary}
	for kind, greatest := range []int{c.column.MaxRepetitionLevel(), c.column.MaxDefinitionLevel()} {
		encoded, scheme := levels[:h.levelBytes[kind]], spec.RLE
		levels = levels[len(encoded):]
		if greatest == 0 {
			continue
		}
		if h.kind == spec.DataPage {
			scheme = h.levelEncodings[kind]
			if encoded, content, err = cutLevels(content, scheme, greatest, h.values); err != nil {
				return err
			}
		}
		if c.levelBuffers[kind], err = decodeLevels(c.levelBuffers[kind], encoded, scheme, greatest, h.values); err != nil {
			return err
		}
		c.levels[kind] = c.levelBuffers[kind]
	}

	t, n := c.column.Type(), c.present(h.values)
	if h.encoding == plainDictionary || h.encoding == spec.RLEDictionary {
		err = c.decodeIndices(content, n)
	} else {
		var values encoding.Values
		if values, err = c.decodeValues(t, h.encoding, n, content, reserve); err == nil {
			c.reader = t.NewPage(0, n, values).Values()
			c.data, _ = values.Data()
		}
	}
	if err == nil {
		c.left = h.values
	}
	return err
}

// cutPrefixed splits b after the bytes whose number it begins with.
func cutPrefixed(b []byte) (first, rest []byte, err error) {
	if len(b) < 4 || int64(binary.LittleEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, nil, io.ErrUnexpectedEOF
	}
	end := 4 + binary.LittleEndian.Uint32(b)
	return b[4:end], b[end:], nil
}

// cutLevels splits the content of a page of version 1 after n levels. Only those in RLE begin with their length.
func cutLevels(content []byte, scheme spec.Encoding, greatest, n int) (encoded, rest []byte, err error) {
	if scheme != spec.BitPacked {
		return cutPrefixed(content)
	}
	size := (int64(n)*int64(bits.Len(uint(greatest))) + 7) / 8
	if size > int64(len(content)) {
		return nil, nil, io.ErrUnexpectedEOF
	}
	return content[:size], content[size:], nil
}

// unpackLevels fills dst from levels in the encoding BIT_PACKED, which begins with the highest bit of each byte.
func unpackLevels(dst, packed []byte, width int) {
	clear(dst)
	for bit := range len(dst) * width {
		level := &dst[bit/width]
		*level = *level<<1 | packed[bit/8]>>(7-bit%8)&1
	}
}

// decodeLevels returns n levels in the memory of dst.
func decodeLevels(dst, encoded []byte, scheme spec.Encoding, greatest, n int) (_ []byte, err error) {
	width := bits.Len(uint(greatest))
	dst = padded(dst, n)
	switch scheme {
	case spec.RLE:
		if encoded, err = runsOf(encoded, width, n); err == nil {
			dst, err = (&rle.Encoding{BitWidth: width}).DecodeLevels(dst, encoded)
		}
	case spec.BitPacked:
		unpackLevels(dst, encoded, width)
	default:
		err = fmt.Errorf("its levels have the encoding %v", scheme)
	}
	if err != nil || len(dst) < n {
		return nil, cmp.Or(err, errFewValues)
	}
	return dst[:n], nil
}

// decodeIndices sets the n indices of the current page.
func (c *chunkReader) decodeIndices(content []byte, n int) error {
	if c.dictionary == nil {
		return errors.New("its dictionary is missing")
	}
	const padding = 512 // of the last run
	indices := slices.Grow(c.indexBuffer[:0], n+padding)
	if len(content) > 0 {
		runs, err := runsOf(content[1:], int(content[0]), n)
		if err != nil {
			return err
		}
		if indices, err = parquet.RLEDictionary.DecodeInt32(indices, content[:1+len(runs)]); err != nil {
			return err
		}
	}
	indices = append(indices, make([]int32, max(0, n-len(indices)))...)[:n] // some writers omit zeros at the end
	entries := uint32(c.dictionary.Len())
	for _, i := range indices {
		if uint32(i) >= entries {
			return fmt.Errorf("it refers to entry %d of a dictionary with %d", uint32(i), entries)
		}
	}
	c.indices, c.indexBuffer = indices, indices
	return nil
}

// decodeValues decodes n values. The result may use the memory of content.
func (b *pageBuffers) decodeValues(
	t parquet.Type, scheme spec.Encoding, n int, content []byte, reserve func(more int) error,
) (values encoding.Values, err error) {
	if err := checkCounts(t, scheme, n, content, reserve); err != nil {
		return values, err
	}
	decoder := parquet.LookupEncoding(scheme)
	switch {
	case scheme == spec.Plain && t.Kind() == parquet.ByteArray:
		content = slices.Clip(content) // the library would let the last string extend into the spare capacity
	case scheme == spec.Plain: // fastparquet appends eight zeros, which need not be a whole number of values
		content = content[:min(int64(len(content)), (valueBits(t)*int64(n)+7)/8)]
	case scheme == spec.DeltaBinaryPacked:
		if content, err = wholeDeltas(content, n); err != nil {
			return values, err
		}
		if t.Kind() == parquet.Int32 {
			return b.decodeDeltas32(n, content, reserve)
		}
	}
	dst := content
	if !decoder.CanDecodeInPlace() {
		b.decoded = padded(b.decoded, t.EstimateDecodeSize(n, content, decoder))
		dst = b.decoded
	}
	if t.Kind() == parquet.ByteArray {
		b.offsets = slices.Grow(b.offsets[:0], n+1)
	}
	if values, err = t.Decode(t.NewValues(dst, b.offsets), content, decoder); err != nil {
		return values, err
	}
	data, offsets := values.Data()
	if t.Kind() == parquet.ByteArray && len(offsets) > n {
		return t.NewValues(data, offsets[:n+1]), nil
	}
	if t.Kind() == parquet.ByteArray || 8*int64(len(data)) < valueBits(t)*int64(n) {
		return values, errFewValues
	}
	return values, nil
}

// wholeDeltas returns a list of at most n values in the encoding DELTA_BINARY_PACKED, with the padding that the library
// needs.
func wholeDeltas(content []byte, n int) ([]byte, error) {
	_, missing, err := skipDeltas(content, n, 64)
	if missing > 0 {
		content = slices.Concat(content, make([]byte, missing))
	}
	return content, err
}

// decodeDeltas32 decodes n values of the type INT32. Their deltas should wrap around at 32 bits, but those of DuckDB
// have up to 33. Sums of 64 bits have the right lower half in both cases.
func (b *pageBuffers) decodeDeltas32(n int, content []byte, reserve func(int) error) (_ encoding.Values, err error) {
	if err := reserve(8 * n); err != nil {
		return encoding.Values{}, err
	}
	if b.sums, err = parquet.DeltaBinaryPacked.DecodeInt64(b.sums[:0], content); err != nil || len(b.sums) < n {
		return encoding.Values{}, cmp.Or(err, errFewValues)
	}
	b.decoded = padded(b.decoded, 4*n)
	for i, sum := range b.sums {
		binary.NativeEndian.PutUint32(b.decoded[4*i:], uint32(sum))
	}
	return encoding.Int32ValuesFromBytes(b.decoded), nil
}

// checkCounts returns an error if the content of a page would decode to far more than n values.
func checkCounts(t parquet.Type, scheme spec.Encoding, n int, content []byte, reserve func(more int) error) error {
	switch scheme {
	case spec.Plain, spec.DeltaBinaryPacked: // wholeDeltas checks the latter
		return nil
	case spec.ByteStreamSplit: // the length of the page gives that of its streams, so padding would shift them
		if 8*int64(len(content)) > valueBits(t)*int64(n) {
			return errManyValues
		}
		return nil
	case spec.RLE:
		runs, _, err := cutPrefixed(content)
		if err != nil || t.Kind() != parquet.Boolean {
			return cmp.Or(err, errors.New("only booleans may have the encoding RLE"))
		}
		runs, err = runsOf(runs, 1, n)
		binary.LittleEndian.PutUint32(content, uint32(len(runs))) // hides any further runs
		return err
	case spec.DeltaLengthByteArray:
		_, _, err := skipDeltas(content, n, 32)
		return err
	case spec.DeltaByteArray: // each string may repeat the one before it
		suffixes, _, err := skipDeltas(content, n, 32)
		if err == nil {
			_, _, err = skipDeltas(suffixes, n, 32)
		}
		if err != nil {
			return err
		}
		return reserve(parquet.DeltaByteArray.EstimateDecodeByteArraySize(content))
	}
	return fmt.Errorf("it has the encoding %v", scheme)
}
