package gpu

import (
	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// This file has the functions of package fmath whose loops depend on their operands. The loops end for any bits.

// remainder divides the significands by long division. The result is exact.
func remainder(x, y ptx.Value) ptx.Value {
	const spare = 64 - 53 // bits that a step takes
	k, a, b := x.Kernel(), x.Abs(), y.Abs()
	isValid := isFinite(x).And(b.Greater(0))
	divides := isValid.And(a.AtLeast(b))
	parts := func(x ptx.Value) (significand, field ptx.Value) {
		bits := divides.Select(x, 1).As(ptx.U64)
		field = bits.Shr(52).Max(1) // a subnormal number has the unit of the least normal one
		return bits.Sub(field.Sub(1).Shl(52)), field
	}
	dividend, from := parts(a)
	divisor, to := parts(b)
	rest, shift := k.Variable(dividend), k.Variable(from.Sub(to).To(ptx.U32))
	k.Repeat(func() ptx.Value {
		left := shift.Get()
		step := left.Min(spare)
		shifted := rest.Get().Shl(step)
		rest.Set(shifted.Sub(shifted.Div(divisor).Mul(divisor)))
		shift.Set(left.Sub(step))
		return left.Greater(spare)
	})
	r := rest.Get().To(ptx.F64).Mul(0x1p-52).Mul(to.Shl(52).As(ptx.F64))
	return divides.Select(withSignOf(r, x), isValid.Select(x, nan))
}

func erf(x ptx.Value) ptx.Value {
	a := x.Abs()
	return a.AtLeast(fmath.ErfSeriesMax).Select(copySign(a.Like(1).Sub(erfTail(a)), x), erfSeries(x))
}

func erfc(x ptx.Value) ptx.Value {
	tail := erfTail(x.Abs())
	outer := x.Less(0).Select(x.Like(2).Sub(tail), tail)
	return x.Abs().AtLeast(fmath.ErfSeriesMax).Select(outer, x.Like(1).Sub(erfSeries(x)))
}

func erfSeries(x ptx.Value) ptx.Value {
	z, sum := x.Mul(x).Neg(), x.Like(0)
	for n := 16.0; n >= 1; n-- {
		sum = z.Div(n).Mul(sum.Add(1 / (n + n + 1)))
	}
	return x.FMA(sum.FMA(2/fmath.SqrtPi, 2/fmath.SqrtPi-1), x)
}

// erfTail returns 0 for any operand outside of its range.
func erfTail(a ptx.Value) ptx.Value {
	k := a.Kernel()
	a = a.AtLeast(fmath.ErfSeriesMax).And(a.AtMost(fmath.ErfcMax)).Select(a, fmath.ErfcMax)
	square := single(a).mul(single(a))
	fraction, terms := k.Variable(a), k.Variable(a.Like(200).Div(square.hi).Floor().Add(20))
	k.Repeat(func() ptx.Value {
		n := terms.Get()
		fraction.Set(a.Add(n.Mul(0.5).Div(fraction.Get())))
		terms.Set(n.Sub(1))
		return n.Greater(1)
	})
	return expOfDouble(square.negated()).Div(fraction.Get().Mul(fmath.SqrtPi))
}
