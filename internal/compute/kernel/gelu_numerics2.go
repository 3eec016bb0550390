package kernel

import "math"

// Only numerics version 2 computes GELU in float64, like the functions of activation.go. Later versions use [GELU32].

var (
	geluKernel     = define("gelu", geluGeneric)
	geluGradKernel = define("geluGrad", geluGradGeneric)
)

// GELU sets dst[i] to x·Φ(x), Φ(x) = (1 + erf(x/√2))/2 (Hendrycks and Gimpel 2016):
// the exact form, not the approximation by tanh. ±0 give +0. The error stays below 0.501 ulp.
// dst may be x.
func GELU(dst, x []float32) { apply(geluKernel, dst, x) }

// GELUGrad sets dx[i] to dy·(Φ(x) + x·φ(x)), φ(x) = e^(-x²/2)/√2π. The error of the
// second factor stays below 2^-38 before the product is rounded. dx may be dy.
func GELUGrad(dx, dy, x []float32) { apply2(geluGradKernel, dx, dy, x) }

const (
	geluLimit = 14.5                 // beyond it, x·Φ(-x) rounds to 0
	density   = 0x1.9884533d43651p-2 // 1/√2π
)

// tailParts returns e^(-a²/2) and Φ(-a)·e^(a²/2) for a in [0, geluLimit]: the latter
// is smooth and falls as 1/a does. With s = 1/(a+5) it is s·P(t), t linear in s and
// from -1 to 1; P interpolates it at Chebyshev's points with a relative error below
// 2^-39.
func tailParts(a float64) (bell, ratio float64) {
	s := 1 / (a + 5)
	t := float64(s*tailScale) - tailShift
	p := tailCoeff[0]
	for _, c := range tailCoeff[1:] {
		p = float64(p*t) + c
	}
	q, two := expm1Parts(float64(float64(a*a) * -0.5))
	return float64(q*two) + two, float64(p * s)
}

const (
	tailScale = 0x1.ae58469ee5847p+3
	tailShift = 0x1.b08d3dcb08d3ep+0
)

var tailCoeff = [14]float64{
	-0x1.2f63ae29791f4p-23, -0x1.9099937fb78c3p-23, 0x1.554e33a840da4p-19, 0x1.abb09c34d17eap-18,
	-0x1.137a20bcb243bp-15, -0x1.94a6daab26c34p-13, 0x1.f7e9d1776e1a3p-19, 0x1.08ce1851a29bdp-8,
	0x1.840d88caf9d95p-6, 0x1.591b8993cc486p-4, 0x1.c304b01b4c82fp-3, 0x1.cd3f82cf0ede9p-2,
	0x1.7a6e2d5a3a59fp-1, 0x1.f4f765bdc51bbp-1,
}

// clampAbs returns |x|, at most limit; NaN stays.
func clampAbs(x, limit float64) float64 {
	a := math.Abs(x)
	if a > limit {
		return limit
	}
	return a
}

// geluGeneric is max(x, 0) - |x|·Φ(-|x|).
func geluGeneric(dst, x []float32) {
	for i, e := range x {
		v := float64(e)
		a := clampAbs(v, geluLimit)
		bell, ratio := tailParts(a)
		dst[i] = quiet32(float32(above(v) - float64(a*float64(bell*ratio))))
	}
}

// geluGradGeneric: Φ(x) + x·φ(x) is w = Φ(-|x|) - |x|·φ(x) below 0, and 1-w above.
func geluGradGeneric(dx, dy, x []float32) {
	for i, e := range x {
		a := clampAbs(float64(e), geluLimit)
		bell, ratio := tailParts(a)
		w := float64(bell * (ratio - float64(a*density)))
		if e > 0 {
			w = 1 - w
		}
		dx[i] = quiet32(float32(float64(dy[i]) * w))
	}
}
