package fmath

import "math"

// The constants of Exp.
const (
	Ln2Hi = 6.93147180369123816490e-01 // upper 33 bits: k*Ln2Hi is exact for |k| < 2^20
	Ln2Lo = 1.90821492927058770002e-10
	Log2e = 1.44269504088896338700e+00

	ExpMax = 7.09782712893383973096e+02  // Exp overflows above
	ExpMin = -7.45133219101941108420e+02 // Exp is 0 below
)

// Exp returns e^x within 1 ulp. Exp(+Inf) = +Inf, Exp(-Inf) = 0, Exp(NaN) = NaN.
func Exp(x float64) float64 { return exp(x, 0) }

// Expm1 returns e^x - 1 within 2 ulp. It keeps the sign of a zero.
func Expm1(x float64) float64 {
	if !(math.Abs(x) < 1) {
		return Quiet(float64(Exp(x)) - 1)
	}
	sum := 0.0 // becomes x/2! + x²/3! + ...
	for n := 20.0; n >= 2; n-- {
		sum = math.FMA(x, sum, x) / n
	}
	return math.Copysign(math.FMA(x, sum, x), x)
}

// Logistic returns 1/(1+e^-x) within 2.5 ulp.
func Logistic(x float64) float64 {
	e := float64(Exp(-math.Abs(x)))
	if x < 0 {
		return e / (1 + e)
	}
	return Quiet(1 / (1 + e))
}

// Tanh returns the hyperbolic tangent within 2.5 ulp. It keeps the sign of a zero.
func Tanh(x float64) float64 {
	const limit = 20 // tanh rounds to 1 from here on
	a := min(math.Abs(x), limit)
	m := Expm1(a + a)
	return Quiet(math.Copysign(m/(m+2), x))
}

// exp returns e^(x+lo) for a lo that is tiny beside x: FreeBSD's e_exp.c, with
// the correction entering where the reduction's own does.
func exp(x, lo float64) float64 {
	switch {
	case x != x:
		return math.Float64frombits(nan64)
	case x > ExpMax:
		return math.Inf(1)
	case x < ExpMin:
		return 0
	}
	k := math.Floor(float64(x*Log2e) + 0.5)
	hi := x - float64(k*Ln2Hi)
	lo = float64(k*Ln2Lo) - lo
	return scale(expReduced(hi, lo), int(k))
}

// ExpCoeff are P5 down to P1 of e_exp.c.
var ExpCoeff = []float64{
	4.13813679705723846039e-08, -1.65339022054652515390e-06, 6.61375632143793436117e-05,
	-2.77777777770155933842e-03, 1.66666666666666657415e-01,
}

// expReduced returns e^(hi-lo), |hi| < 0.35, by the rational form of e_exp.c:
// e^r = 1 + r + r*c/(2-c) with c = r - r²(P1 + r²(P2 + ...)).
func expReduced(hi, lo float64) float64 {
	r := hi - lo
	t := float64(r * r)
	c := r - float64(t*polynomial(t, ExpCoeff))
	return 1 - ((lo - float64(r*c)/(2-c)) - hi)
}

// scale returns y * 2^k, rounded once, for y near 1 and any k that exp meets.
func scale(y float64, k int) float64 {
	switch {
	case k > 1023:
		return float64(y*pow2(k-1)) * 2 // x*2 is compiled as x+x, and that would fuse
	case k < -1021:
		return float64(y*pow2(k+1000)) * pow2(-1000)
	}
	return y * pow2(k)
}

// pow2 returns 2^k for the exponents of normal numbers.
func pow2(k int) float64 { return math.Float64frombits(uint64(k+1023) << 52) }
