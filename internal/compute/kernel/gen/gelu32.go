package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"
)

// tailParts32 returns |x|, at most 14.5, and e^(-a²/2) and Φ(-a)·e^(a²/2) of that, as the Go function does.
func (s isa) tailParts32(x VecVirtual) (a, bell, ratio VecVirtual) {
	a, over, t := s.vec(), s.vec(), s.vec()
	VANDPS(all32bits(s.vec(), math.MaxInt32), x, a)
	VMINPS(a, all32(s.vec(), 14.5), a) // of NaN and a number, the first operand written
	VADDPS(all32(s.vec(), 5), a, over)
	VDIVPS(over, all32(s.vec(), 1), over)
	VMOVAPS(over, t)
	VFMADD213PS(all32(s.vec(), -0x1.b08d3ep0), all32(s.vec(), 0x1.ae5846p3), t)
	ratio = all32(s.vec(), -0x1.5c54dep-13)
	for _, c := range []float32{-0x1.ecf72ep-15, 0x1.067694p-8, 0x1.84bcep-6, 0x1.592ea2p-4, 0x1.c2ff58p-3, 0x1.cd3eb2p-2, 0x1.7a6e42p-1, 0x1.f4f768p-1} {
		VFMADD213PS(all32(s.vec(), c), t, ratio)
	}
	VMULPS(over, ratio, ratio)
	square := s.vec()
	VMULPS(a, a, square)
	VMULPS(all32(s.vec(), -0x1.715476p-1), square, square)
	return a, s.power32([]VecVirtual{square}, all32(s.vec(), powerLimit), all32(s.vec(), powerMagic))[0], ratio
}

func gelu32(s isa) {
	s.function("gelu32")
	dst, x := open("dst", 4), open("x", 4)
	walk("x", s.lanes(4), []stream{dst, x}, s.narrow, func(k []*mask) {
		v, zero := s.get(x, s.vec(), pick(k, 0)), s.vec()
		a, bell, ratio := s.tailParts32(v)
		VXORPS(zero, zero, zero)
		VMAXPS(zero, v, v) // of NaN and 0, and of two zeros, the first operand written
		VMULPS(ratio, bell, bell)
		VFNMADD231PS(bell, a, v)
		s.quiet32(v, all32bits(s.vec(), nan32), s.vec())
		s.store(v, dst.mem(), pick(k, 0), 4)
	})
	finish()
}

func gelu32Grad(s isa) {
	s.function("gelu32Grad")
	dx, dy, x := open("dx", 4), open("dy", 4), open("x", 4)
	walk("x", s.lanes(4), []stream{dx, dy, x}, s.narrow, func(k []*mask) {
		v, zero, upper := s.get(x, s.vec(), pick(k, 0)), s.vec(), s.vec()
		a, bell, ratio := s.tailParts32(v)
		VFNMADD231PS(all32(s.vec(), 0x1.988454p-2), a, ratio)
		VMULPS(ratio, bell, bell)
		VSUBPS(bell, all32(s.vec(), 1), upper)
		VXORPS(zero, zero, zero)
		s.where32(greater, v, zero, upper, bell)
		VMULPS(s.get(dy, s.vec(), pick(k, 0)), bell, bell)
		s.quiet32(bell, all32bits(s.vec(), nan32), s.vec())
		s.store(bell, dx.mem(), pick(k, 0), 4)
	})
	finish()
}

// where32 replaces into by from where a compares with b.
func (s isa) where32(predicate U8, a, b, from, into VecVirtual) {
	if s.wide {
		k := K()
		VCMPPS(predicate, b, a, k)
		VMOVAPS(from, k, into)
		return
	}
	t := s.vec()
	VCMPPS(predicate, b, a, t)
	VBLENDVPS(t, from, into, into)
}
