package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// tailParts32 returns |x|, at most 14.5, and e^(-a²/2) and Φ(-a)·e^(a²/2) of that, as the Go function does.
func (s isa) tailParts32(x VecVirtual) (a, bell, ratio VecVirtual) {
	a, over, t := s.vec(), s.vec(), s.vec()
	VANDPS(all32bits(s.vec(), math.MaxInt32), x, a)
	VMINPS(a, s.all32(14.5), a) // of NaN and a number, the first operand written
	VADDPS(s.all32(5), a, over)
	VDIVPS(over, s.all32(1), over)
	VMOVAPS(over, t)
	VFMADD213PS(s.all32(-0x1.b08d3ep0), s.all32(0x1.ae5846p3), t)
	ratio = s.all32(-0x1.5c54dep-13)
	for _, c := range []float32{-0x1.ecf72ep-15, 0x1.067694p-8, 0x1.84bcep-6, 0x1.592ea2p-4, 0x1.c2ff58p-3, 0x1.cd3eb2p-2, 0x1.7a6e42p-1, 0x1.f4f768p-1} {
		VFMADD213PS(s.all32(c), t, ratio)
	}
	VMULPS(over, ratio, ratio)
	square := s.vec()
	VMULPS(a, a, square)
	VMULPS(s.all32(-0x1.715476p-1), square, square)
	return a, s.power32([]VecVirtual{square}, s.all32(powerLimit), s.all32(powerMagic))[0], ratio
}

func gelu32(s isa) {
	e := s.elements("gelu32")
	e.each("x", func() {
		v, zero := e.read("x"), s.vec()
		a, bell, ratio := s.tailParts32(v)
		VXORPS(zero, zero, zero)
		VMAXPS(zero, v, v) // of NaN and 0, and of two zeros, the first operand written
		VMULPS(ratio, bell, bell)
		VFNMADD231PS(bell, a, v)
		e.write(e.quiet(v), "dst")
	})
}

func gelu32Grad(s isa) {
	e := s.elements("gelu32Grad")
	e.each("x", func() {
		v, zero, upper := e.read("x"), s.vec(), s.vec()
		a, bell, ratio := s.tailParts32(v)
		VFNMADD231PS(s.all32(0x1.988454p-2), a, ratio)
		VMULPS(ratio, bell, bell)
		VSUBPS(bell, s.ones(), upper)
		VXORPS(zero, zero, zero)
		s.where(4, greater, v, zero, upper, bell, s.vec())
		VMULPS(e.read("dy"), bell, bell)
		e.write(e.quiet(bell), "dx")
	})
}
