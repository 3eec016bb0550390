package kernel

var (
	geluTanhKernel     = define("geluTanh", geluTanhGeneric)
	geluTanhGradKernel = define("geluTanhGrad", geluTanhGradGeneric)
)

// GELUTanh sets dst[i] to the tanh approximation of GELU (Hendrycks and Gimpel 2016). It computes like [Swish]. dst may be x.
//
//	x/2·(1 + tanh(u/2)) = x/(1 + e^-u)    with u = 2·√(2/π)·(x + 0.044715·x³)
func GELUTanh(dst, x []float32) { apply(geluTanhKernel, dst, x) }

// GELUTanhGrad sets dx[i] to dy·s·(1 + x·u'·(1-s)), s = 1/(1+e^-u). dx may be dy.
func GELUTanhGrad(dx, dy, x []float32) { apply2(geluTanhGradKernel, dx, dy, x) }

const (
	geluTanhLinear = 1.5957691216057308 // 2·√(2/π)
	geluTanhCubic  = geluTanhLinear * 0.044715
	geluTanhLimit  = 11 // beyond it, x·e^-u rounds to 0
)

func geluTanhGeneric(dst, x []float32) {
	for i, e := range x {
		v := clamp(float64(e), geluTanhLimit)
		q, two := expm1Parts(-float64(v * (geluTanhLinear + float64(float64(v*v)*geluTanhCubic))))
		if e > 0 {
			v = float64(e)
		}
		dst[i] = quiet32(float32(v / (1 + (float64(q*two) + two))))
	}
}

func geluTanhGradGeneric(dx, dy, x []float32) {
	for i, e := range x {
		v := clamp(float64(e), geluTanhLimit)
		square := float64(v * v)
		q, two := expm1Parts(-float64(v * (geluTanhLinear + float64(square*geluTanhCubic))))
		s := 1 / (1 + (float64(q*two) + two))
		slope := float64(v * (geluTanhLinear + float64(square*(3*geluTanhCubic))))
		dx[i] = quiet32(float32(float64(dy[i]) * float64(s*(1+float64(slope*(1-s))))))
	}
}
