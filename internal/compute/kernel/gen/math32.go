package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	. "github.com/mmcloughlin/avo/reg"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// The methods of this file follow their namesakes in package fmath, operation by operation.

const (
	expMax32       = 89
	expMin32       = -104
	expm1Min32     = -20
	erfMax32       = 4
	erfcMax32      = 10.125
	sqrtHalfBits32 = 0x3f3504f3
	minusInf32     = 0xff800000
)

// math32 writes the functions of kernel/math32.go.
func math32(s isa) {
	ofOne := func(name string, f func(x bundle) bundle) {
		s.arithmetic(name, heavy, func(arg operand) bundle { return f(arg("x")) })
	}
	ofOne("exp32", func(x bundle) bundle { return s.exp32(s.limited(x, expMax32)) })
	ofOne("expm1F32", s.expm1F32)
	ofOne("log32", s.logOfAny32)
	ofOne("log1p32", s.log1p32)
	ofOne("logistic32", s.logistic32)
	ofOne("tanh32", func(x bundle) bundle {
		s.rawGates(nil, x, func(VecVirtual) {})
		return x
	})
	ofOne("erf32", s.erf32)
	ofOne("erfc32", s.erfc32)
	s.arithmetic("pow32", 1, func(arg operand) bundle { return s.pow32(arg("x"), arg("y")) })
}

// limited returns the minimum of x and a limit, and keeps NaN.
func (s isa) limited(x bundle, limit float32) bundle { return s.op(VMINPS, s.number(limit), x) }

// exp32 takes an x of at most expMax32. Where the result is 0 it computes e^0, because an underflow is slow.
func (s isa) exp32(x bundle) bundle {
	counts := s.holds(by(VCMPPS, notLess), x, s.number(expMin32))
	r, t := s.expReduce32(s.op(VANDPS, counts, x))
	q := s.expm1Reduced32(r)
	a, b := s.powerFactors32(t)
	return s.op(VANDPS, counts, s.op(VMULPS, s.fused(a, q, a), b))
}

func (s isa) expm1F32(x bundle) bundle {
	r, t := s.expReduce32(s.op(VMAXPS, s.number(expm1Min32), s.limited(x, expMax32)))
	q := s.expm1Reduced32(r)
	a, b := s.powerFactors32(t)
	reciprocal := s.op(VPSUBD, s.pattern(254<<23), b)
	return s.withSignOf(s.op(VMULPS, s.fused(a, q, s.op(VSUBPS, a, reciprocal)), b), x)
}

func (s isa) logistic32(x bundle) bundle {
	e, one := s.exp32(s.op(VORPS, x, s.pattern(signBit32))), s.number(1)
	return s.op(VDIVPS, s.choose(less, x, s.number(0), e, one), s.op(VADDPS, one, e))
}

func (s isa) expReduce32(x bundle) (r, t bundle) {
	magic := s.number(gateMagic)
	t = s.fused(x, s.number(gateLog2e), magic)
	k := s.op(VSUBPS, t, magic)
	return s.fused(k, s.number(-gateLn2Lo), s.fused(k, s.number(-gateLn2Hi), x)), t
}

func (s isa) expm1Reduced32(r bundle) bundle {
	return s.fused(s.op(VMULPS, s.polynomial(r, fmath.ExpCoeff32), r), r, r)
}

func (s isa) powerFactors32(t bundle) (a, b bundle) {
	sum := s.op(VPADDD, t, s.pattern(127))
	half := s.op(by(VPSRLD, U8(1)), sum)
	return s.op(by(VPSLLD, U8(23)), s.op(VPSUBD, sum, half)), s.op(by(VPSLLD, U8(23)), half)
}

// logOfAny32 is Log32.
func (s isa) logOfAny32(x bundle) bundle {
	normal := s.number(0x1p-126)
	shift := s.only(less, x, normal, s.number(-23))
	return s.log32(s.choose(less, x, normal, s.op(VMULPS, x, s.number(0x1p23)), x), shift, s.number(0))
}

func (s isa) log1p32(x bundle) bundle {
	one := s.number(1)
	u := s.op(VADDPS, one, x)
	lost := s.op(VSUBPS, x, s.op(VSUBPS, u, one))
	return s.withSignOf(s.log32(u, s.number(0), s.op(VDIVPS, lost, u)), x)
}

func (s isa) log32(x, shift, correction bundle) bundle {
	exponent := s.op(by(VPSRAD, U8(23)), s.op(VPSUBD, x, s.pattern(sqrtHalfBits32)))
	f := s.op(VSUBPS, s.op(VPSUBD, x, s.op(by(VPSLLD, U8(23)), exponent)), s.number(1))
	k := s.op(VADDPS, s.op(VCVTDQ2PS, exponent), shift)
	correction = s.fused(k, s.number(gateLn2Lo), correction)
	small := s.fused(s.op(VMULPS, s.polynomial(f, fmath.LogCoeff32), f), f, correction)
	y := s.fused(k, s.number(gateLn2Hi), s.op(VADDPS, f, small))

	zero := s.number(0)
	y = s.choose(atMost, x, s.number(math.MaxFloat32), y, x)
	y = s.op(VORPS, y, s.holds(by(VCMPPS, less), x, zero)) // a NaN
	return s.choose(equal, x, zero, s.pattern(minusInf32), y)
}

func (s isa) erf32(x bundle) bundle {
	tail := s.erfTail32(s.limited(s.abs(x), erfMax32))
	a := s.abs(x) // again, for lack of registers
	series, one := s.fused(s.polynomial(s.op(VMULPS, a, a), fmath.ErfCoeff32), a, a), s.number(1)
	return s.withSignOf(s.choose(less, a, one, series, s.op(VSUBPS, one, tail)), x)
}

// erfc32 has one limit for both signs: from erfMax32 on, the difference from 2 rounds to 2.
func (s isa) erfc32(x bundle) bundle {
	tail := s.erfTail32(s.limited(s.abs(x), erfcMax32))
	return s.choose(less, x, s.number(0), s.op(VSUBPS, s.number(2), tail), tail)
}

func (s isa) erfTail32(a bundle) bundle {
	two := s.number(2)
	over := s.op(VDIVPS, s.number(1), s.op(VADDPS, a, two))
	ratio := s.op(VMULPS, s.polynomial(s.op(VMULPS, s.op(VSUBPS, a, two), over), fmath.ErfcCoeff32), over)
	square := s.op(VMULPS, a, a)
	lost := s.fused(s.negated(a), a, square)
	r, t := s.expReduce32(s.negated(square))
	y := s.fused(ratio, s.expm1Reduced32(s.op(VADDPS, r, lost)), ratio)
	high, low := s.powerFactors32(t)
	return s.op(VMULPS, s.op(VMULPS, y, high), low)
}
