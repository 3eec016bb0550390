package kernel

import (
	"github.com/dlnode/dlnode/internal/compute/fmath"
)

func (g Depthwise) sizes() sizes {
	return sizes{g.H * g.W * g.C, g.KH * g.KW * g.C * g.M, g.OH * g.OW * g.C * g.M, g.C * g.M}
}

func (g Depthwise) prepared(w []float32) []float32 { return w }

// tap calls f with the pixels of x and y that a tap joins, if x has the one of them.
func (g Depthwise) tap(ky, kx, oy, ox int, f func(x, y int)) {
	iy, ix := oy*g.SH+ky*max(g.DH, 1)-g.Top, ox*g.SW+kx*max(g.DW, 1)-g.Left
	if iy >= 0 && iy < g.H && ix >= 0 && ix < g.W {
		f(iy*g.W+ix, oy*g.OW+ox)
	}
}

// slowForward, slowWeightGrad and slowInputGrad are the loops of the doc comments.
func (g Depthwise) slowForward(x, w, bias []float32, relu bool) []float32 {
	n := g.C * g.M
	y := make([]float32, g.OH*g.OW*n)
	for i := range y {
		var s float32
		for t := range g.KH * g.KW {
			g.tap(t/g.KW, t%g.KW, i/n/g.OW, i/n%g.OW, func(at, _ int) {
				s = fmath.FMA32(x[at*g.C+i%n/g.M], w[t*n+i%n], s)
			})
		}
		if bias != nil {
			s += bias[i%n]
		}
		if relu && !(s > 0) {
			s = 0
		}
		y[i] = quiet32(s)
	}
	return y
}

func (g Depthwise) slowWeightGrad(x, dy, dw []float32) {
	n := g.C * g.M
	for i := range dw {
		for o := range g.OH * g.OW {
			g.tap(i/n/g.KW, i/n%g.KW, o/g.OW, o%g.OW, func(at, _ int) {
				dw[i] = fmath.FMA32(x[at*g.C+i%n/g.M], dy[o*n+i%n], dw[i])
			})
		}
		dw[i] = quiet32(dw[i])
	}
}

func (g Depthwise) slowInputGrad(dy, w []float32) []float32 {
	dx := make([]float32, g.H*g.W*g.C)
	for m := range g.M {
		for t := g.KH*g.KW - 1; t >= 0; t-- {
			for o := range g.OH * g.OW {
				g.tap(t/g.KW, t%g.KW, o/g.OW, o%g.OW, func(x, y int) {
					for c := range g.C {
						dx[x*g.C+c] = fmath.FMA32(dy[(y*g.C+c)*g.M+m], w[(t*g.C+c)*g.M+m], dx[x*g.C+c])
					}
				})
			}
		}
	}
	for i, v := range dx {
		dx[i] = quiet32(v)
	}
	return dx
}

// depthwiseShapes has, beside random ones, those of MobileNets, strips that take several calls
// and kernels of which an image meets a part.
func depthwiseShapes(src *source) []Depthwise {
	shapes := []Depthwise{
		{H: 14, W: 14, C: 96, KH: 3, KW: 3, M: 1, SH: 1, SW: 1, Top: 1, Left: 1, OH: 14, OW: 14},
		{H: 15, W: 15, C: 72, KH: 5, KW: 5, M: 1, SH: 2, SW: 2, Top: 2, Left: 2, OH: 8, OW: 8},
		{H: 2, W: 700, C: 40, KH: 2, KW: 3, M: 1, SH: 1, SW: 1, Left: 1, OH: 1, OW: 700},
		{H: 50, W: 60, C: 3, KH: 48, KW: 58, M: 1, SH: 1, SW: 1, Top: 1, OH: 4, OW: 3},
		{H: 1, W: 2100, C: 2, KH: 1, KW: 2090, M: 1, SH: 1, SW: 1, OH: 1, OW: 11},
		{H: 2, W: 2, C: 17, KH: 2, KW: 2, M: 1, SH: 1, SW: 1, DH: 9, DW: 9, Top: 4, Left: 4, OH: 2, OW: 2},
		{H: 6, W: 6, C: 9, KH: 1, KW: 1, M: 1, SH: 3, SW: 2, OH: 2, OW: 3},
	}
	pick := src.below
	for range 100 {
		g := Depthwise{C: 1 + pick(40), KH: 1 + pick(5), KW: 1 + pick(5), M: max(1, pick(5)-1), SH: 1 + pick(3), SW: 1 + pick(3), OH: 1 + pick(5), OW: 1 + pick(16)}
		if pick(3) == 0 {
			g.DH, g.DW = pick(4), pick(4)
		}
		high, wide := (g.KH-1)*max(g.DH, 1)+1, (g.KW-1)*max(g.DW, 1)+1
		g.Top, g.Left = pick(high), pick(wide)
		g.H = max(1, (g.OH-1)*g.SH+high-g.Top-1+pick(3))
		g.W = max(1, (g.OW-1)*g.SW+wide-g.Left-1+pick(3))
		shapes = append(shapes, g)
	}
	return shapes
}
