package fmath

import "math"

// The constants of Pow32.
const (
	SqrtHalfBits = 0x3fe6a09e667f3bcd // the bits of √½
	PowLimit32   = 160                // 2^±160 rounds to +Inf or 0 in float32
	RoundMagic   = 0x1.8p52           // adding it to |t| < 2^51 puts the nearest integer into the lowest bits
)

// Log2Coeff define p in log2((1+s)/(1-s)) = s·p(s²): the series of atanh, with a relative error below 2^-39.
var Log2Coeff = []float64{
	2 / math.Ln2 / 13, 2 / math.Ln2 / 11, 2 / math.Ln2 / 9, 2 / math.Ln2 / 7, 2 / math.Ln2 / 5, 2 / math.Ln2 / 3,
	2 / math.Ln2,
}

// TaylorCoeff are 1/8! down to 1/0!: e^r with a relative error below 2^-31 for |r| <= ln2/2.
var TaylorCoeff = []float64{1.0 / 40320, 1.0 / 5040, 1.0 / 720, 1.0 / 120, 1.0 / 24, 1.0 / 6, 1.0 / 2, 1, 1}

// Pow32 returns x^y within 0.51 ulp, with the special cases of [PowIEEE]. Pow32(x, 2) is exactly x*x.
func Pow32(x, y float32) float32 {
	a := Abs32(x)
	switch {
	case y == 0 || x == 1:
		return 1
	case y == 2:
		return Quiet32(x * x)
	case x != x || y != y || x < 0 && a <= math.MaxFloat32 && Floor32(y) != y:
		return math.Float32frombits(nanBits32)
	}
	p := float32(1)
	if a != 1 {
		p = float32(exp2(float64(log2(float64(a)) * float64(y))))
	}
	if isOdd(float64(y)) {
		return withSignOf(p, x)
	}
	return p
}

// log2 returns the binary logarithm of a float32 that is not negative, with a relative error below 2^-39.
func log2(x float64) float64 {
	switch {
	case x == 0:
		return math.Inf(-1)
	case x > math.MaxFloat64:
		return x
	}
	exponent := int64(math.Float64bits(x)-SqrtHalfBits) >> 52
	m := math.Float64frombits(math.Float64bits(x) - uint64(exponent<<52))
	s := (m - 1) / (m + 1)
	return float64(polynomial(float64(s*s), Log2Coeff)*s) + float64(exponent)
}

// exp2 returns 2^x for x limited to ±PowLimit32, with a relative error below 2^-31.
func exp2(x float64) float64 {
	x = max(min(x, PowLimit32), -PowLimit32)
	k := (x + RoundMagic) - RoundMagic
	return polynomial(float64((x-k)*math.Ln2), TaylorCoeff) * pow2(int(k))
}

// polynomial evaluates a polynomial by Horner's rule, without fused operations. The highest power comes first.
func polynomial(x float64, coefficients []float64) float64 {
	p := coefficients[0]
	for _, c := range coefficients[1:] {
		p = float64(p*x) + c
	}
	return p
}
