package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// quantize writes stochastic rounding of blocks of 64 elements, which both variants run with AVX2. Each word of the stream serves
// two elements.
func quantize() {
	const block = 64
	s := avx2
	s.function("quantize")
	x := open("x", 4)
	at := func(i int) Mem { return Mem{Base: x.ptr, Disp: 4 * i} }
	counter, first := s.vec(), s.vec()
	s.load(s.row("quantizeBlocks", []uint64{0, 2, 1, 3}), counter, nil, 8)
	VPBROADCASTQ(address(Param("first")), first)
	VPADDQ(first, counter, counter)
	n, finer := length("x"), Load(Param("finer"), GP32())
	repeat("loop", n, block, []stream{x}, func([]*mask) {
		abs, most := all32bits(s.vec(), math.MaxInt32), all32bits(s.vec(), tinyBits)
		for i := 0; i < block; i += 8 {
			v := s.vec()
			VANDPS(at(i), abs, v)
			VPMAXUD(v, most, most)
		}
		unit, inverse := quantizationUnit(most, finer, "next")
		round := func(i int, r VecVirtual) {
			v := s.vec()
			VCVTDQ2PS(r, r)
			VADDPS(all32bits(s.vec(), math.Float32bits(0.5)), r, r)
			VMULPS(all32bits(s.vec(), math.Float32bits(0x1p-16)), r, r)
			VMULPS(at(i), inverse, v)
			VADDPS(r, v, v)
			VROUNDPS(U8(9), v, v) // down, without an exception
			VMULPS(unit, v, v)
			VMOVUPS(v, at(i))
		}
		for half := range 2 {
			c := s.vec()
			VPADDQ(all64bits(s.vec(), uint64(4*half)), counter, c)
			for k, words := range s.philox(c) {
				low := s.vec()
				VPAND(all32bits(s.vec(), 0xffff), words, low)
				VPSRLD(U8(16), words, words)
				round(16*half+8*k, low)
				round(16*half+8*k+block/2, words)
			}
		}
		Label("next")
		VPADDQ(all64bits(s.vec(), block/8), counter, counter)
	})
	finish()
}

// quantizationUnit returns the unit for the largest magnitude in the lanes of most, and its inverse. It jumps to a
// label instead if that magnitude is not finite. Unless finer is nil, it is subtracted from the bits of the unit.
func quantizationUnit(most VecVirtual, finer Register, notFinite string) (unit, inverse VecVirtual) {
	const infinity = 0x7f800000
	bits, inverseBits := GP32(), GP32()
	VMOVD(avx2.fold(most, 4, VPMAXUD), bits)
	CMPL(bits, U32(infinity))
	JAE(LabelRef(notFinite))
	ADDL(U32(0x1fffff), bits)
	ANDL(U32(infinity), bits)
	SUBL(U32(2<<23), bits)
	if finer != nil {
		SUBL(finer, bits)
	}
	MOVL(U32(254<<23), inverseBits)
	SUBL(bits, inverseBits)
	return spread(bits), spread(inverseBits)
}

// streamBlocks writes the drawing of the blocks of a stream by their numbers, of which there are a multiple of 4.
// The numbers must be less than 2^32.
func streamBlocks() {
	s := avx2
	s.function("streamBlocks")
	dst, numbers := open("dst", 16), open("numbers", 8)
	repeat("loop", length("numbers"), 4, []stream{dst, numbers}, func([]*mask) {
		counter := s.vec()
		VMOVDQU(numbers.mem(), counter)
		for i, words := range s.philox(counter) { // blocks 0 and 2, then 1 and 3
			upper := XMM()
			VEXTRACTI128(U8(1), words, upper)
			VMOVDQU(words.AsX(), dst.at(i))
			VMOVDQU(upper, dst.at(i+2))
		}
	})
	finish()
}

// quantizeRows writes stochastic rounding of at least one row, whose width is a multiple of 8. Both variants run it.
func quantizeRows() {
	s := avx2
	s.function("quantizeRows")
	rows, noise := open("rows", 4), open("noise", 1)
	left, width, noiseStride := length("rows"), integer(Param("width")), integer(Param("noiseStride"))
	abs, scale, half := all32bits(s.vec(), math.MaxInt32), s.all32(0x1p16), all32bits(s.vec(), 1<<7)
	eachVector := func(label string, turn func(x, noise Mem)) {
		x, r, n := stream{ptr: GP64(), size: 4}, stream{ptr: GP64(), size: 1}, GP64()
		MOVQ(rows.ptr, x.ptr)
		MOVQ(noise.ptr, r.ptr)
		MOVQ(width, n)
		repeat(label, n, 8, []stream{x, r}, func([]*mask) { turn(x.mem(), r.mem()) })
	}

	Label("row")
	most := all32bits(s.vec(), tinyBits)
	eachVector("largest", func(x, _ Mem) {
		v := s.vec()
		VANDPS(x, abs, v)
		VPMAXUD(v, most, most)
	})
	unit, inverse := quantizationUnit(most, nil, "next")
	eachVector("round", func(x, noise Mem) {
		v, r := s.vec(), s.vec()
		VMULPS(x, inverse, v)
		VMULPS(scale, v, v)
		VCVTTPS2DQ(v, v)
		VPMOVZXBD(noise, r)
		VPSLLD(U8(8), r, r)
		VPADDD(half, r, r)
		VPADDD(r, v, v)
		VPSRAD(U8(16), v, v)
		VCVTDQ2PS(v, v)
		VMULPS(unit, v, v)
		VMOVUPS(v, x)
	})

	Label("next")
	LEAQ(Mem{Base: rows.ptr, Index: width, Scale: 4}, rows.ptr)
	ADDQ(noiseStride, noise.ptr)
	SUBQ(width, left)
	JNZ(LabelRef("row"))
	finish()
}

// spread returns a register of AVX2 with the same 32 bits in every lane.
func spread(bits GPVirtual) VecVirtual {
	x, v := XMM(), YMM()
	VMOVD(bits, x)
	VPBROADCASTD(x, v)
	return v
}
