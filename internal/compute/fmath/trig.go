package fmath

import "math"

// LargeAngle is the greatest angle for which the reduction by π/2 in three words
// of 33 bits is exact where it matters.
const LargeAngle = 1 << 20

// π/2 as a sum.
const (
	HalfPi1 = 1.57079632673412561417e+00 // 33 bits
	HalfPi2 = 6.07710050630396597660e-11 // the next 33
	HalfPi3 = 2.02226624871116645580e-21 // the next 33
	HalfPi4 = 8.47842766036889956997e-32 // the rest
)

// The coefficients of FreeBSD's k_sin.c and k_cos.c: S6 down to S1, and C6 down to C1.
var (
	SinCoeff = []float64{
		1.58969099521155010221e-10, -2.50507602534068634195e-08, 2.75573137070700676789e-06,
		-1.98412698298579493134e-04, 8.33333333332248946124e-03, -1.66666666666666324348e-01,
	}
	CosCoeff = []float64{
		-1.13596475577881948265e-11, 2.08757232129817482790e-09, -2.75573143513906633035e-07,
		2.48015872894767294178e-05, -1.38888888888741095749e-03, 4.16666666666666019037e-02,
	}
)

// Sin returns the sine of x radians within 1 ulp. Sin(±0) = ±0, Sin of NaN or
// ±Inf is NaN.
func Sin(x float64) float64 {
	if x-x != 0 {
		return math.Float64frombits(nan64)
	}
	q, r := reduce(x)
	return quadrant(q, r)
}

// Cos returns the cosine of x radians within 1 ulp, for the arguments of Sin.
func Cos(x float64) float64 {
	if x-x != 0 {
		return math.Float64frombits(nan64)
	}
	q, r := reduce(x)
	return quadrant(q+1, r)
}

// Tan returns the tangent of x radians within 2.5 ulp, for the arguments of Sin.
func Tan(x float64) float64 {
	if x-x != 0 {
		return math.Float64frombits(nan64)
	}
	q, r := reduce(x)
	return quadrant(q, r) / quadrant(q+1, r)
}

// quadrant returns sin(r + q*π/2).
func quadrant(q int, r double) float64 {
	var y float64
	if q&1 == 0 {
		y = sinReduced(r.hi, r.lo)
	} else {
		y = cosReduced(r.hi, r.lo)
	}
	if q&2 != 0 {
		return -y
	}
	return y
}

// reduce returns q and r with x = q*π/2 + r and |r| <= π/4 or hardly more
// (Cody and Waite's method).
func reduce(x float64) (q int, r double) {
	switch {
	case x > LargeAngle:
		return reduceLarge(x)
	case x < -LargeAngle:
		q, r = reduceLarge(-x)
		return -q, r.negated()
	}
	k := math.Floor(float64(x*(2/math.Pi)) + 0.5)
	if k == 0 {
		return 0, double{x, 0} // keeps -0
	}
	r = twoSum(x-float64(k*HalfPi1), -float64(k*HalfPi2))
	return int(k), r.add(double{-float64(k * HalfPi3), -float64(k * HalfPi4)})
}

// sinReduced returns sin(x+lo) for |x| <= π/4 (FreeBSD's k_sin.c).
func sinReduced(x, lo float64) float64 {
	z := float64(x * x)
	r, s1 := polynomial(z, SinCoeff[:5]), SinCoeff[5]
	v := float64(z * x)
	return x - ((float64(z*(float64(0.5*lo)-float64(v*r))) - lo) - float64(v*s1))
}

// cosReduced returns cos(x+lo) for |x| <= π/4 (FreeBSD's k_cos.c).
func cosReduced(x, lo float64) float64 {
	z := float64(x * x)
	r := float64(z * polynomial(z, CosCoeff))
	half := float64(0.5 * z)
	w := 1 - half
	return w + ((1 - w - half) + (float64(z*r) - float64(x*lo)))
}
