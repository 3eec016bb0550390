package kernel

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

func slowQuantize(x []float32, at, bits int, s rng.Stream) []float32 {
	y := slices.Clone(x)
	for lo := 0; lo < len(x); {
		b := (at + lo) / QuantizeBlock
		hi := min(len(x), (b+1)*QuantizeBlock-at)
		top := 0x1p-100
		for _, v := range x[lo:hi] {
			top = max(top, math.Abs(float64(v)))
		}
		unit := 0x1p-110
		for float64(int(7)<<(bits-4))*unit < top && top <= math.MaxFloat32 {
			unit *= 2
		}
		for i := lo; i < hi && top <= math.MaxFloat32; i++ {
			j := (at + i) % QuantizeBlock
			r := s.Uint32(uint64(32*b+j%32)) >> (16 * (j / 32)) & 0xffff
			sum := float32(float64(x[i])/unit) + float32((float64(r)+0.5)/65536)
			y[i] = float32(math.Floor(float64(sum))) * float32(unit)
		}
		lo = hi
	}
	return y
}

func TestQuantizeIsItsLoop(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(31)
		for _, n := range []int{0, 1, 63, 64, 65, 200, 1000, 2*quantizePiece + 100} {
			for _, kind := range []func(n int) []float32{src.normal, src.harsh, src.everyKind} {
				for _, at := range []int{0, 5, 64, 1<<30 + 63} {
					for bits := 4; bits <= 8; bits++ {
						s, x := rng.New(src.next(), rng.Quantize, 0, 0, 0), kind(n)
						got, check := fenced(t, x)
						Quantize(got, at, bits, s)
						check()
						sameBits(t, "Quantize", got, slowQuantize(x, at, bits, s))
					}
				}
			}
		}
	})
}

func TestQuantizeKeepsTheExpectedValue(t *testing.T) {
	for bits := 4; bits <= 8; bits++ {
		checkExpectedValues(t, bits)
	}
}

func checkExpectedValues(t *testing.T, bits int) {
	const draws = 4000
	src := source(32)
	x := src.normal(QuantizeBlock)
	x[0], x[1] = 0, float32(int(7)<<(bits-4)) // so the unit is 1, and these two never change
	sums := make([]float64, len(x))
	for draw := range uint64(draws) {
		q := slices.Clone(x)
		Quantize(q, 0, bits, rng.New(1, rng.Quantize, draw, 0, 0))
		for i, v := range q {
			if float64(v) != math.Floor(float64(x[i])) && float64(v) != math.Ceil(float64(x[i])) {
				t.Fatalf("%v became %v, want an integer next to it", x[i], v)
			}
			sums[i] += float64(v)
		}
	}
	for i, sum := range sums {
		if mean := sum / draws; math.Abs(mean-float64(x[i])) > 4.5*0.5/math.Sqrt(draws) {
			t.Errorf("%v became %v on average", x[i], mean)
		}
	}
}
