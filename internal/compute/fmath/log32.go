package fmath

import "math"

// SqrtHalfBits32 are the bits of √½, the least significand that log32 works with.
const SqrtHalfBits32 = 0x3f3504f3

// LogCoeff32 define p in log(1+f) = f + f²·p(f), with a relative error of 2^-27.8 for 1+f from √½ to √2.
var LogCoeff32 = []float32{
	-0x1.38411cp-4, 0x1.085f38p-3, -0x1.0f3ffep-3, 0x1.226e36p-3, -0x1.5425c2p-3,
	0x1.99a418p-3, -0x1.000432p-2, 0x1.55555p-2, -0x1.fffff8p-2,
}

// Log32 returns the natural logarithm within 1 ulp. Log32(±0) = -Inf, and the logarithm of a negative number is NaN.
func Log32(x float32) float32 {
	if x < 0x1p-126 {
		return log32(x*0x1p23, -23, 0)
	}
	return log32(x, 0, 0)
}

// Log1p32 returns the natural logarithm of 1+x within 1.5 ulp. It keeps the sign of a zero.
func Log1p32(x float32) float32 {
	u := 1 + x
	lost := x - (u - 1)
	return withSignOf(log32(u, 0, lost/u), x)
}

// log32 returns log(x·2^shift) + correction, for a tiny correction and an x that is not subnormal.
func log32(x, shift, correction float32) float32 {
	switch {
	case x == 0:
		return float32(math.Inf(-1))
	case !(x > 0):
		return math.Float32frombits(nanBits32)
	case x > math.MaxFloat32:
		return x
	}
	exponent := int32(math.Float32bits(x)-SqrtHalfBits32) >> 23
	f := math.Float32frombits(math.Float32bits(x)-uint32(exponent<<23)) - 1
	k := float32(exponent) + shift
	small := FMA32(float32(polynomial32(f, LogCoeff32)*f), f, FMA32(k, Ln2Lo32, correction))
	return FMA32(k, Ln2Hi32, f+small)
}
