package kernel

var (
	leakyKernel       = define("leaky", leakyGeneric)
	leakyUnitKernel   = define("leakyUnit", leakyUnitGeneric)
	eluKernel         = define("elu", eluGeneric)
	eluGradKernel     = define("eluGrad", eluGradGeneric)
	swishKernel       = define("swish", swishGeneric)
	swishGradKernel   = define("swishGrad", swishGradGeneric)
	sigmoidGradKernel = define("sigmoidGrad", sigmoidGradGeneric)
	multiplyKernel    = define("multiply", multiplyGeneric)
	tanhGradKernel    = define("tanhGrad", tanhGradGeneric)
)

// These functions compute like those of explog.go: in float64, nothing fused, with one
// rounding at the end. Over every thirteenth float32 the greatest errors were 0.500014
// ulp (GELU), 0.500001 ulp (ELU) and 0.500001 ulp (Swish).

// LeakyReLU sets dst[i] to x[i] if x[i] > 0 and to x[i]*slope otherwise. dst may be x.
func LeakyReLU(dst, x []float32, slope float32) { LeakyReLUGrad(dst, x, x, slope) }

// LeakyReLUGrad sets dx[i] to dy[i] if y[i] > 0 and to dy[i]*slope otherwise; y is
// LeakyReLU's result or its argument. dx may be dy.
func LeakyReLUGrad(dx, dy, y []float32, slope float32) {
	same("LeakyReLUGrad: dy", len(dy), len(dx))
	same("LeakyReLUGrad: y", len(y), len(dx))
	for lo, hi := piece(0, len(y)); lo < hi; lo, hi = piece(hi, len(y)) {
		leakyKernel.run(dx[lo:hi], dy[lo:hi], y[lo:hi], slope)
	}
}

// LeakyReLUUnitGrad sets dx[i] to dy[i] if x[i] >= 0 and to dy[i]*slope otherwise. Unlike with [LeakyReLUGrad], the
// derivative at ±0 is 1. dx may be dy.
func LeakyReLUUnitGrad(dx, dy, x []float32, slope float32) {
	same("LeakyReLUUnitGrad: dy", len(dy), len(dx))
	same("LeakyReLUUnitGrad: x", len(x), len(dx))
	for lo, hi := piece(0, len(x)); lo < hi; lo, hi = piece(hi, len(x)) {
		leakyUnitKernel.run(dx[lo:hi], dy[lo:hi], x[lo:hi], slope)
	}
}

// ELU sets dst[i] to x[i] if x[i] > 0 and to e^x[i] - 1 otherwise (Clevert et al. 2016,
// α = 1); ±0 give +0. The error stays below 0.501 ulp. dst may be x.
func ELU(dst, x []float32) { apply(eluKernel, dst, x) }

// ELUGrad sets dx[i] to dy[i] if y[i] > 0 and to dy[i]*(y[i]+1) otherwise, where y is
// ELU's result. dx may be dy.
func ELUGrad(dx, dy, y []float32) { apply2(eluGradKernel, dx, dy, y) }

// Swish sets dst[i] to x/(1+e^-x) (Ramachandran et al. 2017; silu elsewhere). The error
// stays below 0.501 ulp. dst may be x.
func Swish(dst, x []float32) { apply(swishKernel, dst, x) }

// SwishGrad sets dx[i] to dy·s·(1 + x·(1-s)), s = 1/(1+e^-x). The error of the factor of dy
// stays below 2^-38 before the product is rounded. dx may be dy.
func SwishGrad(dx, dy, x []float32) { apply2(swishGradKernel, dx, dy, x) }

// SigmoidGrad sets dx[i] to (dy[i]*y[i])*(1-y[i]). dx may be dy.
func SigmoidGrad(dx, dy, y []float32) { apply2(sigmoidGradKernel, dx, dy, y) }

// TanhGrad sets dx[i] to dy[i]*(1-y[i]*y[i]). dx may be dy.
func TanhGrad(dx, dy, y []float32) { apply2(tanhGradKernel, dx, dy, y) }

// Multiply sets dst[i] to x[i]*y[i]. dst may be x or y.
func Multiply(dst, x, y []float32) { apply2(multiplyKernel, dst, x, y) }

// leakyGeneric computes the function and its gradient: it scales x where y is not above 0.
func leakyGeneric(dst, x, y []float32, slope float32) {
	for i, e := range x {
		if !(y[i] > 0) {
			e = float32(e * slope)
		}
		dst[i] = quiet32(e)
	}
}

func leakyUnitGeneric(dx, dy, x []float32, slope float32) {
	for i, e := range dy {
		if !(x[i] >= 0) {
			e = float32(e * slope)
		}
		dx[i] = quiet32(e)
	}
}

// above returns max(x, 0), and +0 for NaN.
func above(x float64) float64 {
	if x > 0 {
		return x
	}
	return 0
}

// eluGeneric is max(x, 0) + (e^min(x, 0) - 1), of which one term is 0.
func eluGeneric(dst, x []float32) {
	for i, e := range x {
		v := float64(e)
		low := v
		if v > 0 {
			low = 0
		}
		q, two := expm1Parts(clamp(low, expLimit))
		dst[i] = quiet32(float32(above(v) + (float64(q*two) + (two - 1))))
	}
}

func eluGradGeneric(dx, dy, y []float32) {
	for i, e := range y {
		g := dy[i]
		if !(e > 0) {
			g = float32(g * (e + 1))
		}
		dx[i] = quiet32(g)
	}
}

// Beyond swishLimit, x·e^-x rounds to 0.
const swishLimit = 112

func swishGeneric(dst, x []float32) {
	for i, e := range x {
		v := clamp(float64(e), swishLimit)
		q, two := expm1Parts(-v)
		if e > 0 {
			v = float64(e)
		}
		dst[i] = quiet32(float32(v / (1 + (float64(q*two) + two))))
	}
}

func swishGradGeneric(dx, dy, x []float32) {
	for i, e := range x {
		v := clamp(float64(e), swishLimit)
		q, two := expm1Parts(-v)
		s := 1 / (1 + (float64(q*two) + two))
		dx[i] = quiet32(float32(float64(dy[i]) * float64(s*(1+float64(v*(1-s))))))
	}
}

func sigmoidGradGeneric(dx, dy, y []float32) {
	for i, e := range y {
		dx[i] = quiet32(float32(dy[i]*e) * (1 - e))
	}
}

func multiplyGeneric(dst, x, y []float32) {
	for i, e := range y {
		dst[i] = quiet32(x[i] * e)
	}
}

func tanhGradGeneric(dx, dy, y []float32) {
	for i, e := range y {
		dx[i] = quiet32(dy[i] * (1 - float32(e*e)))
	}
}
