package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// The constants of kernel/activation.go and kernel/gelu_numerics2.go.
const (
	geluLimit  = 14.5
	swishLimit = 112
	density    = 0x1.9884533d43651p-2
	tailScale  = 0x1.ae58469ee5847p+3
	tailShift  = 0x1.b08d3dcb08d3ep+0
	one32      = 0x3f800000
)

var tailCoeff = []float64{
	-0x1.2f63ae29791f4p-23, -0x1.9099937fb78c3p-23, 0x1.554e33a840da4p-19, 0x1.abb09c34d17eap-18,
	-0x1.137a20bcb243bp-15, -0x1.94a6daab26c34p-13, 0x1.f7e9d1776e1a3p-19, 0x1.08ce1851a29bdp-8,
	0x1.840d88caf9d95p-6, 0x1.591b8993cc486p-4, 0x1.c304b01b4c82fp-3, 0x1.cd3f82cf0ede9p-2,
	0x1.7a6e2d5a3a59fp-1, 0x1.f4f765bdc51bbp-1,
}

// clamp limits each x to ±limit. x is the second operand, which the instructions return if it
// is NaN.
func (s isa) clamp(x []VecVirtual, limit float64) {
	for _, v := range x {
		VMINPD(v, all64(s.vec(), limit), v)
		VMAXPD(v, all64(s.vec(), -limit), v)
	}
}

// zero returns a vector of +0.
func (s isa) zero() VecVirtual {
	z := s.vec()
	VXORPD(z, z, z)
	return z
}

// above returns max(x, 0), +0 for NaN.
func (s isa) above(x VecVirtual) VecVirtual {
	y := s.vec()
	VMAXPD(s.zero(), x, y)
	return y
}

// copies returns each x once more.
func (s isa) copies(x []VecVirtual) []VecVirtual {
	y := make([]VecVirtual, len(x))
	for i := range x {
		y[i] = s.vec()
		VMOVAPD(x[i], y[i])
	}
	return y
}

func elu64(s isa, x []VecVirtual) {
	high := make([]VecVirtual, len(x))
	for i, v := range x {
		high[i] = s.above(v)
		VMINPD(v, s.zero(), v)
	}
	s.clamp(x, expLimit)
	q, two := expm1Parts(s, x)
	for i, v := range x {
		VMULPD(two[i], q[i], q[i])
		VSUBPD(all64(s.vec(), 1), two[i], two[i])
		VADDPD(two[i], q[i], q[i])
		VADDPD(q[i], high[i], v)
	}
}

// most replaces each x by |x|, at most limit; NaN stays.
func (s isa) most(x []VecVirtual, limit float64) {
	for _, v := range x {
		VANDNPD(v, all64bits(s.vec(), signBit), v)
		VMINPD(v, all64(s.vec(), limit), v)
	}
}

// tailParts returns e^(-a²/2) and Φ(-a)·e^(a²/2), as the Go function does.
func (s isa) tailParts(a []VecVirtual) (bell, ratio []VecVirtual) {
	var t, over, square []VecVirtual
	for _, v := range a {
		x, y := s.vec(), s.vec()
		VADDPD(all64(s.vec(), 5), v, x)
		VDIVPD(x, all64(s.vec(), 1), x)
		VMULPD(all64(s.vec(), tailScale), x, y)
		VSUBPD(all64(s.vec(), tailShift), y, y)
		t, over = append(t, y), append(over, x)
	}
	ratio = s.poly(t, tailCoeff)
	for i := range ratio {
		VMULPD(over[i], ratio[i], ratio[i])
	}
	for _, v := range a {
		x := s.vec()
		VMULPD(v, v, x)
		VMULPD(all64(s.vec(), -0.5), x, x)
		square = append(square, x)
	}
	bell, two := expm1Parts(s, square)
	for i, q := range bell {
		VMULPD(two[i], q, q)
		VADDPD(two[i], q, q)
	}
	return bell, ratio
}

func gelu64(s isa, x []VecVirtual) {
	a := s.copies(x)
	s.most(a, geluLimit)
	bell, ratio := s.tailParts(a)
	for i, v := range x {
		VMULPD(ratio[i], bell[i], bell[i])
		VMULPD(bell[i], a[i], a[i])
		VSUBPD(a[i], s.above(v), v)
	}
}

func geluGrad64(s isa, x []VecVirtual) {
	a := s.copies(x)
	s.most(a, geluLimit)
	bell, ratio := s.tailParts(a)
	for i, v := range x {
		VMULPD(all64(s.vec(), density), a[i], a[i])
		VSUBPD(a[i], ratio[i], ratio[i])
		VMULPD(ratio[i], bell[i], a[i])
		VSUBPD(a[i], all64(s.vec(), 1), bell[i])
		s.where64(greater, v, s.zero(), bell[i], a[i])
		VMOVAPD(a[i], v)
	}
}

// negative returns -x for each.
func (s isa) negative(x []VecVirtual) []VecVirtual {
	y := make([]VecVirtual, len(x))
	for i := range x {
		y[i] = s.vec()
		VXORPD(all64bits(s.vec(), signBit), x[i], y[i])
	}
	return y
}

func swish64(s isa, x []VecVirtual) {
	v := s.copies(x)
	s.clamp(v, swishLimit)
	q, two := expm1Parts(s, s.negative(v))
	for i := range x {
		VMULPD(two[i], q[i], q[i])
		VADDPD(two[i], q[i], q[i])
		VADDPD(all64(s.vec(), 1), q[i], q[i])
		s.where64(greater, x[i], s.zero(), x[i], v[i])
		VDIVPD(q[i], v[i], x[i])
	}
}

func swishGrad64(s isa, x []VecVirtual) {
	s.clamp(x, swishLimit)
	q, two := expm1Parts(s, s.negative(x))
	for i, v := range x {
		one := all64(s.vec(), 1)
		VMULPD(two[i], q[i], q[i])
		VADDPD(two[i], q[i], q[i])
		VADDPD(one, q[i], q[i])
		VDIVPD(q[i], one, q[i])
		VSUBPD(q[i], one, two[i])
		VMULPD(two[i], v, v)
		VADDPD(one, v, v)
		VMULPD(q[i], v, v)
	}
}

func sigmoidGrad(s isa) {
	s.binary("sigmoidGrad", func(d, v VecVirtual) VecVirtual {
		VMULPS(v, d, d)
		VSUBPS(v, s.ones(), v)
		VMULPS(v, d, d)
		return d
	})
}

func tanhGrad(s isa) {
	s.binary("tanhGrad", func(d, v VecVirtual) VecVirtual {
		VMULPS(v, v, v)
		VSUBPS(v, s.ones(), v)
		VMULPS(v, d, d)
		return d
	})
}

// ones returns a vector of 1 in float32.
func (s isa) ones() VecVirtual { return all32bits(s.vec(), one32) }

func eluGrad(s isa) {
	s.binary("eluGrad", func(d, v VecVirtual) VecVirtual {
		low := s.vec()
		VADDPS(s.ones(), v, low)
		VMULPS(low, d, low)
		s.wherePositive(v, d, low)
		return low
	})
}

// leaky scales x where y is not above 0.
func leaky(s isa) {
	s.formula("leaky", "x", func(arg argument) VecVirtual {
		v, low := arg("x"), s.vec()
		VMULPS(arg("slope"), v, low)
		s.wherePositive(arg("y"), v, low)
		return low
	})
}

// leakyUnit scales dy where x is not at least 0.
func leakyUnit(s isa) {
	s.formula("leakyUnit", "x", func(arg argument) VecVirtual {
		d, low := arg("dy"), s.vec()
		VMULPS(arg("slope"), d, low)
		x, zero := arg("x"), s.zero()
		s.where(4, atLeast, x, zero, d, low, zero)
		return low
	})
}

func prelu(s isa) {
	s.binary("prelu", func(x, slope VecVirtual) VecVirtual {
		VMULPS(slope, x, slope)
		s.wherePositive(x, x, slope)
		return slope
	})
}

func preluGrad(s isa) {
	s.formula("preluGrad", "x", func(arg argument) VecVirtual {
		d, low := arg("dy"), arg("slope")
		VMULPS(low, d, low)
		s.wherePositive(arg("x"), d, low)
		return low
	})
}

// preluSlope adds +0 where x is positive, as the portable code does: that turns -0 into +0.
func preluSlope(s isa) {
	s.formula("preluSlope", "x", func(arg argument) VecVirtual {
		d, v := arg("dy"), arg("x")
		VMULPS(v, d, d)
		s.wherePositive(v, s.zero(), d)
		VADDPS(arg("sum"), d, d)
		return d
	})
}

func relu(s isa) {
	e, zero := s.elements("relu"), s.zero32()
	e.each("x", func() {
		v := e.read("x")
		VMAXPS(zero, v, v) // of NaN and 0, and of two zeros, the first operand written
		e.write(v, "dst")
	})
}

func reluGrad(s isa) {
	e := s.elements("reluGrad")
	e.holdNaN()
	zero := s.zero32()
	e.each("y", func() {
		v, d := e.read("y"), e.quiet(e.read("dy"))
		s.keep(greater, v, zero, d, v)
		e.write(d, "dx")
	})
}
