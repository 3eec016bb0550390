package kernel

import "math"

var minusZeroKernel = define("minusZero", minusZeroGeneric)

// bordered is a zero-padded convolution of stride 1. For a 4×4 image and a 3×3 kernel, nearly a third of all products involve the
// padding. They are skipped:
//
//	tap 0,0     tap 1,1     tap 2,1
//	· · · ·     ▒ ▒ ▒ ▒     ▒ ▒ ▒ ▒
//	· ▒ ▒ ▒     ▒ ▒ ▒ ▒     ▒ ▒ ▒ ▒     ▒ pixels of y that meet a pixel of x
//	· ▒ ▒ ▒     ▒ ▒ ▒ ▒     ▒ ▒ ▒ ▒     · pixels of y that meet a zero
//	· ▒ ▒ ▒     ▒ ▒ ▒ ▒     · · · ·
//
// Results stay bit-identical: a check detects the cases in which they could differ, and the caller then recomputes with the zeros.
// A term 0·w changes a sum in only two cases:
//
//   - w is infinite or NaN. Then so is the sum of a pixel whose window lies within the image.
//     For the weight gradient, w is a pixel of dy, and the sum that of a tap that meets all of them.
//   - The sum is -0, which a product that is too small for a float32 leaves, and 0·w is +0. Without
//     the term, the sum stays -0 or later becomes what it becomes with it. So only results of -0 are in doubt.
type bordered struct {
	n         int // images
	h, w, c   int // of x
	kh, kw    int
	top, left int // zeros before x
	oh, ow, f int // of y
}

// bordered returns the convolution in the form that skips padding. ok is false if it doesn't qualify.
func (g Convs) bordered() (b bordered, ok bool) {
	b = bordered{g.N, g.H, g.W, g.C, g.KH, g.KW, g.Top, g.Left, g.OH, g.OW, g.F}
	return b, g.SH == 1 && g.SW == 1 && g.DH == 1 && g.DW == 1 && g.Groups == 1 && min(g.C, g.F) >= minTileSteps && g.Top < g.KH && g.Left < g.KW
}

// minTileSteps is the minimum number of steps that amortizes loading and storing a tile.
const minTileSteps = 64

// backward is the convolution that computes the gradient at x from that at y and the flipped weights.
func (b bordered) backward() bordered {
	return bordered{b.n, b.oh, b.ow, b.f, b.kh, b.kw, b.kh - 1 - b.top, b.kw - 1 - b.left, b.h, b.w, b.c}
}

// area is a part of y: rows y0 to y1 and columns x0 to x1.
type area struct{ y0, y1, x0, x1 int }

func (a area) pixels() int { return max(0, a.y1-a.y0) * max(0, a.x1-a.x0) }

// meets returns the pixels of y that have a pixel of x under a tap.
func (b bordered) meets(ky, kx int) area {
	return area{max(0, b.top-ky), min(b.oh, b.h+b.top-ky), max(0, b.left-kx), min(b.ow, b.w+b.left-kx)}
}

// within returns the pixels of y whose windows lie within x.
func (b bordered) within() area {
	return area{b.top, min(b.oh, b.h+b.top-b.kh+1), b.left, min(b.ow, b.w+b.left-b.kw+1)}
}

// forward computes y. It returns false if the result could differ from the padded one, or if there is hardly any padding.
func (b bordered) forward(s *Scratch, x, w, y []float32) bool {
	if inner := b.within().pixels(); inner == 0 || 20*inner > 19*b.oh*b.ow {
		return false
	}
	if b.n == 1 {
		clear(y)
		b.byColumn(s, x, w, y)
		return b.certain(y)
	}
	// The images are interleaved pixel by pixel, so that the pixels under a tap form long rows.
	stride := (b.c+15)&^15 | 16 // an odd number of cache lines
	from, to := grow(&s.image, b.h*b.w*b.n*stride), grow(&s.phase, b.oh*b.ow*b.n*b.f)
	for i := range b.n * b.h * b.w {
		image, pixel := i/(b.h*b.w), i%(b.h*b.w)
		copy(from[(pixel*b.n+image)*stride:], x[i*b.c:][:b.c])
	}
	clear(to)
	b.byTap(s, from, stride, w, to)
	for i := range b.n * b.oh * b.ow {
		image, pixel := i/(b.oh*b.ow), i%(b.oh*b.ow)
		copy(y[i*b.f:][:b.f], to[(pixel*b.n+image)*b.f:])
	}
	return b.certain(to)
}

// byTap adds the products of one tap after the other to y [oh, ow, n, f]. x is [h, w, n, c], its pixels stride apart.
func (b bordered) byTap(s *Scratch, x []float32, stride int, w, y []float32) {
	for ky := range b.kh {
		for kx := range b.kw {
			a := b.meets(ky, kx)
			p := plane{
				from: x[((a.y0+ky-b.top)*b.w+a.x0+kx-b.left)*b.n*stride:], row: b.w * b.n * stride, pixel: stride,
				to: y[(a.y0*b.ow+a.x0)*b.n*b.f:], toRow: b.ow * b.n * b.f, toPixel: b.f,
				rows: a.y1 - a.y0, pixels: (a.x1 - a.x0) * b.n, cols: b.f,
			}
			if a.x1-a.x0 == b.w && b.w == b.ow {
				p.rows, p.pixels = 1, p.rows*p.pixels // the rows follow one another
			}
			s.runs(p, runs{1, b.c, 0}, matrix{w[(ky*b.kw+kx)*b.c*b.f:], b.f, 1}, true, epilogue{})
		}
	}
}

// byColumn adds the products of one row of taps after the other to y of a single image, where a tap alone would have too few
// steps. It takes the columns together that meet the same taps.
func (b bordered) byColumn(s *Scratch, x, w, y []float32) {
	s.columns = axis{b.w, b.ow, b.kw, 1, 1, b.left}.forward(s.columns[:0])
	for ky := range b.kh {
		a := b.meets(ky, 0)
		for _, c := range s.columns {
			if c.taps == 0 {
				continue // windows of zeros alone
			}
			p := plane{
				from: x[((a.y0+ky-b.top)*b.w+c.from)*b.c:], row: b.w * b.c, pixel: b.c,
				to: y[(a.y0*b.ow+c.to)*b.f:], toRow: b.ow * b.f, toPixel: b.f,
				rows: a.y1 - a.y0, pixels: c.n, cols: b.f,
			}
			if c.n == 1 {
				p.rows, p.pixels, p.pixel, p.toPixel = 1, p.rows, p.row, p.toRow
			}
			s.runs(p, runs{1, c.taps * b.c, 0}, matrix{w[(ky*b.kw+c.first)*b.c*b.f:], b.f, 1}, true, epilogue{})
		}
	}
}

// notFinite is the exponent of infinite numbers and NaN.
const notFinite = 255

// certain reports whether y [oh, ow, n, f] would be the same with all zeros.
func (b bordered) certain(y []float32) bool {
	inner, out := b.within(), b.n*b.f
	if MaxExponent(y[(inner.y0*b.ow+inner.x0)*out:][:b.f]) == notFinite {
		return false
	}
	for oy := range b.oh {
		row := y[oy*b.ow*out:][:b.ow*out]
		if oy < inner.y0 || oy >= inner.y1 {
			if hasMinusZero(row) {
				return false
			}
		} else if hasMinusZero(row[:inner.x0*out]) || hasMinusZero(row[inner.x1*out:]) {
			return false
		}
	}
	return true
}

// skipsWeightGradZeros reports whether the weight gradient has zeros to skip, and a tap that covers all of dy.
func (b bordered) skipsWeightGradZeros() bool {
	return b.meets(b.top, b.left).pixels() == b.oh*b.ow && b.within().pixels() < b.oh*b.ow
}

// weightGrad computes a patch of the weight gradient, or returns false if it could differ from the padded one. It processes a few
// images at a time, so that they stay in the cache. The result is valid only if the whole gradient is finite.
func (b bordered) weightGrad(s *Scratch, x, dy, dw []float32, at patch, some int) bool {
	cols := at.j1 - at.j0
	for tap := at.i0 / b.c; tap*b.c < at.i1; tap++ {
		ky, kx := tap/b.kw, tap%b.kw
		lo, hi := max(at.i0-tap*b.c, 0), min(at.i1-tap*b.c, b.c)
		a, to := b.meets(ky, kx), dw[(tap*b.c+lo)*b.f+at.j0:]
		for i := 0; i < b.n; i += some {
			n := min(some, b.n-i)
			under := area{a.y0 + ky - b.top, a.y1 + ky - b.top, a.x0 + kx - b.left, a.x1 + kx - b.left}
			px := cut(&s.parts, x[i*b.h*b.w*b.c:], n, b.h, b.w, b.c, under, lo, hi)
			pd := cut(&s.image, dy[i*b.oh*b.ow*b.f:], n, b.oh, b.ow, b.f, a, at.j0, at.j1)
			s.gemm(hi-lo, cols, n*a.pixels(), matrix{px.x, 1, px.rs}, pd, to, b.f, i > 0, epilogue{})
		}
		for i := 0; a.pixels() < b.oh*b.ow && i < hi-lo; i++ {
			if hasMinusZero(to[i*b.f:][:cols]) {
				return false
			}
		}
	}
	return true
}

// finite reports whether all of dy was finite, by sums over all of it in the weight gradient.
func (b bordered) finite(dw []float32) bool {
	return MaxExponent(dw[(b.top*b.kw+b.left)*b.c*b.f:][:b.f]) != notFinite
}

// cut returns channels lo to hi of the same area of n images [h, w, c], with a row for each pixel.
func cut(buffer *[]float32, x []float32, n, h, w, c int, a area, lo, hi int) matrix {
	if a.pixels() == h*w {
		return matrix{x[lo:], c, 1}
	}
	pixels, length := a.x1-a.x0, hi-lo // of a copy
	if length == c {
		pixels, length = 1, pixels*c
	}
	all := grow(buffer, n*a.pixels()*(hi-lo))
	to := all
	for i := range n {
		for y := a.y0; y < a.y1; y++ {
			for j := range pixels {
				to = to[copy(to[:length], x[((i*h+y)*w+a.x0+j)*c+lo:]):]
			}
		}
	}
	return matrix{all, hi - lo, 1}
}

// hasMinusZero reports whether an element is -0.
func hasMinusZero(x []float32) bool {
	for lo, hi := piece(0, len(x)); lo < hi; lo, hi = piece(hi, len(x)) {
		if minusZeroKernel.run(x[lo:hi]) == math.MaxUint32 {
			return true
		}
	}
	return false
}

// minusZeroGeneric returns the greatest of the elements' bits, and those of +0, after all but the sign are inverted. -0 alone
// gives all ones.
func minusZeroGeneric(x []float32) uint32 {
	m := uint32(absMask32) // that of +0
	for _, e := range x {
		m = max(m, math.Float32bits(e)^absMask32)
	}
	return m
}
