package kernel

var (
	relu6Kernel           = define("relu6", relu6Generic)
	relu6GradKernel       = define("relu6Grad", relu6GradGeneric)
	hardSigmoidKernel     = define("hardSigmoid", hardSigmoidGeneric)
	hardSigmoidGradKernel = define("hardSigmoidGrad", hardSigmoidGradGeneric)
	hardSwishKernel       = define("hardSwish", hardSwishGeneric)
	hardSwishGradKernel   = define("hardSwishGrad", hardSwishGradGeneric)
)

// These activations are piecewise linear or quadratic (Howard et al. 2019), which is cheaper than exponentials on mobile CPUs. All
// propagate NaN. At a kink, the gradient is that of the flat side.

// ReLU6 sets dst[i] to x[i], clamped to [+0, 6]. dst may be x.
func ReLU6(dst, x []float32) { apply(relu6Kernel, dst, x) }

// ReLU6Grad sets dx[i] to dy[i] if 0 < y[i] < 6 and to +0 otherwise, where y is ReLU6's result. dx may be dy.
func ReLU6Grad(dx, dy, y []float32) { apply2(relu6GradKernel, dx, dy, y) }

// HardSigmoid sets dst[i] to (x[i]+3)/6, clamped to [+0, 1]. It computes in float64 and rounds once. dst may be x.
func HardSigmoid(dst, x []float32) { apply(hardSigmoidKernel, dst, x) }

// HardSigmoidGrad sets dx[i] to dy[i]/6 if 0 < y[i] < 1 and to +0 otherwise, where y is HardSigmoid's result. dx may be
// dy.
func HardSigmoidGrad(dx, dy, y []float32) { apply2(hardSigmoidGradKernel, dx, dy, y) }

// HardSwish sets dst[i] to x[i] times its HardSigmoid. It computes in float64 and rounds once. dst may be x.
func HardSwish(dst, x []float32) { apply(hardSwishKernel, dst, x) }

// HardSwishGrad sets dx[i] to dy[i]*(2*x[i]+3)/6 if -3 < x[i] < 3, to dy[i] above and to +0 below. It computes in float64
// and rounds once. dx may be dy.
func HardSwishGrad(dx, dy, x []float32) { apply2(hardSwishGradKernel, dx, dy, x) }

func relu6Generic(dst, x []float32) {
	for i, e := range x {
		dst[i] = quiet32(min(max(e, 0), 6))
	}
}

func relu6GradGeneric(dx, dy, y []float32) {
	for i, e := range y {
		g := float32(0)
		if 0 < e && e < 6 {
			g = dy[i]
		}
		dx[i] = quiet32(g)
	}
}

func hardSigmoidGeneric(dst, x []float32) {
	for i, e := range x {
		dst[i] = quiet32(float32(min(max(float64(e)+3, 0), 6) / 6))
	}
}

func hardSigmoidGradGeneric(dx, dy, y []float32) {
	for i, e := range y {
		g := float32(0)
		if 0 < e && e < 1 {
			g = dy[i] / 6
		}
		dx[i] = quiet32(g)
	}
}

// hardSwishGeneric clamps x to -3 from below, where the result is -0: infinity times 0 would be NaN.
func hardSwishGeneric(dst, x []float32) {
	for i, e := range x {
		v := max(float64(e), -3)
		dst[i] = quiet32(float32(float64(v*min(v+3, 6)) / 6))
	}
}

func hardSwishGradGeneric(dx, dy, x []float32) {
	for i, e := range x {
		g := dy[i]
		switch v := float64(e); {
		case v <= -3:
			g = 0
		case !(v >= 3):
			g = float32(float64(float64(g)*(v+v+3)) / 6)
		}
		dx[i] = quiet32(g)
	}
}
