package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// partOfTurn subtracts the nearest integer from x, as the Go function does.
func (s isa) partOfTurn(x VecVirtual) VecVirtual {
	magic, whole := s.all32(0x1.8p23), s.vec()
	VMINPS(x, s.all32(1<<21), x) // of NaN and a number, the first operand written
	VMAXPS(x, s.all32(-1<<21), x)
	VADDPS(magic, x, whole)
	VSUBPS(magic, whole, whole)
	VSUBPS(whole, x, x)
	return x
}

// quarterSine returns sin(2πt) for |t| ≤ 1/4, as the Go function does.
func (s isa) quarterSine(t VecVirtual) VecVirtual {
	square, p := s.vec(), s.all32(0x1.3c4958p5)
	VMULPS(t, t, square)
	for _, c := range []float32{-0x1.3232dap6, 0x1.46676cp6, -0x1.4abbb6p5, 0x1.921fb4p2} {
		VFMADD213PS(s.all32(c), square, p)
	}
	VMULPS(t, p, p)
	return p
}

func wave(s isa) {
	s.formula("wave", "x", func(arg argument) VecVirtual {
		t, above, below := s.partOfTurn(arg("x")), s.vec(), s.vec()
		VSUBPS(t, s.all32(0.5), above)
		VSUBPS(t, s.all32(-0.5), below)
		VMINPS(above, t, t)
		VMAXPS(below, t, t)
		return s.quarterSine(t)
	})
}

func waveGrad(s isa) {
	s.binary("waveGrad", func(dy, x VecVirtual) VecVirtual {
		t := s.partOfTurn(x)
		VANDPS(all32bits(s.vec(), math.MaxInt32), t, t)
		VSUBPS(t, s.all32(0.25), t)
		slope := s.quarterSine(t)
		VMULPS(s.all32(0x1.921fb6p2), slope, slope)
		VMULPS(slope, dy, dy)
		return dy
	})
}
