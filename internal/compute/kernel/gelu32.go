package kernel

import (
	"math"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

var (
	gelu32Kernel     = define("gelu32", gelu32Generic)
	gelu32GradKernel = define("gelu32Grad", gelu32GradGeneric)
)

// The layers of transformers compute GELU for four times as many values as they return. So these functions compute in float32, with fused
// operations: that takes a fifth of the time of [GELU].

// GELU32 is [GELU] with an error below 2^-19 of the result, or 2^-40. dst may be x.
func GELU32(dst, x []float32) { apply(gelu32Kernel, dst, x) }

// GELU32Grad is [GELUGrad] with an error of less than 2^-21·dy. dx may be dy.
func GELU32Grad(dx, dy, x []float32) { apply2(gelu32GradKernel, dx, dy, x) }

const (
	halfLog2e    = 0x1.715476p-1
	density32    = 0x1.988454p-2 // 1/√2π
	tailScale32  = 0x1.ae5846p3
	tailShift32  = 0x1.b08d3ep0
	tailFirst32  = -0x1.5c54dep-13
	geluLimit32  = 14.5
	tailOffset32 = 5
)

// tailCoeff32 are those of tailParts32 after the first.
var tailCoeff32 = [8]float32{
	-0x1.ecf72ep-15, 0x1.067694p-8, 0x1.84bcep-6, 0x1.592ea2p-4, 0x1.c2ff58p-3, 0x1.cd3eb2p-2, 0x1.7a6e42p-1, 0x1.f4f768p-1,
}

// tailParts32 is tailParts with a polynomial whose relative error is below 2^-23.
func tailParts32(a float32) (bell, ratio float32) {
	s := 1 / (a + tailOffset32)
	t, p := fmath.FMA32(s, tailScale32, -tailShift32), float32(tailFirst32)
	for _, c := range &tailCoeff32 {
		p = fmath.FMA32(p, t, c)
	}
	return power(float32(float32(a*a) * -halfLog2e)), float32(p * s)
}

func gelu32Generic(dst, x []float32) {
	for i, e := range x {
		a := least(e)
		bell, ratio := tailParts32(a)
		top := e
		if !(e > 0) {
			top = 0
		}
		dst[i] = quiet32(fmath.FMA32(-a, float32(bell*ratio), top))
	}
}

func gelu32GradGeneric(dx, dy, x []float32) {
	for i, e := range x {
		a := least(e)
		bell, ratio := tailParts32(a)
		slope := float32(bell * fmath.FMA32(-density32, a, ratio))
		if e > 0 {
			slope = 1 - slope
		}
		dx[i] = quiet32(float32(dy[i] * slope))
	}
}

// least is |x|, at most geluLimit32, and keeps NaN.
func least(x float32) float32 {
	a := math.Float32frombits(math.Float32bits(x) & absMask32)
	if a > geluLimit32 {
		return geluLimit32
	}
	return a
}
