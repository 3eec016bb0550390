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
	const block, infinity = 64, 0x7f800000
	s := avx2
	s.function("quantize")
	x := open("x", 4)
	at := func(i int) Mem { return Mem{Base: x.ptr, Disp: 4 * i} }
	counter, first := s.vec(), s.vec()
	s.load(s.row("quantizeBlocks", []uint64{0, 2, 1, 3}), counter, nil, 8)
	VPBROADCASTQ(address(Param("first")), first)
	VPADDQ(first, counter, counter)
	n := length("x")
	repeat("loop", n, block, []stream{x}, func([]*mask) {
		abs, most := all32bits(s.vec(), math.MaxInt32), all32bits(s.vec(), tinyBits)
		for i := 0; i < block; i += 8 {
			v := s.vec()
			VANDPS(at(i), abs, v)
			VPMAXUD(v, most, most)
		}
		bits, inverseBits := GP32(), GP32()
		VMOVD(s.fold(most, 4, VPMAXUD), bits)
		CMPL(bits, U32(infinity))
		JAE(LabelRef("next"))
		ADDL(U32(0x1fffff), bits)
		ANDL(U32(infinity), bits)
		SUBL(U32(2<<23), bits)
		MOVL(U32(254<<23), inverseBits)
		SUBL(bits, inverseBits)
		unit, inverse := spread(bits), spread(inverseBits)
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

// spread returns a register of AVX2 with the same 32 bits in every lane.
func spread(bits GPVirtual) VecVirtual {
	x, v := XMM(), YMM()
	VMOVD(bits, x)
	VPBROADCASTD(x, v)
	return v
}
