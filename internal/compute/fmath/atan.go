package fmath

import "math"

// Atan2 returns the angle of the point (x, y), from -π to π, within 2 ulp. The angle has the sign of y. The signs of
// zeros count: Atan2(±0, +0) = ±0 and Atan2(±0, -0) = ±π. Two infinities give an odd multiple of π/4.
func Atan2(y, x float64) float64 {
	if x != x || y != y {
		return math.Float64frombits(nan64)
	}
	a, b := math.Abs(y), math.Abs(x)
	var angle double
	switch {
	case a == 0:
	case a == b:
		angle = eighthTurns(1)
	case a < b:
		angle = atan(a / b)
	default:
		angle = eighthTurns(2).add(atan(b / a).negated())
	}
	if math.Signbit(x) {
		angle = eighthTurns(4).add(angle.negated())
	}
	return math.Copysign(angle.hi, y)
}

// eighthTurns returns n·π/4 for a power of two n.
func eighthTurns(n float64) double {
	return double{float64(n * (math.Pi / 4)), float64(n * QuarterPiRest)}
}

// atan returns the arc tangent of t from 0 to 1.
func atan(t float64) double {
	if t > 0.5 {
		return eighthTurns(1).add(atanSeries((t - 1) / (t + 1)))
	}
	return atanSeries(t)
}

// atanSeries returns t - t³/3 + t⁵/5 - ... for |t| <= 1/2.
func atanSeries(t float64) double {
	z, sum := -float64(t*t), 0.0
	for n := 55.0; n >= 3; n -= 2 {
		sum = float64(z * (1/n + sum))
	}
	return twoSum(t, float64(t*sum))
}
