package kernel

import "encoding/binary"

// BlockFormat is one of llama.cpp's ways to quantize consecutive weights to small integers with shared scales. Decoding is a fixed
// sequence of float32 operations, so a block stands for the same values on every processor, provided that its scales are finite.
type BlockFormat struct {
	Name       string
	Len, Bytes int // of a block

	scales  []int // the offsets of its float16 numbers
	generic func(dst *[groupLen]float32, block []byte, group int)
	unpack  *function[unpackFunc] // see blocks_tile.go
}

// groupLen is the number of elements that the portable code decodes at a time. A block has one group, or eight.
const groupLen = 32

// unpackFunc unpacks consecutive blocks of the rows of half a strip. stride is the number of bytes between the rows.
type unpackFunc = func(dst *uint32, src *byte, blocks, stride int)

// BlockFormats lists all formats.
var BlockFormats = []*BlockFormat{
	{"Q4_0", 32, 18, []int{0}, decodeQ40, define[unpackFunc]("unpackQ40", nil)},
	{"Q4_1", 32, 20, []int{0, 2}, decodeQ41, define[unpackFunc]("unpackQ41", nil)},
	{"Q5_0", 32, 22, []int{0}, decodeQ50, define[unpackFunc]("unpackQ50", nil)},
	{"Q5_1", 32, 24, []int{0, 2}, decodeQ51, define[unpackFunc]("unpackQ51", nil)},
	{"Q8_0", 32, 34, []int{0}, decodeQ80, define[unpackFunc]("unpackQ80", nil)},
	{"Q4_K", 256, 144, []int{0, 2}, decodeQ4K, define[unpackFunc]("unpackQ4K", nil)},
	{"Q5_K", 256, 176, []int{0, 2}, decodeQ5K, define[unpackFunc]("unpackQ5K", nil)},
	{"Q6_K", 256, 210, []int{208}, decodeQ6K, define[unpackFunc]("unpackQ6K", nil)},
	{"Q3_K", 256, 110, []int{108}, decodeQ3K, define[unpackFunc]("unpackQ3K", nil)},
	{"IQ4_NL", 32, 18, []int{0}, decodeIQ4NL, define[unpackFunc]("unpackIQ4NL", nil)},
	{"IQ4_XS", 256, 136, []int{0}, decodeIQ4XS, define[unpackFunc]("unpackIQ4XS", nil)},
}

// Blocks is a vector of quantized elements.
type Blocks struct {
	Format *BlockFormat
	Data   []byte // whole blocks, as in a GGUF file

	// Rows is 0 if the blocks are in the order of the elements. Otherwise the elements are a row-major matrix with so many rows, and the
	// blocks hold it column by column.
	Rows int
}

// Len returns the number of elements.
func (b Blocks) Len() int {
	if b.Format == nil {
		return 0
	}
	return len(b.Data) / b.Format.Bytes * b.Format.Len
}

// Finite reports whether all elements are finite.
func (b Blocks) Finite() bool {
	const exponent = 0x7c // in the upper byte
	for at := 0; at < len(b.Data); at += b.Format.Bytes {
		for _, scale := range b.Format.scales {
			if b.Data[at+scale+1]&exponent == exponent {
				return false
			}
		}
	}
	return true
}

// Decode sets dst to the elements from at on. With Rows, that is fast only for multiples of 32 rows.
func (b Blocks) Decode(dst []float32, at int) { new(blockBuffers).copy(dst, b, at) }

// copy is [Blocks.Decode]. It decodes whole rows together, and parts of a row on their own.
func (u *blockBuffers) copy(dst []float32, b Blocks, at int) {
	cols := tileLen
	if b.Rows > 0 {
		cols = b.Len() / b.Rows
	}
	for len(dst) > 0 {
		i, j := at/cols, at%cols
		rows, n := 1, min(cols-j, len(dst))
		if n == cols {
			rows = len(dst) / cols
		}
		if b.Rows > 0 {
			u.decode(Steps{dst, cols}, b, b.Rows, patch{j, j + n, i, i + rows}, true)
		} else {
			u.decode(Steps{dst, cols}, b, cols, patch{i, i + rows, j, j + n}, false)
		}
		dst, at = dst[rows*n:], at+rows*n
	}
}

func float16At(b []byte, at int) float32 { return fromFloat16(binary.LittleEndian.Uint16(b[at:])) }

// nibble returns element i of 32 whose first half is in the low bits of 16 bytes, and whose second half is in their high bits.
func nibble(b []byte, i int) int { return int(b[i%16] >> (i / 16 * 4) & 15) }

// fiveBits is like nibble for bytes that follow a word with the fifth bit of each element.
func fiveBits(b []byte, i int) int { return nibble(b[4:], i) | int(b[i/8]>>(i%8)&1)<<4 }

// Q4_0: scale, nibbles.
func decodeQ40(dst *[groupLen]float32, b []byte, _ int) {
	scale := float16At(b, 0)
	for i := range dst {
		dst[i] = scale * float32(nibble(b[2:], i)-8)
	}
}

// Q4_1: scale, offset, nibbles.
func decodeQ41(dst *[groupLen]float32, b []byte, _ int) {
	scale, offset := float16At(b, 0), float16At(b, 2)
	for i := range dst {
		dst[i] = float32(scale*float32(nibble(b[4:], i))) + offset
	}
}

// Q5_0: scale, fifth bits, nibbles.
func decodeQ50(dst *[groupLen]float32, b []byte, _ int) {
	scale := float16At(b, 0)
	for i := range dst {
		dst[i] = scale * float32(fiveBits(b[2:], i)-16)
	}
}

// Q5_1: scale, offset, fifth bits, nibbles.
func decodeQ51(dst *[groupLen]float32, b []byte, _ int) {
	scale, offset := float16At(b, 0), float16At(b, 2)
	for i := range dst {
		dst[i] = float32(scale*float32(fiveBits(b[4:], i))) + offset
	}
}

// Q8_0: scale, signed bytes.
func decodeQ80(dst *[groupLen]float32, b []byte, _ int) {
	scale := float16At(b, 0)
	for i := range dst {
		dst[i] = scale * float32(int8(b[2+i]))
	}
}

// groupScales returns the scale of a group of Q4_K or Q5_K, and the number that is subtracted from its elements. Both are 6-bit multiples
// of the two float16 with which the block begins. The last four groups have their upper bits in the bytes of the first four.
func groupScales(b []byte, group int) (scale, minus float32) {
	packed := b[4+group%4:]
	s, m := packed[0]&63, packed[4]&63
	if group >= 4 {
		s, m = packed[8]&15|packed[0]>>6<<4, packed[8]>>4|packed[4]>>6<<4
	}
	return float16At(b, 0) * float32(s), float32(float16At(b, 2) * float32(m))
}

// Q4_K: 16 bytes of scales, and 32 bytes of nibbles for every two groups.
func decodeQ4K(dst *[groupLen]float32, b []byte, group int) {
	scale, minus := groupScales(b, group)
	for i := range dst {
		q := b[16+group/2*32+i] >> (group % 2 * 4) & 15
		dst[i] = float32(scale*float32(q)) - minus
	}
}

// Q5_K: like Q4_K, with 32 bytes before the nibbles that have a fifth bit for each group.
func decodeQ5K(dst *[groupLen]float32, b []byte, group int) {
	scale, minus := groupScales(b, group)
	for i := range dst {
		q := b[48+group/2*32+i]>>(group%2*4)&15 | b[16+i]>>group&1<<4
		dst[i] = float32(scale*float32(q)) - minus
	}
}

// Q6_K: 128 bytes of nibbles, 64 bytes with two more bits for each element, a signed byte that scales every 16 elements, and a float16.
func decodeQ6K(dst *[groupLen]float32, b []byte, group int) {
	low, high, scale := b[group/4*64+group%2*32:], b[128+group/4*32:], float16At(b, 208)
	for i := range dst {
		q := low[i]>>(group%4/2*4)&15 | high[i]>>(group%4*2)&3<<4
		dst[i] = scale * float32(int8(b[192+2*group+i/16])) * float32(int(q)-32)
	}
}
