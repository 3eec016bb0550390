package kernel

import (
	"math"
	"slices"
	"testing"
)

// everyKind returns n numbers: one of each exponent, then harsh ones.
func (s *source) everyKind(n int) []float32 {
	x := s.harsh(n)
	for i := range min(n, 512) {
		x[i] = math.Float32frombits(uint32(i)<<23 | uint32(s.next())&0x7fffff)
	}
	return x
}

func TestTheUnitSlopeAppliesAtBothZeros(t *testing.T) {
	each(t, func(t *testing.T) {
		const tiny = math.SmallestNonzeroFloat32
		x := []float32{-1, -tiny, float32(math.Copysign(0, -1)), 0, tiny, float32(math.NaN())}
		d := []float32{4, 4, 4, 4, 4, 4}
		LeakyReLUUnitGrad(d, d, x, 0.25)
		if want := []float32{1, 1, 4, 4, 4, 1}; !slices.Equal(d, want) {
			t.Errorf("the gradient at %v is %v, want %v", x, d, want)
		}
	})
}

func TestGradientsOfActivationsAreClose(t *testing.T) {
	gelu := func(x float64) float64 {
		return math.Erfc(-x/math.Sqrt2)/2 + x*math.Exp(-x*x/2)/math.Sqrt(2*math.Pi)
	}
	swish := func(x float64) float64 {
		s := 1 / (1 + math.Exp(-x))
		return s + x*s/(1+math.Exp(x))
	}
	geluTanh := func(x float64) float64 {
		c := math.Sqrt(2 / math.Pi)
		tanh := math.Tanh(c * (x + 0.044715*x*x*x))
		return (1+tanh)/2 + x/2*(1-tanh*tanh)*c*(1+3*0.044715*x*x)
	}
	for _, f := range []struct {
		name  string
		f     func(dx, dy, y []float32)
		truth func(float64) float64
	}{{"GELUGrad", GELUGrad, gelu}, {"SwishGrad", SwishGrad, swish}, {"GELUTanhGrad", GELUTanhGrad, geluTanh}} {
		worst := 0.0
		x, dx := make([]float32, 4096), make([]float32, 4096)
		ones := make([]float32, len(x))
		for i := range ones {
			ones[i] = 1
		}
		for u := uint64(0); u < 0x7f800000; {
			for i := range x {
				x[i] = math.Float32frombits(uint32(min(u, 0x7f7fffff)) | uint32(i)<<31)
				u += gradientStride
			}
			f.f(dx, ones, x)
			for i, e := range x {
				truth := f.truth(float64(e))
				if math.Abs(float64(e)) > 700 {
					truth = above(math.Copysign(1, float64(e)))
				}
				_, exp := math.Frexp(truth)
				last := math.Ldexp(1, max(exp-25, -150)) // half a unit of float32's last place
				err := math.Abs(float64(dx[i])-truth) - last
				if !(err <= 0x1p-38) {
					t.Fatalf("%s at %x is %x, want %x", f.name, e, dx[i], truth)
				}
				worst = max(worst, err)
			}
		}
		t.Logf("%s: the greatest error beyond the rounding is %.3g = 2^%.1f", f.name, worst, math.Log2(worst))
	}
}

const gradientStride = 5003

// A sum and a maximum that take several calls in assembly.
func TestSumAndMaxOfManyPieces(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(22)
		for _, n := range []int{15, 16, 17, 8192, 8193, 3*8192 + 77} {
			x := src.normal(n)
			if got, want := Sum(x), slowSum(x); math.Float32bits(got) != math.Float32bits(want) {
				t.Errorf("the sum of %d is %x, want %x", n, got, want)
			}
			for _, at := range []int{0, n / 2, n - 1} {
				x[at] = 1e30
				if got := Max(x); got != 1e30 {
					t.Errorf("the greatest of %d is %v, want what is at %d", n, got, at)
				}
				x[at] = math.Float32frombits(0xffc01234)
				if got := math.Float32bits(Max(x)); got != nanBits32 {
					t.Errorf("with a NaN at %d of %d the greatest is %08x", at, n, got)
				}
				x[at] = -1
			}
			for i := range x {
				x[i] = float32(math.Copysign(0, -1))
			}
			if got := math.Float32bits(Max(x)); got != 1<<31 {
				t.Errorf("the greatest of many -0 is %08x", got)
			}
			x[n/2] = 0
			if got := math.Float32bits(Max(x)); got != 0 {
				t.Errorf("the greatest of -0 and +0 is %08x", got)
			}
		}
	})
}

func slowSum(x []float32) float32 {
	var l [16]float32
	for i := range x {
		l[i%16] += x[i]
	}
	for h := 8; h > 0; h /= 2 {
		for j := range h {
			l[j] += l[j+h]
		}
	}
	return quiet32(l[0])
}
