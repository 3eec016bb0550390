package kernel

import (
	"fmt"
	"hash"
	"math"
	"testing"
)

func digestSums(h hash.Hash, src *source) {
	for _, n := range []int{1, 16, 77, 1000} {
		acc, dst := make([]float64, n), make([]float32, n)
		ints, field := RoundNew(acc, src.normal(n), 0x1p40)
		put64(h, acc)
		more, top := RoundAdd(acc, src.nasty(n, false), 0x1p30)
		fmt.Fprintln(h, ints, more, max(field, top))
		put64(h, acc)
		fmt.Fprintln(h, Narrow(dst, acc, 0x1p-45))
		put32(h, dst)
		fmt.Fprintln(h, NarrowDiv(dst, acc, 0x1p-45, 12))
		put32(h, dst)
		p, g, m, v := src.tiny(n), src.tiny(n), src.tiny(n), src.tiny(n)
		Adam(p, g, m, v, 1e-3, 0.9, 0.999, 1e-7, 10, 1000, 1e-2)
		for _, z := range [][]float32{p, m, v} {
			put32(h, z)
		}
	}
}

// tiny returns n numbers of any size from the subnormal to 1, both zeros among them.
func (s *source) tiny(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		u := s.next()
		bits := uint32(u>>32)&0x807fffff | uint32(max(0, int(u%160)-32))<<23
		if u>>8%8 == 0 {
			bits &= 0x80000000
		}
		x[i] = math.Float32frombits(bits)
	}
	return x
}

// sumInts returns the sum that Narrow and NarrowDiv give of x.
func sumInts(t *testing.T, x []float64) uint64 {
	t.Helper()
	dst := make([]float32, len(x))
	sum, divided := Narrow(dst, x, 1), NarrowDiv(dst, x, 1, 3)
	if sum != divided {
		t.Fatalf("the sum of %v is %x when it is divided, else %x", x, divided, sum)
	}
	return sum
}

func TestRoundingReturnsSumAndExponent(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(11)
		for _, n := range lengths() {
			g := src.nasty(n, n%2 == 0)
			want := make([]float64, n)
			RoundAdd(want, g, 0x1p20)
			rubbish := make([]float64, n)
			for i := range rubbish {
				rubbish[i] = math.NaN()
			}
			got, check := fenced(t, rubbish)
			_, field := RoundNew(got, g, 0x1p20)
			sameBits(t, "RoundNew", got, want)
			check()
			if field != MaxExponent(g) {
				t.Fatalf("RoundNew has seen %d, the greatest exponent field is %d", field, MaxExponent(g))
			}
			for i := range g { // integers of all sizes that a grid holds
				g[i] = math.Float32frombits(uint32(src.next()>>32)&0x807fffff | uint32(90+src.next()%90)<<23)
			}
			ints, field := RoundNew(got, g, 1)
			if ints != sumInts(t, got) || field != MaxExponent(g) {
				t.Fatalf("RoundNew counts %x and has seen %d, want %x and %d", ints, field, sumInts(t, got), MaxExponent(g))
			}
			more, _ := RoundAdd(got, g, 0.5)
			if ints+more != sumInts(t, got) {
				t.Fatalf("RoundAdd counts %x, want %x", more, sumInts(t, got)-ints)
			}
		}
	})
}

func TestNarrowIsItsLoop(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(12)
		minus := math.Copysign(0, -1)
		special := []float64{0, minus, math.Inf(1), math.Inf(-1), math.NaN(), 0x1p-130, -0x1.8p-149, 0x1p-151, 0x1.000001p0, 0x1.000003p0, 3e38 * 0x1p9}
		for _, n := range lengths() {
			x, want, divided := make([]float64, n), make([]float32, n), make([]float32, n)
			for i := range x {
				u := src.next()
				x[i] = float64(int64(u) >> 10 >> (u & 63))
				if i%5 == 3 {
					x[i] = special[int(u%uint64(len(special)))] * 0x1p9
				}
				product := float64((x[i] + 0) * 0x1p-9)
				want[i], divided[i] = quiet32(float32(product)), quiet32(float32(product/17))
			}
			got, check := fenced(t, want)
			clear(got)
			Narrow(got, x, 0x1p-9)
			sameBits(t, "Narrow", got, want)
			NarrowDiv(got, x, 0x1p-9, 17)
			sameBits(t, "NarrowDiv", got, divided)
			check()
		}
	})
}

// Moments whose gradient stays zero decay until they are subnormal, and stay so.
// Without the way around them such a moment cost 26 times as much as others.
func BenchmarkAdamOfTinyMoments(b *testing.B) {
	const n = 8192
	src := source(14)
	p, g, m, v := src.normal(n), make([]float32, n), make([]float32, n), src.normal(n)
	for what, moment := range map[string]float32{"usual": 1e-3, "tiny": 0x1p-145} {
		measure(b, what, 0, func() {
			for i := range m {
				m[i], v[i] = moment, 1
			}
			Adam(p, g, m, v, 1e-3, 0.9, 0.999, 1e-7, 1, 1, 0)
		})
	}
}
