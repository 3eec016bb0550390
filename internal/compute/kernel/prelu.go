package kernel

var (
	preluKernel      = define("prelu", preluGeneric)
	preluGradKernel  = define("preluGrad", preluGradGeneric)
	preluSlopeKernel = define("preluSlope", preluSlopeGeneric)
)

// PReLU sets dst[i] to x[i] if x[i] > 0 and to x[i]*slope[i] otherwise (He et al. 2015). dst may be x.
func PReLU(dst, x, slope []float32) { apply2(preluKernel, dst, x, slope) }

// PReLUGrad sets dx[i] to dy[i] if x[i] > 0 and to dy[i]*slope[i] otherwise, where x is PReLU's argument. dx may be dy.
func PReLUGrad(dx, dy, x, slope []float32) {
	same("PReLUGrad: dy", len(dy), len(dx))
	same("PReLUGrad: x", len(x), len(dx))
	same("PReLUGrad: slope", len(slope), len(dx))
	for lo, hi := piece(0, len(x)); lo < hi; lo, hi = piece(hi, len(x)) {
		preluGradKernel.run(dx[lo:hi], dy[lo:hi], x[lo:hi], slope[lo:hi])
	}
}

// PReLUSlopeGrad adds the gradient of the slopes: to sum[i] +0 if x[i] > 0 and dy[i]*x[i] otherwise.
func PReLUSlopeGrad(sum, dy, x []float32) { apply2(preluSlopeKernel, sum, dy, x) }

func preluGeneric(dst, x, slope []float32) {
	for i, e := range x {
		if !(e > 0) {
			e = float32(e * slope[i])
		}
		dst[i] = quiet32(e)
	}
}

func preluGradGeneric(dx, dy, x, slope []float32) {
	for i, e := range x {
		g := dy[i]
		if !(e > 0) {
			g = float32(g * slope[i])
		}
		dx[i] = quiet32(g)
	}
}

func preluSlopeGeneric(sum, dy, x []float32) {
	for i, e := range x {
		g := float32(0)
		if !(e > 0) {
			g = float32(dy[i] * e)
		}
		sum[i] = quiet32(sum[i] + g)
	}
}
