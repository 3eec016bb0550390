package kernel

import (
	"math"
	"testing"
)

func TestWaveFollowsTheSineAndItsSlope(t *testing.T) {
	var x, ones []float32
	for turns := -3.0; turns < 3; turns += 1.0 / 9973 {
		x, ones = append(x, float32(turns), float32(turns*turns*turns*1e4)), append(ones, 1, 1)
	}
	sines, slopes := make([]float32, len(x)), make([]float32, len(x))
	Wave(sines, x)
	WaveGrad(slopes, ones, x)
	for i, e := range x {
		sine, cosine := math.Sincos(2 * math.Pi * math.Remainder(float64(e), 1))
		if !(math.Abs(float64(sines[i])-sine) < 0x1p-21) {
			t.Fatalf("Wave(%v) = %v, want %v", e, sines[i], sine)
		}
		if want := 2 * math.Pi * cosine; !(math.Abs(float64(slopes[i])-want) < 0x1p-18) {
			t.Fatalf("the slope at %v is %v, want %v", e, slopes[i], want)
		}
	}
}

func TestWaveOfHugeNumbersIsZero(t *testing.T) {
	x := []float32{1<<21 + 0.25, -0x1p47, math.MaxFloat32, float32(math.Inf(-1))}
	got := make([]float32, len(x))
	Wave(got, x)
	for i := range x {
		if got[i] != 0 {
			t.Errorf("Wave(%v) = %v, want 0", x[i], got[i])
		}
	}
}
