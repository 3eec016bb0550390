package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// The activations of kernel/hard.go. The first operand written of a maximum or minimum is the one
// that the instructions return if there is a NaN.

func relu6(s isa) {
	e, zero, six := s.elements("relu6"), s.zero(), s.all32(6)
	e.holdNaN()
	e.each("x", func() {
		v := e.read("x")
		VMAXPS(v, zero, v)
		VMINPS(v, six, v)
		VADDPS(zero, v, v) // no -0
		e.write(e.quiet(v), "dst")
	})
}

// keepBetween sets d to +0 where v is not between 0 and top.
func (s isa) keepBetween(d, v VecVirtual, top float32) {
	zero, high := s.zero(), s.all32(top)
	if s.wide {
		k := K()
		VCMPPS(greater, zero, v, k)
		VCMPPS(less, high, v, k, k)
		VMOVAPS_Z(d, k, d)
		return
	}
	VCMPPS(greater, zero, v, zero)
	VCMPPS(less, high, v, high)
	VANDPS(zero, d, d)
	VANDPS(high, d, d)
}

func relu6Grad(s isa) {
	s.binary("relu6Grad", func(d, v VecVirtual) VecVirtual {
		s.keepBetween(d, v, 6)
		return d
	})
}

func hardSigmoidGrad(s isa) {
	s.binary("hardSigmoidGrad", func(d, v VecVirtual) VecVirtual {
		VDIVPS(s.all32(6), d, d)
		s.keepBetween(d, v, 1)
		return d
	})
}

func hardSigmoid64(s isa, x []VecVirtual) {
	for _, v := range x {
		VADDPD(all64(s.vec(), 3), v, v)
		VMAXPD(v, s.zero(), v)
		VMINPD(v, all64(s.vec(), 6), v)
		VDIVPD(all64(s.vec(), 6), v, v)
	}
}

func hardSwish64(s isa, x []VecVirtual) {
	for _, v := range x {
		VMAXPD(v, all64(s.vec(), -3), v)
		slope := s.vec()
		VADDPD(all64(s.vec(), 3), v, slope)
		VMINPD(slope, all64(s.vec(), 6), slope)
		VMULPD(slope, v, v)
		VDIVPD(all64(s.vec(), 6), v, v)
	}
}

// hardSwishGrad computes the parabola's slope everywhere, and replaces it where x is on a line.
func hardSwishGrad(s isa) {
	s.function("hardSwishGrad")
	dx, dy, x := open("dx", 4), open("dy", 4), open("x", 4)
	s.chained(x, []stream{dx, dy, x}, "x", func(wide []VecVirtual, k *mask) {
		for i, v := range wide {
			d, slope := s.widened(s.get(dy.from(i*s.lanes(8)), s.half(), k)), s.vec()
			VADDPD(v, v, slope)
			VADDPD(all64(s.vec(), 3), slope, slope)
			VMULPD(slope, d, slope)
			VDIVPD(all64(s.vec(), 6), slope, slope)
			s.where64(atLeast, v, all64(s.vec(), 3), d, slope)
			s.where64(atMost, v, all64(s.vec(), -3), s.zero(), slope)
			VMOVAPD(slope, v)
		}
		s.put(wide, dx, k)
	})
}

// softplusCoeff are 2/23 down to 2/1.
var softplusCoeff = []float64{
	2.0 / 23, 2.0 / 21, 2.0 / 19, 2.0 / 17, 2.0 / 15, 2.0 / 13, 2.0 / 11, 2.0 / 9, 2.0 / 7, 2.0 / 5, 2.0 / 3, 2,
}

// softplus64 is that of kernel/softplus.go.
func softplus64(s isa, x []VecVirtual) {
	u := make([]VecVirtual, len(x))
	for i, v := range x {
		u[i] = s.vec()
		VORPD(all64bits(s.vec(), signBit), v, u[i])
	}
	exp64(s, u)
	square := make([]VecVirtual, len(x))
	for i, v := range u {
		t := s.vec()
		VADDPD(all64(s.vec(), 2), v, t)
		VDIVPD(t, v, v)
		square[i] = t
		VMULPD(v, v, t)
	}
	p := s.poly(square, softplusCoeff)
	for i, v := range x {
		VMULPD(p[i], u[i], u[i])
		VADDPD(u[i], s.above(v), v)
	}
}

// softplusGrad64 replaces each y by 1-e^-y.
func softplusGrad64(s isa, y []VecVirtual) {
	for _, v := range y {
		VXORPD(all64bits(s.vec(), signBit), v, v)
	}
	s.clamp(y, expLimit)
	q, two := expm1Parts(s, y)
	for i, v := range y {
		VMULPD(two[i], q[i], q[i])
		VSUBPD(all64(s.vec(), 1), two[i], two[i])
		VADDPD(two[i], q[i], v)
		VXORPD(all64bits(s.vec(), signBit), v, v)
	}
}
