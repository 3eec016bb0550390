package kernel

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

// lengths are all the short ones, which end in every way, and one longer than a
// call in assembly takes.
func lengths() []int {
	n := []int{8192 + 37}
	for i := range 70 {
		n = append(n, i)
	}
	return n
}

// fenced returns a copy of x inside a larger slice, off any alignment, and a
// function that fails the test if something beside it was written.
func fenced[T float32 | float64](t *testing.T, x []T) ([]T, func()) {
	const margin, mark = 17, 12345
	whole := make([]T, len(x)+2*margin)
	for i := range whole {
		whole[i] = mark
	}
	in := whole[margin:][:len(x):len(x)]
	copy(in, x)
	return in, func() {
		t.Helper()
		for i, v := range whole {
			if (i < margin || i >= margin+len(x)) && v != mark {
				t.Fatalf("length %d: element %d, outside, was overwritten", len(x), i-margin)
			}
		}
	}
}

// expect calls f with a fenced copy of old, which f must turn into want.
func expect[T float32 | float64](t *testing.T, what string, old, want []T, f func(x []T)) {
	t.Helper()
	got, untouched := fenced(t, old)
	f(got)
	sameBits(t, what, got, want)
	untouched()
}

// expectAll is expect for a function that changes several vectors. slow changes its copies into what is wanted.
func expectAll(t *testing.T, what string, old [][]float32, f, slow func(x [][]float32)) {
	t.Helper()
	got, want := make([][]float32, len(old)), make([][]float32, len(old))
	for i, x := range old {
		var untouched func()
		got[i], untouched = fenced(t, x)
		defer untouched()
		want[i] = slices.Clone(x)
	}
	f(got)
	slow(want)
	for i := range want {
		sameBits(t, fmt.Sprint(what, ", vector ", i), got[i], want[i])
	}
}

func sameBits[T float32 | float64](t *testing.T, what string, got, want []T) {
	bits := func(x T) uint64 {
		if short, ok := any(x).(float32); ok {
			return uint64(math.Float32bits(short))
		}
		return math.Float64bits(float64(x))
	}
	for i := range want {
		if bits(got[i]) != bits(want[i]) {
			t.Helper()
			t.Fatalf("%s: element %d of %d is %x (%x), want %x (%x)", what, i, len(want), got[i], bits(got[i]), want[i], bits(want[i]))
		}
	}
}

func TestVectorFunctionsMatchTheirLoops(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(2)
		for _, n := range lengths() {
			x, y := src.harsh(n), src.harsh(n)
			relu, grad, sum := make([]float32, n), make([]float32, n), make([]float32, n)
			for i := range x {
				if x[i] > 0 {
					relu[i] = x[i]
				}
				if y[i] > 0 {
					grad[i] = x[i]
				}
				sum[i] = x[i] + y[i]
				for _, v := range []*float32{&grad[i], &sum[i]} {
					if *v != *v {
						*v = math.Float32frombits(nanBits32)
					}
				}
			}
			expect(t, "ReLU", x, relu, func(x []float32) { ReLU(x, x) })
			expect(t, "ReLUGrad", x, grad, func(x []float32) { ReLUGrad(x, x, y) })
			expect(t, "AddBias", x, sum, func(x []float32) { AddBias(x, y) })
			for _, part := range [][]float32{x, x[n/2:]} {
				var want uint8
				for _, e := range part {
					want = max(want, uint8(math.Float32bits(e)>>23))
				}
				if got := MaxExponent(part); got != want {
					t.Fatalf("MaxExponent of %d elements is %d, want %d", len(part), got, want)
				}
			}
		}
	})
}

func TestRoundAddAddsIntegers(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(3)
		for _, n := range lengths() {
			g, acc, more := src.nasty(n, true), make([]float64, n), make([]float64, n)
			for i, e := range src.normal(n) {
				acc[i] = math.Floor(float64(e) * 0x1p45)
				more[i] = float64(e) * 0x1.8p-3
			}
			for _, scale := range []float64{0x1p45, 0x1p24, 1, 0x1p-40, 0.3} {
				want := make([]float64, n)
				for i := range want {
					want[i] = quiet64(acc[i] + math.RoundToEven(float64(float64(g[i])*scale)))
				}
				expect(t, "RoundAdd", acc, want, func(got []float64) { RoundAdd(got, g, scale) })
				sum := make([]float64, n)
				for i := range sum {
					sum[i] = quiet64(want[i] + more[i])
				}
				expect(t, "AddF64", want, sum, func(got []float64) { AddF64(got, more) })
			}
		}
	})
}

func TestNarrowReturnsTheSumOfItsArgument(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(4)
		for _, n := range lengths() {
			x, fractions := make([]float64, n), make([]float64, n)
			var want uint64
			for i := range x {
				u := src.next()
				whole := int64(u) >> 10 >> (u & 63) // up to 2^53, of all sizes
				x[i] = float64(whole)
				want += uint64(whole)
				fractions[i] = math.Float64frombits(u &^ (1 << 62)) // below 2 in size
				if i%3 == 0 {
					fractions[i] = float64(int64(u)) // beyond 2^53
				}
			}
			got, check := fenced(t, x)
			if s := sumInts(t, got); s != want {
				t.Fatalf("the sum of %d integers is %x, want %x", n, s, want)
			}
			check()
			want = 0
			for _, x := range fractions {
				want += whole(x)
			}
			if s := sumInts(t, fractions); s != want {
				t.Fatalf("the sum of %d numbers is %x, by its loop %x", n, s, want)
			}
		}
	})
}

func TestAFlippedBitChangesTheSum(t *testing.T) {
	each(t, func(t *testing.T) {
		for _, n := range []float64{0, 1, -1, 2, 3, -4, 7, 1 << 25, 1<<26 - 1, -1 << 26, 1<<27 + 1, 1<<52 + 1, 1<<53 - 1, 1 << 53, -1 << 53} {
			for bit := range 64 {
				x := []float64{5, n, -7, 9, 1 << 40}
				before := sumInts(t, x)
				x[1] = math.Float64frombits(math.Float64bits(n) ^ 1<<bit)
				if sumInts(t, x) == before {
					t.Errorf("%v with bit %d flipped is %v, and the sum stays", n, bit, x[1])
				}
			}
		}
	})
}

// The way around subnormal products, which tiny numbers take, changes no bit.
func TestAdamIsItsLoop(t *testing.T) {
	defer func(was bool) { slowSubnormals = was }(slowSubnormals)
	for _, slowSubnormals = range []bool{true, false} {
		t.Run(fmt.Sprint("slow subnormals ", slowSubnormals), adamIsItsLoop)
	}
}

func adamIsItsLoop(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(4)
		compare := func(p, g, m, v []float32, lr, c1, c2 float32) {
			expectAll(t, "Adam", [][]float32{p, g, m, v},
				func(x [][]float32) { Adam(x[0], x[1], x[2], x[3], lr, 0.9, 0.999, 1e-7, c1, c2, 0.01) },
				func(x [][]float32) { slowAdam(x[0], x[1], x[2], x[3], lr, 0.9, 0.999, 1e-7, c1, c2, 0.01) })
		}
		for _, n := range lengths() {
			compare(src.nasty(n, n%2 == 0), src.nasty(n, n%2 == 0), src.nasty(n, n%2 == 0), src.nasty(n, n%2 == 0), 1e-3, 5.26, 500.5)
		}
		for round := range 400 {
			n := 1 + src.below(300) // some have whole blocks of the assembly
			g, v := src.tiny(n), src.tiny(n)
			for i := range v {
				v[i] = float32(math.Abs(float64(v[i])))
			}
			if round%2 == 0 {
				clear(g)
			}
			compare(src.tiny(n), g, src.tiny(n), v, src.tiny(1)[0], float32(1+src.below(100)), float32(1+src.below(10000)))
		}
		for range 2000 { // only first moments are tiny, and their steps move few of the parameters
			n := 1 + src.below(40)
			p, v := src.normal(n), src.normal(n)
			for i := range v {
				v[i] *= v[i]
			}
			p[src.below(n)], p[src.below(n)] = src.tiny(1)[0], src.nasty(1, true)[0]
			v[src.below(n)] = src.nasty(1, true)[0]
			compare(p, make([]float32, n), src.tiny(n), v, src.normal(1)[0], float32(1+src.below(100)), 1)
		}
	})
}

// slowAdam is Adam's doc comment with every rounding written out.
func slowAdam(p, g, m, v []float32, lr, beta1, beta2, eps, c1, c2, decay float32) {
	rest1, rest2, shrink := 1-beta1, 1-beta2, float32(lr*decay)
	for i := range p {
		old, grown := float32(beta1*m[i]), float32(rest1*g[i])
		mi := float32(old + grown)
		square := float32(g[i] * g[i])
		old, grown = float32(beta2*v[i]), float32(rest2*square)
		vi := float32(old + grown)
		root := float32(math.Sqrt(float64(float32(c2 * vi))))
		ratio := float32(float32(c1*mi) / float32(root+eps))
		shrunk := float32(shrink * p[i])
		w := float32(p[i] - shrunk)
		step := float32(lr * ratio)
		m[i], v[i], p[i] = quiet32(mi), quiet32(vi), quiet32(float32(w-step))
	}
}

func TestSumRowsGoesRowByRow(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(5)
		for n := 1; n < 40; n++ {
			m := int(src.next() % 9)
			x, dst := src.nasty(m*n, true), src.nasty(n, true)
			for _, accumulate := range []bool{false, true} {
				want := make([]float32, n)
				for j := range want {
					if accumulate {
						want[j] = dst[j]
					}
					for i := range m {
						want[j] += x[i*n+j]
					}
					want[j] = quiet32(want[j])
				}
				expect(t, "SumRows", dst, want, func(got []float32) { SumRows(got, x, accumulate) })
			}
		}
	})
}

func TestTransposeChangesRowsAndColumns(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(20)
		for _, d := range [][2]int{{0, 3}, {1, 1}, {1, 70}, {70, 1}, {8, 8}, {9, 23}, {33, 40}, {64, 19}} {
			x := src.harsh(d[0] * d[1])
			expect(t, "Transpose", src.normal(len(x)), transposeOf(x, d[1]), func(y []float32) { Transpose(y, x, d[1]) })
		}
	})
}

func TestLargeTransposesCoverTheEdgesOfTheirPatches(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(21)
		for _, d := range [][2]int{{64, 64}, {65, 67}, {131, 81}, {72, 200}} {
			x := src.harsh(d[0] * d[1])
			transpose := func(y []float32) { TransposeStrided(y, x, d[0], d[1], d[0], d[1]) }
			expect(t, "TransposeStrided", src.normal(len(x)), transposeOf(x, d[1]), transpose)
		}
	})
}

func TestSumUsesSixteenLanes(t *testing.T) {
	src := source(6)
	for n := range 100 {
		x := src.normal(n)
		var l [16]float32
		for i := range x {
			l[i%16] += x[i]
		}
		want := ((l[0] + l[8]) + (l[4] + l[12]) + ((l[2] + l[10]) + (l[6] + l[14]))) +
			((l[1] + l[9]) + (l[5] + l[13]) + ((l[3] + l[11]) + (l[7] + l[15])))
		if got := Sum(x); got != want {
			t.Errorf("sum of %d elements is %x, want %x", n, got, want)
		}
	}
	minus := float32(math.Copysign(0, -1))
	if got := Sum([]float32{minus, minus}); math.Float32bits(got) != 0 {
		t.Errorf("a sum of -0 is %08x, want +0", math.Float32bits(got))
	}
}

func TestMaxOfTroublesomeNumbers(t *testing.T) {
	inf, nan, minus := float32(math.Inf(1)), math.Float32frombits(0xffc01234), float32(math.Copysign(0, -1))
	for _, c := range []struct {
		x    []float32
		want uint32
	}{
		{nil, 0xff800000},
		{[]float32{-inf}, 0xff800000},
		{[]float32{1, inf, 2}, 0x7f800000},
		{[]float32{1, nan, 2}, nanBits32},
		{[]float32{minus, 0}, 0},
		{[]float32{0, minus}, 0},
		{[]float32{minus, -1}, 0x80000000},
		{[]float32{-3, -2, -5}, math.Float32bits(-2)},
	} {
		if got := math.Float32bits(Max(c.x)); got != c.want {
			t.Errorf("Max(%v) = %08x, want %08x", c.x, got, c.want)
		}
	}
}

func TestBytesBecomeQuotientsRoundedOnce(t *testing.T) {
	each(t, func(t *testing.T) {
		for _, n := range append(lengths(), 256) {
			src, want := make([]byte, n), make([]float32, n)
			for i := range src {
				src[i] = byte(i)
				want[i] = float32(float64(byte(i)) / 255) // a quotient of so small numbers may be rounded twice
			}
			expect(t, "Unit", make([]float32, n), want, func(got []float32) { Unit(got, src) })
		}
	})
}
