package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// pow32 is fmath.Pow32 for one register. Its two halves are a bundle of float64. Later special cases override earlier
// ones.
func (s isa) pow32(x, y bundle) bundle {
	a := s.abs(x)
	p := s.joinHalves(s.exp2(s.op(VMULPD, s.log2(s.halves(a)), s.halves(y))))
	one, zero := s.number(1), s.number(0)
	p = s.choose(equal, a, one, one, p)

	halfRounded := s.rounded(toNearest, s.op(VMULPS, y, s.number(0.5)))
	fromEven := s.abs(s.op(VSUBPS, y, s.op(VADDPS, halfRounded, halfRounded)))
	p = s.withSignOf(p, s.only(equal, fromEven, one, x))

	finite := s.only(atMost, a, s.number(math.MaxFloat32), x)
	noInteger := s.holds(by(VCMPPS, notEqual), s.rounded(downward, y), y)
	p = s.op(VORPS, p, s.only(less, finite, zero, noInteger)) // a NaN

	p = s.choose(equal, y, s.number(2), s.op(VMULPS, x, x), p)
	return s.choose(equal, y, zero, one, s.choose(equal, x, one, one, p))
}

// halves returns a register of float32 as two of float64.
func (s isa) halves(x bundle) (wide bundle) {
	for i := range 2 {
		half := s.half()
		s.extract(i, x[0], half)
		wide = append(wide, s.widened(half))
	}
	return wide
}

// joinHalves is the inverse of halves.
func (s isa) joinHalves(x bundle) bundle {
	low, high, v := s.half(), s.half(), s.vec()
	s.toFloat32(x[0], low)
	s.toFloat32(x[1], high)
	s.join(low, high, v)
	return bundle{v}
}

func (s isa) number64(x float64) bundle    { return bundle{all64(s.vec(), x)} }
func (s isa) pattern64(bits uint64) bundle { return bundle{all64bits(s.vec(), bits)} }

// log2 keeps the bias in the exponent, because AVX2 can neither shift an int64 nor convert it to float64.
func (s isa) log2(x bundle) bundle {
	const bias = 1023 << 52
	biased := s.op(by(VPSRLQ, U8(52)), s.op(VPADDQ, x, s.pattern64(bias-fmath.SqrtHalfBits)))
	m := s.op(VPSUBQ, s.op(VPADDQ, x, s.pattern64(bias)), s.op(by(VPSLLQ, U8(52)), biased))
	exponent := s.op(VSUBPD, s.op(VORPD, biased, s.number64(0x1p52)), s.number64(0x1p52+1023))
	one := s.number64(1)
	ratio := s.op(VDIVPD, s.op(VSUBPD, m, one), s.op(VADDPD, m, one))
	y := s.op(VADDPD, s.op(VMULPD, s.poly(s.op(VMULPD, ratio, ratio), fmath.Log2Coeff), ratio), exponent)
	y = s.chooseBy(by(VCMPPD, atMost), 8, x, s.number64(math.MaxFloat64), y, x)
	return s.chooseBy(by(VCMPPD, equal), 8, x, s.number64(0), s.number64(math.Inf(-1)), y)
}

// exp2 overwrites x.
func (s isa) exp2(x bundle) bundle {
	s.clamp(x, fmath.PowLimit32)
	magic := s.number64(roundMagic)
	t := s.op(VADDPD, x, magic)
	r := s.op(VMULPD, s.op(VSUBPD, x, s.op(VSUBPD, t, magic)), s.number64(math.Ln2))
	return s.op(VMULPD, s.poly(r, fmath.TaylorCoeff), s.op(by(VPSLLQ, U8(52)), s.op(VPADDQ, t, s.pattern64(1023))))
}
