package kernel

import "github.com/dlnode/dlnode/internal/compute/fmath"

var (
	filterKernel     = define("filter", filterGeneric)
	filterGradKernel = define("filterGrad", filterGradGeneric)
)

// layout is how the windows of a depthwise convolution lie, or those of its input's gradient.
type layout struct {
	shape      Depthwise
	in, out    int // pixels in a row of what is read, and of the result
	rows, cols []span
}

// filtering is one call of a variant: a strip of pixels of y, at equal distances, that meet the
// same taps. For filter it is
//
//	for i in 0..pixels, j in 0..c:
//		s := +0, or y[i*to+j] if load != 0
//		for ky in 0..kh, kx in 0..kw:
//			s = fma(x[i*step+ky*xRow+kx*xTap+j], w[tap+ky*wRow+kx*wTap+j], s)
//		if bias != nil:
//			s = s + bias[j]
//		if relu != 0:
//			s = s if s > 0, +0 otherwise
//		y[i*to+j] = s, or the canonical NaN
//
// and for filterGrad
//
//	for ky in 0..kh, kx in 0..kw, j in 0..c:
//		s := w[tap+ky*wRow+kx*wTap+j]
//		for i in 0..pixels:
//			s = fma(x[i*step+ky*xRow+kx*xTap+j], y[i*to+j], s)
//		w[tap+ky*wRow+kx*wTap+j] = s, or the canonical NaN
//
// Strides count elements; those of w may be negative. Assembly reads the fields: after a
// change, run go generate.
type filtering struct {
	x, w, y, bias []float32

	pixels     int // > 0
	c          int // channels, > 0
	kh, kw     int // rows and columns of taps; both 0 if the pixels meet none
	step, to   int // from pixel to pixel, in x and in y
	xRow, xTap int // from row to row of taps, and from tap to tap in a row, in x
	wRow, wTap int // and in w
	tap        int // the first one in w
	load, relu int
}

// tapBlock is how many taps a call has at most: rows, taps in a row, and all.
type tapBlock struct{ rows, cols, taps int }

var (
	sumBlock  = tapBlock{maxCallTaps, maxCallTaps, maxCallTaps}
	gradBlock = tapBlock{3, 5, 10} // their gradients stay in registers
)

// maxCallTaps keeps calls short.
const maxCallTaps = callTaps / lanes

// each calls do for strips that make up f.c channels of the result. f has what all of them have in common.
func (l *layout) each(f filtering, most tapBlock, do func(filtering)) {
	x, y, pixel := f.x, f.y, l.shape.C
	window, in, out := l.shape.KW*pixel, l.in*pixel, l.out*pixel
	for _, r := range l.rows {
		for i := range r.n {
			for _, c := range l.cols {
				f.pixels, f.kh, f.kw = c.n, r.taps, c.taps
				f.y, f.to = y[(r.to+i*r.apart)*out+c.to*pixel:], c.apart*pixel
				if f.kh*f.kw == 0 {
					f.x, f.kh, f.kw = nil, 0, 0
					f.cutPixels(do)
					continue
				}
				f.x, f.step = x[(r.from+i*r.step)*in+c.from*pixel:], c.step*pixel
				f.xRow, f.xTap = r.turn*in, c.turn*pixel
				f.tap, f.wRow, f.wTap = r.first*window+c.first*pixel, r.next*window, c.next*pixel
				f.cutTaps(most, do)
			}
		}
	}
}

// cutTaps calls do for one block of taps after the other. Where those in a row are too many for a
// sum, a block is a part of one row, so that sums keep their order. Each continues from the
// results of those before it.
func (f filtering) cutTaps(most tapBlock, do func(filtering)) {
	cols := even(f.kw, most.cols, 1)
	rows := min(most.rows, most.taps/cols)
	for ky := 0; ky < f.kh; ky += rows {
		for kx := 0; kx < f.kw; kx += cols {
			p := f
			p.kh, p.kw = min(rows, f.kh-ky), min(cols, f.kw-kx)
			p.x, p.tap = f.x[ky*f.xRow+kx*f.xTap:], f.tap+ky*f.wRow+kx*f.wTap
			if ky+kx > 0 {
				p.load = 1
			}
			if ky+rows < f.kh || kx+cols < f.kw {
				p.bias, p.relu = nil, 0
			}
			p.cutPixels(do)
		}
	}
}

// cutPixels calls do for pieces of bounded length, of the channels and of the strip.
func (f filtering) cutPixels(do func(filtering)) {
	taps := max(1, f.kh*f.kw)
	wide := max(lanes, callTaps/taps&^(lanes-1))
	for j := 0; j < f.c; j += wide {
		p := f
		p.c = min(wide, f.c-j)
		p.w, p.y = f.w[j:], f.y[j:]
		if f.x != nil {
			p.x = f.x[j:]
		}
		if f.bias != nil {
			p.bias = f.bias[j:]
		}
		most := max(1, callTaps/(taps*((p.c+lanes-1)&^(lanes-1))))
		for i := 0; i < f.pixels; i += most {
			p.pixels = min(most, f.pixels-i)
			do(p)
			if i+most < f.pixels {
				p.y = p.y[most*f.to:]
				if f.x != nil {
					p.x = p.x[most*f.step:]
				}
			}
		}
	}
}

// row returns the x and w of a tap of pixel i.
func (f *filtering) at(i, ky, kx int) (x, w []float32) {
	return f.x[i*f.step+ky*f.xRow+kx*f.xTap:][:f.c], f.w[f.tap+ky*f.wRow+kx*f.wTap:][:f.c]
}

func filterGeneric(f filtering) {
	for i := range f.pixels {
		y := f.y[i*f.to:][:f.c]
		if f.load == 0 {
			clear(y)
		}
		for ky := range f.kh {
			for kx := range f.kw {
				x, w := f.at(i, ky, kx)
				for j, s := range y {
					y[j] = fmath.FMA32(x[j], w[j], s)
				}
			}
		}
		for j, s := range y {
			if f.bias != nil {
				s += f.bias[j]
			}
			if f.relu != 0 && !(s > 0) {
				s = 0
			}
			y[j] = quiet32(s)
		}
	}
}

func filterGradGeneric(f filtering) {
	for ky := range f.kh {
		for kx := range f.kw {
			for i := range f.pixels {
				x, w := f.at(i, ky, kx)
				for j, d := range f.y[i*f.to:][:f.c] {
					w[j] = quiet32(fmath.FMA32(x[j], d, w[j]))
				}
			}
		}
	}
}
