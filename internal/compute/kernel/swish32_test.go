package kernel

import (
	"math"
	"slices"
	"testing"
)

func TestSwishInSinglePrecisionIsClose(t *testing.T) {
	x := []float32{float32(math.Inf(-1)), float32(math.Inf(1)), -math.MaxFloat32, math.MaxFloat32, 0x1p-140}
	for v := float32(-100); v < 100; v += 0.001 {
		x = append(x, v)
	}
	ones := slices.Repeat([]float32{1}, len(x))
	got, want := slices.Clone(x), slices.Clone(x)
	within := func(name string, relative, absolute float64) {
		for i, y := range want {
			if got[i] != y && !(math.Abs(float64(got[i]-y)) <= relative*math.Abs(float64(y))+absolute) {
				t.Fatalf("%s(%v) = %v, want %v", name, x[i], got[i], y)
			}
		}
	}
	Swish32(got, x)
	Swish(want, x)
	within("Swish32", 0x1p-22, 0x1p-118)
	Swish32Grad(got, ones, x)
	SwishGrad(want, ones, x)
	within("Swish32Grad", 0, 0x1p-19)
}
