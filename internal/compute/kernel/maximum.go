package kernel

var (
	maximumKernel     = define("maximum", maximumGeneric)
	maximumGradKernel = define("maximumGrad", maximumGradGeneric)
)

// Maximum sets dst[i] to the greater one of x[i] and y[i], to x[i] if they are equal, and to NaN
// if one is NaN. dst may be x.
func Maximum(dst, x, y []float32) { apply2(maximumKernel, dst, x, y) }

// MaximumGrad routes the gradient of a maximum m to x, one of its operands. The rest stays in dm for the other operands.
//
//	for i := range m {
//		dx[i] = +0
//		if x[i] == m[i] || x[i] != x[i] { dx[i], dm[i] = dm[i], +0 }
//	}
func MaximumGrad(dx, dm, x, m []float32) {
	same("MaximumGrad: dx", len(dx), len(m))
	same("MaximumGrad: dm", len(dm), len(m))
	same("MaximumGrad: x", len(x), len(m))
	for lo, hi := piece(0, len(m)); lo < hi; lo, hi = piece(hi, len(m)) {
		maximumGradKernel.run(dx[lo:hi], dm[lo:hi], x[lo:hi], m[lo:hi])
	}
}

func maximumGeneric(dst, x, y []float32) {
	for i, m := range x {
		if v := y[i]; m == m && !(v <= m) {
			m = v
		}
		dst[i] = quiet32(m)
	}
}

func maximumGradGeneric(dx, dm, x, m []float32) {
	for i, v := range x {
		d := quiet32(dm[i])
		if v == m[i] || v != v {
			dx[i], dm[i] = d, 0
		} else {
			dx[i], dm[i] = 0, d
		}
	}
}
