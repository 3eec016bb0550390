package fmath

import "math"

// The constants of Erf and Erfc.
const (
	ErfSeriesMax = 0.75 // below it erf is a series, and from it on erfc is a continued fraction
	ErfcMax      = 28   // erfc rounds to 0 from here on

	SqrtPi = 1.77245385090551602729816748334114518279754945612238712821380779
)

// Erf returns the error function within 2 ulp. It keeps the sign of a zero.
func Erf(x float64) float64 {
	if a := math.Abs(x); a >= ErfSeriesMax {
		return math.Copysign(1-erfTail(a), x)
	}
	return Quiet(erfSeries(x))
}

// Erfc returns the complementary error function, 1 - erf(x), within 5 ulp.
func Erfc(x float64) float64 {
	switch {
	case x >= ErfSeriesMax:
		return erfTail(x)
	case x <= -ErfSeriesMax:
		return 2 - erfTail(-x)
	}
	return Quiet(1 - erfSeries(x))
}

// erfSeries returns erf(x) for |x| < ErfSeriesMax: 2/√π·(x - x³/(1!·3) + x⁵/(2!·5) - ...).
func erfSeries(x float64) float64 {
	z, sum := -float64(x*x), 0.0
	for n := 16.0; n >= 1; n-- {
		sum = z / n * (1/(n+n+1) + float64(sum))
	}
	return math.FMA(x, math.FMA(sum, 2/SqrtPi, 2/SqrtPi-1), x)
}

// erfTail returns erfc(a) for a >= ErfSeriesMax, by Laplace's continued fraction:
// e^(-a²)/√π / (a + (1/2)/(a + (2/2)/(a + (3/2)/(a + ...)))).
func erfTail(a float64) float64 {
	if a > ErfcMax {
		return 0
	}
	square := double{a, 0}.mul(double{a, 0})
	fraction := a
	for n := 20 + math.Floor(200/square.hi); n >= 1; n-- {
		fraction = a + float64(0.5*n)/fraction
	}
	return exp(-square.hi, -square.lo) / float64(fraction*SqrtPi)
}
