package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// unpackers writes the kernels that unpack quantized blocks. The kernel package describes the formats in blocks.go, and the unpacked
// form in blocks_tile.go.
func unpackers(s isa) {
	for _, f := range []struct {
		name        string
		bytes, zero int // of a block; the code that stands for 0
		offset      bool
		fifthBits   bool
	}{{"Q40", 18, 8, false, false}, {"Q41", 20, 0, true, false}, {"Q50", 22, 16, false, true}, {"Q51", 24, 0, true, true}} {
		s.unpacker(f.name, 32, f.bytes, func(b block) {
			nibblesAt, headWords := f.bytes-16, 1
			if f.fifthBits {
				headWords = 2
			}
			head, offset := b.words(0, 0, headWords), b.noOffset()
			if f.offset {
				offset = b.float16(head[0], 1)
			}
			b.setScale(0, 32, b.float16(head[0], 0), offset)
			for w, nibbles := range b.words(nibblesAt, 0, 4) {
				for _, i := range []int{4 * w, 16 + 4*w} {
					codes := b.bits(nibbles, i/16*4, 4, 0)
					if bit := 8*(nibblesAt-4) + i; f.fifthBits {
						with(VORPS, codes, b.spread(head[bit/32], bit%32))
					}
					b.setCodes(i, codes, f.zero)
				}
			}
		})
	}
	s.unpacker("Q80", 32, 34, func(b block) {
		b.setScale(0, 32, b.float16(b.words(0, 0, 1)[0], 0), b.noOffset())
		for i := 0; i < 32; i += 16 {
			for w, codes := range b.words(2+i, 0, 4) {
				b.setCodes(i+4*w, codes, 0)
			}
		}
	})
	s.unpacker("Q4K", 256, 144, func(b block) {
		b.groupScales()
		b.eachRunOfGroups(func() { b.groupCodes(16, nil) })
	})
	s.unpacker("Q5K", 256, 176, func(b block) {
		b.groupScales()
		b.eachRunOfGroups(func() { b.groupCodes(48, b.words(16, 0, 4)) })
	})
	s.unpacker("Q6K", 256, 210, unpackQ6K)
}

// groupScales unpacks the first 16 bytes of Q4_K and Q5_K.
func (b block) groupScales() {
	head := b.words(0, 0, 4)
	scale := with(VMULPS, b.float16(head[0], 0), b.all32(1.0/topByte))
	offset := with(VMULPS, b.float16(head[0], 1), b.all32(-1.0/topByte))
	for half := range 2 {
		var sixBits [2]VecVirtual // of four scales, and of four offsets
		for i := range sixBits {
			if half == 0 {
				sixBits[i] = b.bits(head[1+i], 0, 6, 0)
			} else {
				sixBits[i] = with(VORPS, b.bits(head[3], 4*i, 4, 0), b.bits(head[1+i], 6, 2, 4))
			}
		}
		for i := range 4 {
			b.setScale(32*(4*half+i), 32, b.timesByte(scale, sixBits[0], i), b.timesByte(offset, sixBits[1], i))
		}
	}
}

// eachRunOfGroups repeats the code for the first run of each group of 32 elements for the second run, whose bytes follow. Without the loop,
// the code would not fit in the processor's cache of decoded instructions.
func (b block) eachRunOfGroups(firstRuns func()) { b.repeat(2, runLen, 1, firstRuns) }

// repeat writes a loop of n iterations, each of which is some bytes and runs after the one before. It restores the pointers afterwards.
func (b block) repeat(n, bytes, runs int, body func()) {
	left := GP64()
	MOVQ(U32(uint32(n)), left)
	Label("runs")
	clear(b.masks)
	body()
	b.advance(bytes, runs)
	DECQ(left)
	JNZ(LabelRef("runs"))
	b.advance(-n*bytes, -n*runs)
}

// advance moves the source by some bytes, and the destination by some runs.
func (b block) advance(bytes, runs int) {
	for _, p := range b.quads {
		ADDQ(I32(int32(bytes)), p)
	}
	ADDQ(I32(int32(runs*b.runBytes())), b.dst)
}

// groupCodes unpacks the first run of each group of Q4_K, or with fifthBits of Q5_K.
func (b block) groupCodes(nibblesAt int, fifthBits []VecVirtual) {
	for pair := range 4 {
		for w, nibbles := range b.words(nibblesAt+32*pair, 0, 4) {
			for _, group := range []int{2 * pair, 2*pair + 1} {
				codes := b.bits(nibbles, group%2*4, 4, 0)
				if fifthBits != nil {
					with(VORPS, codes, b.bits(fifthBits[w], group, 1, 4))
				}
				b.setCodes(32*group+4*w, codes, 0)
			}
		}
	}
}

func unpackQ6K(b block) {
	scale := with(VMULPS, b.float16(b.words(194, 3, 4)[0], 1), b.all32(1.0/topByte))
	for w, scales := range b.words(192, 0, 4) {
		for i := range 4 {
			b.setScale(runLen*(4*w+i), runLen, b.timesByte(scale, scales, i), b.noOffset())
		}
	}
	b.eachRunOfGroups(func() {
		for half := range 2 {
			high := b.words(128+32*half, 0, 4)
			for odd := range 2 {
				for w, nibbles := range b.words(64*half+32*odd, 0, 4) {
					for _, group := range []int{odd, odd + 2} {
						codes := with(VORPS, b.bits(nibbles, group/2*4, 4, 0), b.bits(high[w], 2*group, 2, 4))
						b.setCodes(128*half+32*group+4*w, codes, 32)
					}
				}
			}
		}
	})
}

// block is the same block of as many stored rows as a register has lanes. Its methods read nothing beyond these blocks.
type block struct {
	isa
	dst             GPVirtual
	quads           []GPVirtual        // the blocks of rows 0, 4, 8 and 12
	stride, stride3 GPVirtual          // the bytes between rows, and three times as many
	masks           map[int]VecVirtual // the results of allBytes that are in registers
}

// unpacker writes the loop over the blocks of a format, each of which has the given numbers of elements and bytes.
func (s isa) unpacker(format string, elements, bytes int, unpack func(b block)) {
	s.function("unpack" + format)
	b := block{s, integer(Param("dst")), []GPVirtual{integer(Param("src"))}, integer(Param("stride")), GP64(), map[int]VecVirtual{}}
	LEAQ(Mem{Base: b.stride, Index: b.stride, Scale: 2}, b.stride3)
	for i := 1; i < s.lanes(16); i++ {
		b.quads = append(b.quads, GP64())
		LEAQ(Mem{Base: b.quads[i-1], Index: b.stride, Scale: 4}, b.quads[i])
	}
	left := integer(Param("blocks"))
	Label("block")
	unpack(b)
	b.advance(bytes, elements/runLen)
	DECQ(left)
	JNZ(LabelRef("block"))
	finish()
}

// words returns words lo to hi of the 16 bytes at an offset. Lane i of a result is the word of row i.
func (b block) words(at, lo, hi int) []VecVirtual {
	var v [4]VecVirtual
	for r, row := range []Mem{{}, {Index: b.stride, Scale: 1}, {Index: b.stride, Scale: 2}, {Index: b.stride3, Scale: 1}} {
		v[r], row.Disp = b.vec(), at
		for i, quad := range b.quads {
			row.Base = quad
			switch {
			case i == 0 && b.wide:
				VBROADCASTF32X4(row, v[r])
			case i == 0:
				VBROADCASTI128(row, v[r])
			case b.wide:
				VINSERTF32X4(U8(uint8(i)), row, v[r], v[r])
			default:
				VINSERTF128(U8(1), row, v[r], v[r])
			}
		}
	}
	return b.transposeQuads(v, lo, hi)
}

// transposeQuads takes each 128 bits of four registers for a matrix of 4 by 4 words, and returns rows lo to hi of its transpose.
func (s isa) transposeQuads(v [4]VecVirtual, lo, hi int) (rows []VecVirtual) {
	var upper, lower VecVirtual
	for i := lo; i < hi; i++ {
		if i == lo || i == 2 {
			words := []func(...Op){VUNPCKLPS, VUNPCKHPS}[i/2]
			upper, lower = s.vec(), s.vec()
			words(v[1], v[0], upper)
			words(v[3], v[2], lower)
		}
		rows = append(rows, s.vec())
		[]func(...Op){VUNPCKLPD, VUNPCKHPD}[i%2](lower, upper, rows[i-lo])
	}
	return rows
}

// setCodes stores the codes of four elements from element i on, less the code that stands for 0.
func (b block) setCodes(i int, codes VecVirtual, zero int) {
	if zero != 0 {
		with(VPSUBB, codes, b.allBytes(zero))
	}
	VMOVUPS(codes, b.unpacked(b.dst, i/runLen, i%runLen/4, 0))
}

// setScale stores the scale and the offset of n elements from element i on.
func (b block) setScale(i, n int, scale, offset VecVirtual) {
	for run := i / runLen; run < (i+n)/runLen; run++ {
		VMOVUPS(scale, b.unpacked(b.dst, run, scaleRow, 0))
		VMOVUPS(offset, b.unpacked(b.dst, run, offsetRow, 0))
	}
}

// noOffset returns -0, whose addition changes no number.
func (b block) noOffset() VecVirtual { return all32bits(b.vec(), 1<<31) }

// allBytes returns an operand with x in every byte. Only AVX-512 has the registers to keep it.
func (b block) allBytes(x int) Op {
	word := uint32(x) * 0x01010101
	if !b.wide {
		return vectorConstant(func(int) uint32 { return word })
	}
	if b.masks[x] == nil {
		b.masks[x] = all32bits(b.vec(), word)
	}
	return b.masks[x]
}

// bits returns n bits of each byte of w, moved from bit from to bit to.
func (b block) bits(w VecVirtual, from, n, to int) VecVirtual {
	v, mask := b.vec(), b.allBytes((1<<n-1)<<to)
	switch {
	case from > to:
		VPSRLD(U8(uint8(from-to)), w, v)
	case from < to:
		VPSLLD(U8(uint8(to-from)), w, v)
	default:
		VANDPS(mask, w, v)
		return v
	}
	return with(VANDPS, v, mask)
}

// spread returns four bits of each word, from the given one on, as the fifth bits of its four bytes.
func (b block) spread(w VecVirtual, first int) VecVirtual {
	v := all32bits(b.vec(), 15<<first)
	with(VANDPS, v, w)
	if first > 0 {
		VPSRLD(U8(uint8(first)), v, v)
	}
	with(VPMULLD, v, all32bits(b.vec(), 1<<4|1<<11|1<<18|1<<25))
	return with(VANDPS, v, b.allBytes(1<<4))
}

// float16 converts the lower or the upper half of each word.
func (b block) float16(w VecVirtual, half int) VecVirtual {
	v := b.vec()
	VPSHUFB(vectorConstant(func(lane int) uint32 { return 0x05040100 + uint32(lane%2*8+2*half)*0x01010101 }), w, v)
	order := b.vec()
	VMOVUPS(vectorConstant(func(lane int) uint32 { return uint32(lane/2*4 + lane%2) }), order)
	VPERMD(v, order, v)
	if b.wide {
		VCVTPH2PS(v.(Vec).AsY(), v)
	} else {
		VCVTPH2PS(v.(Vec).AsX(), v)
	}
	return v
}

// timesByte returns the product of a factor, topByte and the signed byte i of each word.
func (b block) timesByte(factor, w VecVirtual, i int) VecVirtual {
	return with(VMULPS, b.byteOnTop(w, selectByte(i)), factor)
}

// with replaces v by the result of an instruction on v and x.
func with(instruction func(...Op), v VecVirtual, x Op) VecVirtual {
	instruction(x, v, v)
	return v
}
