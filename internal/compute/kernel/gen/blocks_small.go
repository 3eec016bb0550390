package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// smallUnpackers is like unpackers, for the formats in the kernel package's blocks_small.go.
func smallUnpackers(s isa) {
	s.unpacker("Q3K", 256, 110, unpackQ3K)
	s.unpacker("IQ4NL", 32, 18, func(b block) { b.levels(2, b.float16(b.words(0, 0, 1)[0], 0)) })
	s.unpacker("IQ4XS", 256, 136, unpackIQ4XS)
}

func unpackQ3K(b block) {
	scale := with(VMULPS, b.float16(b.words(94, 3, 4)[0], 1), b.all32(1.0/topByte))
	packed, offset := b.words(92, 1, 4), b.noOffset()
	for w := range 4 {
		scales := b.signedScales(packed[w%2], w/2*4, packed[2], 2*w)
		for i := range 4 {
			b.setScale(runLen*(4*w+i), runLen, b.timesByte(scale, scales, i), offset)
		}
	}
	b.eachRunOfGroups(func() {
		high := b.words(0, 0, 4)
		for half := range 2 {
			for w, low := range b.words(32+32*half, 0, 4) {
				for group := range 4 {
					codes := with(VORPS, b.bits(low, 2*group, 2, 0), b.bits(high[w], 4*half+group, 1, 2))
					b.setCodes(128*half+32*group+4*w, codes, 4)
				}
			}
		}
	})
}

func unpackIQ4XS(b block) {
	head := b.words(0, 0, 2)
	scale := with(VMULPS, b.float16(head[0], 0), b.all32(1.0/topByte))
	b.repeat(8, 16, 2, func() {
		b.levels(8, b.timesByte(scale, b.signedScales(head[1], 0, head[0], 16), 0))
		with(VPSRLD, head[1], U8(4))
		with(VPSRLD, head[0], U8(2))
	})
}

// signedScales returns bytes from -32 to 31, each of which joins four bits of low and two bits of high, from the given bits on.
func (b block) signedScales(low VecVirtual, lowBit int, high VecVirtual, highBit int) VecVirtual {
	return with(VPSUBB, with(VORPS, b.bits(low, lowBit, 4, 0), b.bits(high, highBit, 2, 4)), b.allBytes(32))
}

// levels unpacks a group of IQ4_NL or IQ4_XS. Its codes are the levels that its nibbles select.
func (b block) levels(nibblesAt int, scale VecVirtual) {
	levels, table := [16]int8{-127, -104, -83, -65, -49, -35, -22, -10, 1, 13, 25, 38, 53, 69, 89, 113}, b.vec()
	b.setScale(0, 32, scale, b.noOffset())
	VMOVUPS(vectorConstant(func(lane int) (word uint32) {
		for i, level := range levels[lane%4*4:][:4] {
			word |= uint32(uint8(level)) << (8 * i)
		}
		return word
	}), table)
	for w, nibbles := range b.words(nibblesAt, 0, 4) {
		for half := range 2 {
			codes := b.bits(nibbles, 4*half, 4, 0)
			VPSHUFB(codes, table, codes)
			b.setCodes(16*half+4*w, codes, 0)
		}
	}
}
