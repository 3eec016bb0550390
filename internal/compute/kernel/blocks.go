package kernel

import "encoding/binary"

// BlockFormat is one of llama.cpp's ways to quantize consecutive weights to small integers with shared scales. Decoding is a fixed
// sequence of float32 operations, so a block stands for the same values on every processor, provided that its scales are finite.
type BlockFormat struct {
	Name       string
	Len, Bytes int // of a block

	scales  []int // the offsets of its float16 numbers
	generic func(dst *[groupLen]float32, block []byte, group int)
	vector  *function[decodeFunc]
}

// groupLen is the number of elements that are decoded at a time. A block has one group, or eight.
const groupLen = 32

// decodeFunc decodes the same group of several blocks. dstStride counts elements, and srcStride bytes.
type decodeFunc = func(dst *float32, src *byte, group, blocks, dstStride, srcStride int)

// BlockFormats lists all formats.
var BlockFormats = []*BlockFormat{
	{"Q4_0", 32, 18, []int{0}, decodeQ40, define[decodeFunc]("decodeQ40", nil)},
	{"Q4_1", 32, 20, []int{0, 2}, decodeQ41, define[decodeFunc]("decodeQ41", nil)},
	{"Q5_0", 32, 22, []int{0}, decodeQ50, define[decodeFunc]("decodeQ50", nil)},
	{"Q5_1", 32, 24, []int{0, 2}, decodeQ51, define[decodeFunc]("decodeQ51", nil)},
	{"Q8_0", 32, 34, []int{0}, decodeQ80, define[decodeFunc]("decodeQ80", nil)},
	{"Q4_K", 256, 144, []int{0, 2}, decodeQ4K, define[decodeFunc]("decodeQ4K", nil)},
	{"Q5_K", 256, 176, []int{0, 2}, decodeQ5K, define[decodeFunc]("decodeQ5K", nil)},
	{"Q6_K", 256, 210, []int{208}, decodeQ6K, define[decodeFunc]("decodeQ6K", nil)},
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
func (b Blocks) Decode(dst []float32, at int) {
	if b.Rows == 0 {
		b.decodeRun(dst, at)
		return
	}
	const few = 64 // columns, which stay in the L1 cache
	var tile [few * groupLen]float32
	cols := b.Len() / b.Rows
	for len(dst) > 0 {
		i, j := at/cols, at%cols
		rows, n := 1, min(cols-j, len(dst))
		if n == cols {
			rows = min(len(dst)/cols, groupLen-i%groupLen)
		}
		for k := 0; k < n; k += few {
			width := min(few, n-k)
			b.decodeRows(tile[:], groupLen, (j+k)*b.Rows+i, b.Rows, width, rows)
			transposeSteps(dst[k:], tile[:], width, rows, cols, groupLen)
		}
		dst, at = dst[rows*n:], at+rows*n
	}
}

// decodeRun decodes consecutive elements in the stored order.
func (b Blocks) decodeRun(dst []float32, at int) {
	const most = 4096 // elements at a time
	for size := b.Format.Len; len(dst) > 0; {
		rows, n := 1, min(size-at%size, len(dst))
		if n == size {
			rows = min(len(dst), most) / size
		}
		b.decodeRows(dst, size, at, size, rows, n)
		dst, at = dst[rows*n:], at+rows*n
	}
}

// decodeRows is like Half.widenRows, in the stored order. stride is a multiple of the length of a block.
func (b Blocks) decodeRows(dst []float32, dstStride, at, stride, rows, n int) {
	f := b.Format
	apart := stride / f.Len * f.Bytes
	for j := 0; j < n && rows > 0; {
		block, group, skip := (at+j)/f.Len, (at+j)%f.Len/groupLen, (at+j)%groupLen
		count := min(groupLen-skip, n-j)
		to, from := dst[j:][:(rows-1)*dstStride+count], b.Data[block*f.Bytes:][:(rows-1)*apart+f.Bytes]
		j += count
		if count == groupLen && f.vector.run != nil {
			f.vector.run(&to[0], &from[0], group, rows, dstStride, apart)
			continue
		}
		whole := new([groupLen]float32)
		for i := range rows {
			f.generic(whole, from[i*apart:], group)
			copy(to[i*dstStride:][:count], whole[skip:])
		}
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
