package exact

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestDirectMeansAreThoseOfTotals compares ResetDirect with Reset and Finish, for tensors that fill several blocks and part of one.
func TestDirectMeansAreThoseOfTotals(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	windows := []Window{{0, 20000}, {20000, 20000}, {20000, 20007}, {20007, 30000}}
	exps := []int16{3, 0, -20, 60}
	n := windows[len(windows)-1].Hi
	for round := range 40 {
		if round == 20 {
			exps[2] = -100 // a grid beyond float32
		}
		terms, samples := 1+r.IntN(3), float64(1+r.IntN(40))
		if r.IntN(4) > 0 {
			samples = float64(int(1) << r.IntN(12))
		}
		most := terms + r.IntN(3)
		direct, totals := NewSum(windows, most), NewSum(windows, most)
		totals.Reset(exps)
		power := math.Exp2(math.Floor(math.Log2(samples))) == samples
		if got := direct.ResetDirect(exps, terms, samples, make([]float32, n)); got != (terms == 1 || terms == 2 && power && round < 20) || got != direct.Direct() {
			t.Fatalf("the mean of %d terms over %v samples is direct: %v", terms, samples, got)
		}
		for range terms {
			g := make([]float32, n)
			for i, w := range windows {
				for j := w.Lo; j < w.Hi; j++ {
					g[j] = float32(math.Ldexp(2*r.Float64()-1, int(exps[i])-r.IntN(70)*r.IntN(2)))
				}
			}
			totals.Add(g)
			direct.Add(g)
		}
		want := make([]float32, n)
		sum := Finish(want, totals.Acc(), 0, windows, exps, totals.Bits(), samples)
		if direct.Ints() != sum || !slices.Equal(direct.Seen(), totals.Seen()) {
			t.Fatalf("%d terms have the sum %x and the exponents %v, want %x and %v", terms, direct.Ints(), direct.Seen(), sum, totals.Seen())
		}
		if !direct.Direct() {
			continue
		}
		for i, x := range direct.Mean() {
			if math.Float32bits(x) != math.Float32bits(want[i]) {
				t.Fatalf("element %d of the mean of %d terms over %v samples is %g, want %g", i, terms, samples, x, want[i])
			}
		}
	}
}

func TestTwoTermsOnGridsBeyondFloat32AreNotDirect(t *testing.T) {
	s := NewSum([]Window{{0, 1}, {1, 2}}, 2)
	for _, e := range []int16{MinExponent, -75, 120, 136} {
		if s.ResetDirect([]int16{0, e}, 2, 1, make([]float32, 2)) {
			t.Errorf("a grid of 2^%d is direct", e)
		}
	}
	for _, e := range []int16{-74, 119} {
		if !s.ResetDirect([]int16{0, e}, 2, 1, make([]float32, 2)) {
			t.Errorf("a grid of 2^%d is not direct", e)
		}
	}
	if s.Reset([]int16{0, 0}); s.Direct() {
		t.Error("a sum is direct after Reset")
	}
}
