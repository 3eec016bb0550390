package kernel

import (
	"math"
	"slices"
	"testing"
)

// shortLengths end in every way behind whole registers, and take several calls of assembly.
var shortLengths = []int{0, 1, 7, 8, 15, 17, 1000, 1024, 1039, 2100, 2*8192 + 5}

// integers returns n integers with 24 bits at most, of both signs and many sizes.
func integers(n int) []float64 {
	v := make([]float64, n)
	for i := range v {
		v[i] = math.Ldexp(float64(i*7919%(1<<24)-1<<23), i%30)
	}
	return v
}

func TestSumsOfOneTermAreShort(t *testing.T) { each(t, sumsOfOneTermAreShort) }

func sumsOfOneTermAreShort(t *testing.T) {
	for _, n := range shortLengths {
		x := integers(n)
		short, twice := make([]float32, n), make([]float64, n)
		if !Shorten(short, x) {
			t.Fatalf("%d elements would lose bits", n)
		}
		for i, e := range short {
			if float64(e) != x[i] {
				t.Fatalf("element %d of %d is %v, want %v", i, n, e, x[i])
			}
		}
		Lengthen(twice, short)
		if !slices.Equal(twice, x) {
			t.Fatalf("%d elements change when they are lengthened", n)
		}
		SumShort(twice, x, short)
		sum := make([]float64, n)
		SumF64(sum, x, x)
		for i := range x {
			if twice[i] != 2*x[i] || sum[i] != 2*x[i] {
				t.Fatalf("element %d of %d: %v and %v, want %v", i, n, twice[i], sum[i], 2*x[i])
			}
		}
		SumShorts(twice, short, short)
		if !slices.Equal(twice, sum) {
			t.Fatalf("%d elements have another sum if both terms are short", n)
		}
		SumShort(x, x, short)
		if !slices.Equal(x, sum) {
			t.Fatalf("%d elements have another sum in place", n)
		}
	}
}

func TestShortenRejectsEachLoss(t *testing.T) { each(t, shortenRejectsEachLoss) }

func shortenRejectsEachLoss(t *testing.T) {
	for _, n := range shortLengths {
		for _, at := range []int{0, n / 2, n - 1} {
			for _, lost := range []float64{1<<24 + 1, math.Float64frombits(0x7ff8000000000001), 1 << 128, 0x1p-150, -(1<<53 - 1)} {
				x := integers(n)
				if n > 0 {
					x[at] = lost
					if Shorten(make([]float32, n), x) {
						t.Fatalf("%v as element %d of %d is lost", lost, at, n)
					}
				}
			}
		}
	}
}
