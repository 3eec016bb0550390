package main

import (
	"math"
	"math/bits"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// regrid writes both forms: with add, what dst has is added before the result is scaled.
func regrid(s isa, name string, add bool) {
	s.function(name)
	dst, g := open("dst", 4), open("g", 4)
	constant := func(field string) VecVirtual { return s.repeated(Param("c").Field(field)) }
	// The steps of a number are the bits by which its sum with a constant differs from the constant. The loop adds up the
	// sums' bits as they are, so it begins with those of the constants of all turns, negated.
	n, zero, turns := length("g"), s.vec(), s.vec()
	VXORPS(zero, zero, zero)
	ADDQ(U8(uint8(s.lanes(4)-1)), n)
	SHRQ(U8(uint8(bits.Len(uint(s.lanes(4)))-1)), n)
	VMOVD(n.As32(), turns.(Vec).AsX())
	VPBROADCASTD(turns.(Vec).AsX(), turns)
	type part struct{ constant, sum VecVirtual }
	var parts []part
	for _, field := range []string{"high", "middle", "low"} {
		p := part{constant(field), s.vec()}
		VPMULLD(p.constant, turns, p.sum)
		VPSUBD(p.sum, zero, p.sum)
		parts = append(parts, p)
	}
	factor, abs, top := constant("factor"), all32bits(s.vec(), math.MaxInt32), s.vec()
	VXORPS(top, top, top)
	walk("g", s.lanes(4), []stream{dst, g}, s.narrow, func(k []*mask) {
		x, rest, t := s.vec(), s.vec(), s.vec()
		ahead(k, dst)
		s.load(g.mem(), x, pick(k, 0), 4)
		VANDPS(abs, x, t)
		VPMAXUD(t, top, top)
		from := x
		for i, p := range parts {
			VADDPS(p.constant, from, t)
			VPADDD(t, p.sum, p.sum)
			VSUBPS(p.constant, t, t)
			if i < len(parts)-1 {
				VSUBPS(t, from, rest)
				from = rest
			}
		}
		VSUBPS(rest, x, x)
		VADDPS(t, x, x)
		if add {
			s.load(dst.mem(), t, pick(k, 0), 4)
			VADDPS(t, x, x)
		}
		VMULPS(factor, x, x)
		s.store(x, dst.mem(), pick(k, 0), 4)
	})
	for i, p := range parts {
		s.result(i, p.sum, 4, VPADDD)
	}
	s.result(len(parts), top, 4, VPMAXUD)
	finish()
}
