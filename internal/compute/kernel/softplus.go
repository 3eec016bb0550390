package kernel

import "math"

var (
	softplusKernel     = define("softplus", softplusGeneric)
	softplusGradKernel = define("softplusGrad", softplusGradGeneric)
)

// Softplus sets dst[i] to the logarithm of 1+e^x[i] (Dugas et al. 2001). The error stays below 0.501 ulp. dst may be x.
func Softplus(dst, x []float32) { apply(softplusKernel, dst, x) }

// SoftplusGrad sets dx[i] to dy[i]*(1-e^-y[i]), where y is Softplus' result: its slope is the sigmoid of its argument. dx
// may be dy.
func SoftplusGrad(dx, dy, y []float32) { apply2(softplusGradKernel, dx, dy, y) }

// softplusGeneric is max(x, 0) + log(1+u), u = e^-|x|. With s = u/(2+u), which is at most 1/3, the logarithm is
// 2(s + s³/3 + ... + s^23/23); what is missing is below 2^-42 of it.
func softplusGeneric(dst, x []float32) {
	for i, e := range x {
		v := float64(e)
		u := exp64(-math.Abs(v))
		s := u / (2 + u)
		z := float64(s * s)
		p := 2.0 / 23
		for _, c := range &softplusCoeff {
			p = float64(p*z) + c
		}
		dst[i] = quiet32(float32(above(v) + float64(s*p)))
	}
}

// softplusCoeff are 2/21 down to 2/1.
var softplusCoeff = [11]float64{
	2.0 / 21, 2.0 / 19, 2.0 / 17, 2.0 / 15, 2.0 / 13, 2.0 / 11, 2.0 / 9, 2.0 / 7, 2.0 / 5, 2.0 / 3, 2,
}

func softplusGradGeneric(dx, dy, y []float32) {
	for i, e := range y {
		q, two := expm1Parts(clamp(-float64(e), expLimit))
		dx[i] = quiet32(float32(float64(dy[i]) * -(float64(q*two) + (two - 1))))
	}
}
