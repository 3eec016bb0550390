package kernel

import "math"

var (
	softClipKernel     = define("softClip", softClipGeneric)
	softClipGradKernel = define("softClipGrad", softClipGradGeneric)
)

// SoftClip sets dst[i] to x[i]/√(1 + (x[i]/3)²), which is between -3 and 3. dst may be x.
func SoftClip(dst, x []float32) { apply(softClipKernel, dst, x) }

// SoftClipGrad sets dx[i] to dy[i]/(1 + (x[i]/3)²)^(3/2). dx may be dy.
func SoftClipGrad(dx, dy, x []float32) { apply2(softClipGradKernel, dx, dy, x) }

// softClipParts returns x, and the factor by which SoftClip shrinks it. An infinite x becomes finite.
func softClipParts(x float32) (v, factor float64) {
	v = clamp(float64(x), math.MaxFloat32)
	return v, 3 / math.Sqrt(float64(v*v)+9)
}

func softClipGeneric(dst, x []float32) {
	for i, e := range x {
		v, factor := softClipParts(e)
		dst[i] = quiet32(float32(v * factor))
	}
}

func softClipGradGeneric(dx, dy, x []float32) {
	for i, e := range x {
		_, factor := softClipParts(e)
		slope := float64(float64(factor*factor) * factor)
		dx[i] = quiet32(float32(float64(dy[i]) * slope))
	}
}
