package kernel

import (
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

func TestSamplesTogetherHaveTheBitsOfEachAlone(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(43)
		var s Scratch
		for i, g := range []Conv{
			{H: 4, W: 5, C: 96, KH: 3, KW: 3, F: 80, SH: 1, SW: 1, Top: 1, Left: 1, OH: 4, OW: 5},
			{H: 9, W: 8, C: 130, KH: 3, KW: 3, F: 70, SH: 2, SW: 2, Top: 1, OH: 5, OW: 4},
			{H: 6, W: 6, C: 40, KH: 3, KW: 3, F: 300, SH: 1, SW: 1, DH: 2, Left: 2, OH: 2, OW: 6},
			{H: 1, W: 49, C: 300, KH: 1, KW: 1, F: 270, SH: 1, SW: 1, OH: 1, OW: 49},
			{H: 8, W: 8, C: 300, KH: 1, KW: 1, F: 270, SH: 2, SW: 2, OH: 4, OW: 4},
			{H: 5, W: 5, C: 9, KH: 3, KW: 3, F: 9, SH: 1, SW: 1, OH: 3, OW: 3},
		} {
			const n = 4
			if together := g.Together() > 1; together != (g.C > 9) {
				t.Fatalf("%+v: together is %v", g, together)
			}
			if (testing.Short() || !longtest.Enabled() && Name() == "generic") && i > 0 && g.C > 9 {
				continue // the portable code takes a second for all, an emulator a minute
			}
			kind := src.normal
			if i%2 == 1 {
				kind = src.harsh
			}
			x, w, dy, bias := kind(n*g.H*g.W*g.C), kind(g.KH*g.KW*g.C*g.F), kind(n*g.OH*g.OW*g.F), kind(g.F)
			flipped := g.prepared(w)
			results := func(samples int) (y, dw, dx []float32) {
				y, dw, dx = make([]float32, len(dy)), append([]float32(nil), w...), make([]float32, len(x))
				all, in, out := Convs{g, samples}, samples*len(x)/n, samples*len(dy)/n
				for i := range n / samples {
					all.Forward(&s, x[i*in:][:in], w, bias, true, y[i*out:][:out])
					all.WeightGrad(&s, x[i*in:][:in], dy[i*out:][:out], dw, true)
					all.InputGrad(&s, dy[i*out:][:out], flipped, dx[i*in:][:in])
				}
				return y, dw, dx
			}
			y, dw, dx := results(n)
			wantY, wantW, wantX := results(1)
			sameBits(t, "Forward", y, wantY)
			sameBits(t, "WeightGrad", dw, wantW)
			sameBits(t, "InputGrad", dx, wantX)
		}
	})
}

// Products with the zeros around an image are left out where that changes no bit. Here it would: weights and gradients that
// are infinite or NaN make NaN of zeros, and -0, which tiny products leave, becomes +0.
func TestZerosAroundImagesCountWhereTheyMatter(t *testing.T) {
	src := source(45)
	var s Scratch
	inf := float32(math.Inf(1))
	shapes := longtest.Or(3, 5) // the loops take seconds for all, and on an emulator a minute
	if testing.Short() {
		shapes = 2
	}
	for _, g := range []Conv{
		{H: 3, W: 3, C: 64, KH: 2, KW: 2, F: 64, SH: 1, SW: 1, Top: 1, Left: 1, OH: 6, OW: 6}, // windows of zeros alone
		{H: 5, W: 5, C: 64, KH: 3, KW: 3, F: 64, SH: 1, SW: 1, OH: 2, OW: 2},                  // pixels in no window
		{H: 3, W: 3, C: 72, KH: 3, KW: 3, F: 104, SH: 1, SW: 1, Top: 1, Left: 1, OH: 3, OW: 3},
		{H: 2, W: 4, C: 64, KH: 2, KW: 4, F: 136, SH: 1, SW: 1, Top: 1, Left: 2, OH: 2, OW: 4},
		{H: 4, W: 3, C: 130, KH: 3, KW: 2, F: 90, SH: 1, SW: 1, OH: 2, OW: 2},
	}[:shapes] {
		const n = 2
		in, out := g.H*g.W*g.C, g.OH*g.OW*g.F
		for what, spoil := range map[string]func(x, w, dy []float32){
			"nothing":       func(x, w, dy []float32) {},
			"a weight":      func(x, w, dy []float32) { w[src.next()%uint64(len(w))] = inf },
			"a gradient":    func(x, w, dy []float32) { dy[src.next()%uint64(len(dy))] = inf },
			"an input":      func(x, w, dy []float32) { x[src.next()%uint64(len(x))] = float32(math.NaN()) },
			"tiny products": func(x, w, dy []float32) { Scale(x, x, 0x1p-80); Scale(w, w, 0x1p-80); Scale(dy, dy, 0x1p-80) },
		} {
			x, w, dy := src.normal(n*in), src.normal(g.KH*g.KW*g.C*g.F), src.normal(n*out)
			spoil(x, w, dy)
			flipped := g.prepared(w)
			var wantY, wantX []float32
			wantW := make([]float32, len(w))
			for i := range n {
				wantY = append(wantY, g.slowForward(x[i*in:][:in], w, nil, false)...)
				wantX = append(wantX, g.slowInputGrad(dy[i*out:][:out], w)...)
				g.slowWeightGrad(x[i*in:][:in], dy[i*out:][:out], wantW)
			}
			each(t, func(t *testing.T) {
				y, dw, dx := make([]float32, n*out), src.normal(len(w)), make([]float32, n*in)
				all := Convs{g, n}
				all.Forward(&s, x, w, nil, false, y)
				all.WeightGrad(&s, x, dy, dw, false)
				all.InputGrad(&s, dy, flipped, dx)
				sameBits(t, what+": Forward", y, wantY)
				sameBits(t, what+": WeightGrad", dw, wantW)
				sameBits(t, what+": InputGrad", dx, wantX)
				all.WeightGrad(sharing(5), x, dy, dw, false)
				sameBits(t, what+": WeightGrad on several threads", dw, wantW)

				one := Convs{g, 1}
				one.Forward(&s, x[:in], w, nil, false, y[:out])
				one.InputGrad(&s, dy[:out], flipped, dx[:in])
				sameBits(t, what+": Forward of one", y[:out], wantY[:out])
				sameBits(t, what+": InputGrad of one", dx[:in], wantX[:in])
			})
		}
	}
}

func TestBandsAreAllOfAConvolution(t *testing.T) {
	src := source(44)
	var s Scratch
	for _, g := range convShapes(&src) {
		x, w := src.normal(g.H*g.W*g.C), src.normal(g.KH*g.KW*g.C/max(g.Groups, 1)*g.F)
		want, got := make([]float32, g.OH*g.OW*g.F), make([]float32, g.OH*g.OW*g.F)
		g.Forward(&s, x, w, nil, false, want)
		g.Bands(2*g.OW*g.F, func(part Conv, x0, x1, y0, y1 int) {
			part.Forward(&s, x[x0:x1], w, nil, false, got[y0:y1])
		})
		sameBits(t, "Conv.Bands", got, want)
	}
	for _, g := range depthwiseShapes(&src) {
		x, w := src.normal(g.H*g.W*g.C), src.normal(g.KH*g.KW*g.C*g.M)
		want, got := make([]float32, g.OH*g.OW*g.C*g.M), make([]float32, g.OH*g.OW*g.C*g.M)
		g.Forward(&s, x, w, nil, false, want)
		g.Bands(2*g.OW*g.C*g.M, func(part Depthwise, x0, x1, y0, y1 int) {
			part.Forward(&s, x[x0:x1], w, nil, false, got[y0:y1])
		})
		sameBits(t, "Depthwise.Bands", got, want)
	}
}
