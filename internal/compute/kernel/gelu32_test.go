package kernel

import (
	"math"
	"testing"
)

func TestGELUInSinglePrecisionIsClose(t *testing.T) {
	x, ones := make([]float32, 1<<18), make([]float32, 1<<18)
	for i := range x {
		x[i], ones[i] = float32(i-len(x)/2)*0x1p-13+0x1p-20, 1 // -16 to 16
	}
	x[0], x[1], x[2], x[3] = float32(math.Inf(-1)), float32(math.Inf(1)), -math.MaxFloat32, 0x1p-140
	y, slope := make([]float32, len(x)), make([]float32, len(x))
	GELU32(y, x)
	GELU32Grad(slope, ones, x)
	for i, e := range x {
		v := float64(e)
		want, gradient := v*math.Erfc(-v/math.Sqrt2)/2, math.Erfc(-v/math.Sqrt2)/2+v*math.Exp(-v*v/2)/math.Sqrt(2*math.Pi)
		if math.IsInf(v, 0) {
			want, gradient = math.Max(v, 0), math.Max(0, math.Copysign(1, v))
		}
		if got := float64(y[i]); got != want && !(math.Abs(got-want) <= 0x1p-19*math.Abs(want)+0x1p-40) {
			t.Fatalf("GELU32(%v) = %v, want %v", e, got, want)
		}
		if got := float64(slope[i]); !(math.Abs(got-gradient) <= 0x1p-21) {
			t.Fatalf("GELU32Grad(%v) = %v, want %v", e, got, gradient)
		}
	}
}
