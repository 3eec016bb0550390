package main

import (
	"fmt"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// blockKernels writes the decoders of quantized blocks. The kernel package describes the formats in blocks.go.
func blockKernels() {
	fifthBits := GLOBL("fifthBits", RODATA|NOPTR)
	for i := range 32 {
		DATA(4*i, U32(1<<i))
	}
	nibbles := func(b block, at, i int) VecVirtual { return bitField(b.bytes(at+i%16), i/16*4, 4) }
	fiveBits := func(b block, at, i int) VecVirtual {
		bit, set := YMM(), b.word(at)
		VMOVDQU(fifthBits.Offset(4*i), bit)
		VPAND(bit, set, set)
		VPCMPEQD(bit, set, set)
		return above(nibbles(b, at+4, i), bitField(set, 0, 1))
	}

	decoder("Q40", 1, 8, func(b block, _ int) eight {
		scale := b.float16(0)
		return func(i int) VecVirtual { return scaled(scale, b.centered(nibbles(b, 2, i))) }
	})
	decoder("Q41", 1, 0, func(b block, _ int) eight {
		scale, offset := b.float16(0), b.float16(2)
		return func(i int) VecVirtual { return with(VADDPS, scaled(scale, nibbles(b, 4, i)), offset) }
	})
	decoder("Q50", 1, 16, func(b block, _ int) eight {
		scale := b.float16(0)
		return func(i int) VecVirtual { return scaled(scale, b.centered(fiveBits(b, 2, i))) }
	})
	decoder("Q51", 1, 0, func(b block, _ int) eight {
		scale, offset := b.float16(0), b.float16(2)
		return func(i int) VecVirtual { return with(VADDPS, scaled(scale, fiveBits(b, 4, i)), offset) }
	})
	decoder("Q80", 1, 0, func(b block, _ int) eight {
		scale := b.float16(0)
		return func(i int) VecVirtual { return scaled(scale, signedByte(b.bytes(2+i), 0)) }
	})
	decoder("Q4K", 8, 0, func(b block, group int) eight {
		scale, minus := b.groupScales(group)
		return func(i int) VecVirtual {
			return with(VSUBPS, scaled(scale, bitField(b.bytes(16+group/2*32+i), group%2*4, 4)), minus)
		}
	})
	decoder("Q5K", 8, 0, func(b block, group int) eight {
		scale, minus := b.groupScales(group)
		return func(i int) VecVirtual {
			q := above(bitField(b.bytes(48+group/2*32+i), group%2*4, 4), bitField(b.bytes(16+i), group, 1))
			return with(VSUBPS, scaled(scale, q), minus)
		}
	})
	decoder("Q6K", 8, 32, func(b block, group int) eight {
		all := b.float16(208)
		scales := [2]VecVirtual{scaled(all, signedByte(b.word(192+2*group), 0)), scaled(all, signedByte(b.word(192+2*group), 8))}
		return func(i int) VecVirtual {
			low, high := b.bytes(group/4*64+group%2*32+i), b.bytes(128+group/4*32+i)
			return scaled(scales[i/16], b.centered(above(bitField(low, group%4/2*4, 4), bitField(high, group%4*2, 2))))
		}
	})
}

// eight decodes the eight elements of a group from i on.
type eight func(i int) VecVirtual

// block is the block that a decoder is reading. Its methods read nothing beyond it.
type block struct {
	start GPVirtual
	zero  VecVirtual // the integer that stands for 0
}

// decoder writes a function with one loop over blocks for each group. begin reads the scales of a group.
func decoder(format string, groups int, zero uint32, begin func(b block, group int) eight) {
	avx2.function("decode" + format)
	dst, dstStride := integer(Param("dst")), inBytes(Param("dstStride"))
	b, srcStride := block{start: integer(Param("src"))}, integer(Param("srcStride"))
	left, wanted := integer(Param("blocks")), integer(Param("group"))
	if zero != 0 {
		b.zero = all32bits(YMM(), zero)
	}
	for group := range groups {
		loop, next := fmt.Sprint("group", group), fmt.Sprint("after", group)
		CMPQ(wanted, U8(uint8(group)))
		JNE(LabelRef(next))
		Label(loop)
		decode := begin(b, group)
		for i := 0; i < 32; i += 8 {
			VMOVUPS(decode(i), Mem{Base: dst, Disp: 4 * i})
		}
		ADDQ(dstStride, dst)
		ADDQ(srcStride, b.start)
		DECQ(left)
		JNZ(LabelRef(loop))
		Label(next)
	}
	finish()
}

// bytes returns eight bytes, one in each lane.
func (b block) bytes(at int) VecVirtual {
	v := YMM()
	VPMOVZXBD(Mem{Base: b.start, Disp: at}, v)
	return v
}

// word returns the same four bytes in all lanes.
func (b block) word(at int) VecVirtual {
	v := YMM()
	VBROADCASTSS(Mem{Base: b.start, Disp: at}, v)
	return v
}

// float16 returns the same number in all lanes. It converts the word that ends with it, unless the block begins with it.
func (b block) float16(at int) VecVirtual {
	lanes := U8(0x00)
	if at > 0 {
		at, lanes = at-2, 0x55
	}
	v := YMM()
	VCVTPH2PS(b.word(at).(Vec).AsX(), v)
	VPSHUFD(lanes, v, v)
	return v
}

func (b block) centered(q VecVirtual) VecVirtual { return with(VPSUBD, q, b.zero) }

func (b block) groupScales(group int) (scale, minus VecVirtual) {
	sixBits := func(at, nibble int) VecVirtual {
		if group < 4 {
			return bitField(b.word(at), 8*group, 6)
		}
		return above(bitField(b.word(12), group%4*8+4*nibble, 4), bitField(b.word(at), group%4*8+6, 2))
	}
	return scaled(b.float16(0), sixBits(4, 0)), scaled(b.float16(2), sixBits(8, 1))
}

// bitField replaces each lane by n of its bits.
func bitField(v VecVirtual, first, n int) VecVirtual {
	VPSLLD(U8(uint8(32-first-n)), v, v)
	VPSRLD(U8(uint8(32-n)), v, v)
	return v
}

// signedByte replaces each lane by eight of its bits, with their sign.
func signedByte(v VecVirtual, first int) VecVirtual {
	VPSLLD(U8(uint8(24-first)), v, v)
	VPSRAD(U8(24), v, v)
	return v
}

// above puts further bits above nibbles.
func above(nibbles, bits VecVirtual) VecVirtual {
	VPSLLD(U8(4), bits, bits)
	VPOR(bits, nibbles, nibbles)
	return nibbles
}

// scaled replaces integers by their products with a scale.
func scaled(scale, q VecVirtual) VecVirtual {
	VCVTDQ2PS(q, q)
	return with(VMULPS, q, scale)
}

// with replaces v by the result of an instruction on v and x.
func with(instruction func(...Op), v, x VecVirtual) VecVirtual {
	instruction(x, v, v)
	return v
}
