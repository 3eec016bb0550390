package packing

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"

	"github.com/klauspost/compress/huff0"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Quantized vectors consist of blocks of small integers times a power of two, and most of these integers are near 0. A Huffman code
// of them takes about three bits per element, where a block of the plain format takes five. It is several times slower, though.
//
//	vector  = 127 count size symbols tag…    count and size are varints; 127 can't begin a plain block
//	symbols = count integers of 8 bits, in size bytes of Zstandard's Huffman format with four streams (RFC 8878, section 4.2)
//	tag     = 0 block                        a block of the plain format
//	        | 1                              all elements are +0
//	        | 2 + zigzag(e − e')             a varint: the next symbols times 2^e, where e' is that of the last such block, or 0
const (
	codedMark = 127
	plainTag  = 0
	zeroTag   = 1
	firstTag  = 2

	maxUnitExponent = 900 // far from the ends of float64, so that scaling is exact
)

// Coder writes vectors in the Huffman format. The zero value is ready to use. It is not safe for concurrent use. Its output is
// decoded by the same functions as the plain format.
type Coder struct {
	huffman       huff0.Scratch
	symbols, tags []byte
}

// AppendInts is like the function AppendInts, for quantized vectors and their sums. If v is not such a vector, it returns early
// with dst and false. Otherwise it adds at most one byte for each element.
func (c *Coder) AppendInts(dst []byte, v []float64) ([]byte, bool) {
	return appendCoded(c, dst, v, kernel.Pack64)
}

// AppendFloats is AppendInts for results.
func (c *Coder) AppendFloats(dst []byte, v []float32) ([]byte, bool) {
	return appendCoded(c, dst, v, kernel.Pack32)
}

func appendCoded[T float32 | float64](c *Coder, dst []byte, v []T, plain func([]byte, []T) []byte) ([]byte, bool) {
	if len(v) > huff0.BlockSizeMax {
		return dst, false
	}
	if cap(c.symbols) < len(v) {
		c.symbols = make([]byte, len(v))
	}
	count, last := 0, 0
	c.tags = c.tags[:0]
	for lo := 0; lo < len(v); lo += kernel.PackBlock {
		block := v[lo:min(lo+kernel.PackBlock, len(v))]
		switch e, zero, ok := smallIntegers(c.symbols[count:count+len(block)], block); {
		case zero:
			c.tags = append(c.tags, zeroTag)
		case ok:
			c.tags = binary.AppendUvarint(c.tags, firstTag+zigzag(int64(e-last)))
			count, last = count+len(block), e
		default:
			if c.tags = plain(append(c.tags, plainTag), block); len(c.tags) > len(v) {
				return dst, false
			}
		}
	}
	c.huffman.Reuse = huff0.ReusePolicyNone
	coded, _, err := huff0.Compress4X(c.symbols[:count], &c.huffman)
	if err != nil { // too few symbols, all alike, or none more frequent than the others
		return dst, false
	}
	head := binary.AppendUvarint(binary.AppendUvarint(append(dst, codedMark), uint64(count)), uint64(len(coded)))
	if len(head)-len(dst)+len(coded)+len(c.tags) > len(v) {
		return dst, false
	}
	return append(append(head, coded...), c.tags...), true
}

// smallIntegers reports whether all elements of a block are +0, or else whether they are integers from -127 to 127 times 2^e. Then
// it writes these integers to symbols, with the greatest such e.
func smallIntegers[T float32 | float64](symbols []byte, block []T) (e int, zero, ok bool) {
	var top uint64 // the greatest magnitude, above the sign
	for _, x := range block {
		top = max(top, bits.RotateLeft64(math.Float64bits(float64(x)), 1))
	}
	if e = int(top>>53) - 1023 - 6; top == 0 || e < -maxUnitExponent || e > maxUnitExponent {
		return 0, top == 0, false
	}
	unit, inverse := pow2(e), pow2(-e)
	var lost uint64
	var all int32
	symbols = symbols[:len(block)]
	for i, x := range block {
		n := int32(float64(float64(x) * inverse))
		lost |= math.Float64bits(float64(float64(n)*unit)) ^ math.Float64bits(float64(x))
		all |= n
		symbols[i] = byte(n)
	}
	if lost != 0 {
		return 0, false, false
	}
	shift := bits.TrailingZeros32(uint32(all)) & 7
	for i, n := range symbols {
		symbols[i] = byte(int8(n) >> shift)
	}
	return e + shift, false, true
}

// zigzag maps 0, -1, 1, -2, ... to 0, 1, 2, 3, ...
func zigzag(n int64) uint64 { return uint64(n<<1 ^ n>>63) }

func pow2(e int) float64 { return math.Float64frombits(uint64(e+1023) << 52) }

// isCoded reports whether a vector has the Huffman format.
func isCoded(src []byte) bool { return len(src) > 0 && src[0] == codedMark }

var errTruncated = errors.New("packing: a Huffman-coded vector is truncated")

// decodeCoded sets dst to the elements of a vector in the Huffman format, or adds them to it. plain does the same for one plain block.
func decodeCoded[T float32 | float64](dst []T, src []byte, add bool, plain func([]T, []byte) (done, read int)) error {
	symbols, tags, err := readSymbols(src[1:], len(dst))
	if err != nil {
		return err
	}
	e := 0
	for lo := 0; lo < len(dst); lo += kernel.PackBlock {
		block := dst[lo:min(lo+kernel.PackBlock, len(dst))]
		tag, read := binary.Uvarint(tags)
		if read <= 0 {
			return errTruncated
		}
		tags = tags[read:]
		switch {
		case tag == plainTag:
			done, read := plain(block, tags)
			if done < len(block) {
				return fmt.Errorf("packing: block %d of a Huffman-coded vector is invalid", lo/kernel.PackBlock)
			}
			tags = tags[read:]
		case tag == zeroTag:
			if !add {
				clear(block)
			}
		default:
			change := min(tag-firstTag, 1<<16)
			if e += int(change>>1) ^ -int(change&1); e < -maxUnitExponent || e > maxUnitExponent+7 || len(symbols) < len(block) {
				return fmt.Errorf("packing: block %d of a Huffman-coded vector is invalid: unit 2^%d, %d symbols", lo/kernel.PackBlock, e, len(symbols))
			}
			scaleSymbols(block, symbols[:len(block)], pow2(e), add)
			symbols = symbols[len(block):]
		}
	}
	if len(symbols)+len(tags) > 0 {
		return fmt.Errorf("packing: %d symbols and %d trailing bytes after the last of %d elements", len(symbols), len(tags), len(dst))
	}
	return nil
}

func scaleSymbols[T float32 | float64](block []T, symbols []byte, unit float64, add bool) {
	block = block[:len(symbols)]
	if add {
		for i, n := range symbols {
			block[i] += T(float64(float64(int8(n)) * unit))
		}
		return
	}
	for i, n := range symbols {
		block[i] = T(float64(int8(n)) * unit)
	}
}

// readSymbols returns the symbols of a vector of n elements, and the bytes after them.
func readSymbols(src []byte, n int) (symbols, rest []byte, err error) {
	count, read := binary.Uvarint(src)
	if read <= 0 {
		return nil, nil, errTruncated
	}
	size, more := binary.Uvarint(src[read:])
	if more <= 0 || size > uint64(len(src)-read-more) {
		return nil, nil, errTruncated
	}
	src = src[read+more:]
	if count > uint64(n) {
		return nil, nil, fmt.Errorf("packing: too many symbols: %d for %d elements", count, n)
	}
	table, streams, err := huff0.ReadTable(src[:size], nil)
	if err == nil {
		symbols, err = table.Decoder().Decompress4X(make([]byte, 0, count), streams)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("packing: decoding Huffman symbols: %w", err)
	}
	return symbols, src[size:], nil
}
