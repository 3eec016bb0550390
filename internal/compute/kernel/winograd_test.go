package kernel

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

func threeByThree(h, w, c, f, before, after int) Conv {
	return Conv{H: h, W: w, C: c, KH: 3, KW: 3, F: f, SH: 1, SW: 1, Top: before, Left: before, OH: h + before + after - 2, OW: w + before + after - 2}
}

// convResults are y, dx and dw.
type convResults[T any] [3][]T

// byWinograd computes a convolution, some samples in each call.
func byWinograd(s *Scratch, g Convs, some int, x, w, dy []float32) (r convResults[float32]) {
	all := Winograd(g)
	r = convResults[float32]{make([]float32, len(dy)), slices.Repeat([]float32{7}, len(x)), make([]float32, len(w))}
	u, turned, du := make([]float32, all.FilterLen()), make([]float32, all.FilterLen()), make([]float32, all.FilterLen())
	all.Filter(s, u, w)
	all.TransposedFilter(s, turned, w)
	g.each(some, func(part Convs, x0, x1, y0, y1 int) {
		Winograd(part).Forward(s, x[x0:x1], u, nil, false, r[0][y0:y1])
		Winograd(part).InputGrad(s, dy[y0:y1], turned, r[1][x0:x1])
		Winograd(part).WeightGrad(s, x[x0:x1], dy[y0:y1], du, x0 > 0)
	})
	all.FilterGrad(s, r[2], du)
	return r
}

func directly(s *Scratch, g Convs, x, w, dy []float32) convResults[float32] {
	r, flipped := convResults[float32]{make([]float32, len(dy)), make([]float32, len(x)), make([]float32, len(w))}, make([]float32, len(w))
	g.Forward(s, x, w, nil, false, r[0])
	g.Flip(s, flipped, w)
	g.InputGrad(s, dy, flipped, r[1])
	g.WeightGrad(s, x, dy, r[2], false)
	return r
}

func inFloat64(g Convs, x, w, dy []float32) convResults[float64] {
	r := convResults[float64]{make([]float64, len(dy)), make([]float64, len(x)), make([]float64, len(w))}
	for o := range g.N * g.OH * g.OW {
		for tap := range 9 {
			iy, ix := o/g.OW%g.OH+tap/3-g.Top, o%g.OW+tap%3-g.Left
			for c := 0; c < g.C && iy >= 0 && iy < g.H && ix >= 0 && ix < g.W; c++ {
				i := ((o/(g.OH*g.OW)*g.H+iy)*g.W+ix)*g.C + c
				for f := range g.F {
					j, k := o*g.F+f, (tap*g.C+c)*g.F+f
					r[0][j] += float64(x[i]) * float64(w[k])
					r[1][i] += float64(dy[j]) * float64(w[k])
					r[2][k] += float64(x[i]) * float64(dy[j])
				}
			}
		}
	}
	return r
}

// relativeError returns the norm of the error divided by that of the result.
func relativeError(got []float32, want []float64) float64 {
	var errors, values float64
	for i, v := range want {
		errors, values = errors+(float64(got[i])-v)*(float64(got[i])-v), values+v*v
	}
	return math.Sqrt(errors / values)
}

// With -v, the long test prints the figures of docs/design/numerics.md.
func TestWinogradIsAtMostTenTimesLessPrecise(t *testing.T) {
	shapes := []Convs{
		{threeByThree(9, 11, 16, 32, 1, 1), 2}, {threeByThree(13, 12, 32, 16, 0, 0), 1}, {threeByThree(5, 6, 16, 32, 7, 0), 1}, {threeByThree(3, 4, 16, 32, 1, 9), 1},
		{threeByThree(26, 26, 32, 64, 0, 0), 1}, {threeByThree(8, 8, 256, 256, 1, 1), 1},
	}
	if testing.Short() || !longtest.Enabled() {
		shapes = shapes[:4]
	}
	src, s := source(5), new(Scratch)
	for _, g := range shapes {
		x, w, dy := src.normal(g.N*g.H*g.W*g.C), src.normal(9*g.C*g.F), src.normal(g.N*g.OH*g.OW*g.F)
		ReLU(x, x)
		want, got, direct := inFloat64(g, x, w, dy), byWinograd(s, g, g.N, x, w, dy), directly(s, g, x, w, dy)
		for i, what := range []string{"y", "dx", "dw"} {
			a, b := relativeError(got[i], want[i]), relativeError(direct[i], want[i])
			t.Logf("%d×%d×%d to %d, %s: %.2g, %.1f times the direct form's", g.H, g.W, g.C, g.F, what, a, a/b)
			if !(a <= 10*b) {
				t.Errorf("%+v: the error of %s is %.2g, and %.2g in the direct form", g, what, a, b)
			}
		}
	}
}

func TestWinogradHasTheSameBitsInEveryVariantAndBatch(t *testing.T) {
	src, g := source(6), Convs{threeByThree(13, 18, 16, 16, 1, 1), 3}
	for _, kind := range []func(n int) []float32{src.normal, src.everyKind} {
		x, w, dy := src.normal(g.N*g.H*g.W*g.C), src.normal(9*g.C*g.F), src.normal(g.N*g.OH*g.OW*g.F)
		copy(x[100:], kind(40))
		copy(dy[4000:], kind(40))
		want := byWinograd(new(Scratch), g, 1, x, w, dy)
		each(t, func(t *testing.T) {
			for i, got := range byWinograd(new(Scratch), g, g.N, x, w, dy) {
				sameBits(t, fmt.Sprint("result ", i), got, want[i])
			}
		})
	}
}

func TestTheShapeDecidesOnWinograd(t *testing.T) {
	strided := threeByThree(32, 32, 64, 64, 1, 1)
	strided.SW, strided.OW = 2, 16
	for g, want := range map[Conv]bool{
		threeByThree(26, 26, 32, 64, 0, 0): true, threeByThree(8, 8, 256, 256, 1, 1): true, threeByThree(10, 10, 16, 32, 0, 0): true,
		threeByThree(28, 28, 3, 32, 0, 0): false, threeByThree(28, 28, 16, 16, 0, 0): false, threeByThree(7, 7, 64, 64, 1, 1): false,
		threeByThree(28, 28, 512, 512, 1, 1): false, threeByThree(1, 100, 64, 64, 1, 1): false, strided: false,
	} {
		if g.SuitsWinograd() != want {
			t.Errorf("%+v: got %v", g, !want)
		}
	}
}

func BenchmarkWinograd(b *testing.B) {
	for _, g := range []Convs{
		{threeByThree(26, 26, 32, 64, 0, 0), 32}, {threeByThree(74, 74, 32, 64, 0, 0), 4}, {threeByThree(36, 36, 64, 128, 0, 0), 8},
		{threeByThree(32, 32, 16, 32, 1, 1), 32}, {threeByThree(32, 32, 64, 64, 1, 1), 16}, {threeByThree(16, 16, 128, 128, 1, 1), 16},
		{threeByThree(8, 8, 256, 256, 1, 1), 16},
	} {
		src, s := source(5), new(Scratch)
		x, w, dy := src.normal(g.N*g.H*g.W*g.C), src.normal(9*g.C*g.F), src.normal(g.N*g.OH*g.OW*g.F)
		name := fmt.Sprintf("%dx%dx%d-%d", g.H, g.W, g.C, g.F)
		b.Run(name+"/direct", func(b *testing.B) {
			for b.Loop() {
				directly(s, g, x, w, dy)
			}
		})
		b.Run(name+"/winograd", func(b *testing.B) {
			for b.Loop() {
				byWinograd(s, g, Winograd(g).Together(), x, w, dy)
			}
		})
	}
}
