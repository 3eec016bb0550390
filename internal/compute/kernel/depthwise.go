package kernel

import "fmt"

// Depthwise is the shape of a depthwise convolution of one sample, channels last: each channel
// has M filters of its own.
//
//	x [H, W, C]   w [KH, KW, C, M]   y [OH, OW, C·M]
//
//	y[oy,ox,c·M+m] = bias[c·M+m] + Σ x[oy·SH+ky·DH-Top, ox·SW+kx·DW-Left, c] · w[ky,kx,c,m]
//
// The sum is over ky, then kx, and only over elements inside x: there is no zero padding, so infinite weights at the edge of an
// image don't produce NaN.
//
// A layer calls Forward for each sample; backwards WeightGrad for some samples at a time with accumulate
// from the second call on, so that the chains of dw run over all pixels of all samples, and
// InputGrad for each sample. The bias' gradient is SumRows of dy.
type Depthwise struct {
	H, W, C   int
	KH, KW, M int
	SH, SW    int // strides
	DH, DW    int // dilation rates, 0 meaning 1
	Top, Left int // by how much the first window extends beyond x
	OH, OW    int
}

func (g Depthwise) check(what string, x, w, y int) {
	if min(g.H, g.W, g.C, g.KH, g.KW, g.M, g.SH, g.SW, g.OH, g.OW) < 1 || min(g.DH, g.DW, g.Top, g.Left) < 0 ||
		x != g.H*g.W*g.C || w != g.KH*g.KW*g.C*g.M || y != g.OH*g.OW*g.C*g.M {
		panic(fmt.Sprintf("kernel: %s: %+v with %d, %d and %d elements", what, g, x, w, y))
	}
}

// Forward computes y, with an optional bias and relu:
//
//	for oy, ox, c, m:
//		s := +0
//		for ky, kx with x[oy*SH+ky*DH-Top, ox*SW+kx*DW-Left] within the image:
//			s = fma(x[.., c], w[ky,kx,c,m], s)
//		s = s + bias[c*M+m]
//		y[oy,ox,c*M+m] = s, or s > 0 ? s : +0 if relu
func (g Depthwise) Forward(s *Scratch, x, w, bias []float32, relu bool, y []float32) {
	g.check("Depthwise.Forward", len(x), len(w), len(y))
	if bias != nil {
		same("Depthwise.Forward: bias", len(bias), g.C*g.M)
	}
	l := g.forward(s)
	f := filtering{c: g.C}
	if relu {
		f.relu = 1
	}
	w, bias, to := s.split(0, w, g.M), s.split(1, bias, g.M), s.room(2, y, g.M)
	for m := range g.M {
		f.x, f.w, f.bias, f.y = x, part(w, m, g.M), part(bias, m, g.M), part(to, m, g.M)
		l.each(f, sumBlock, filterKernel.run)
	}
	s.merge(y, to, g.M)
}

// WeightGrad computes the weight gradient of one or more samples, or adds to it if accumulate:
//
//	for ky, kx, c, m:
//		s := +0, or dw[ky,kx,c,m] if accumulate
//		for each sample, oy, ox with x[oy*SH+ky*DH-Top, ox*SW+kx*DW-Left] within the image:
//			s = fma(x[.., c], dy[oy,ox,c*M+m], s)
//		dw[ky,kx,c,m] = s
func (g Depthwise) WeightGrad(s *Scratch, x, dy, dw []float32, accumulate bool) {
	n := max(1, len(x)/max(1, g.H*g.W*g.C))
	g.check("Depthwise.WeightGrad", len(x)/n, len(dw), len(dy)/n)
	same("Depthwise.WeightGrad: x", len(x), n*g.H*g.W*g.C)
	same("Depthwise.WeightGrad: dy", len(dy), n*g.OH*g.OW*g.C*g.M)
	start(dw, accumulate)
	l := g.forward(s)
	f := filtering{c: g.C}
	dy, to := s.split(0, dy, g.M), s.split(1, dw, g.M)
	for m := range g.M {
		f.x, f.w, f.y = x, part(to, m, g.M), part(dy, m, g.M)
		ShareLines(s, Static(s.Threads(Cost(n)*g.Cost())), g.C, strips{l, f, n}, strips.weightGrad)
	}
	s.merge(dw, to, g.M)
}

// strips are those of some whole samples.
type strips struct {
	*layout
	filtering
	samples int
}

// weightGrad adds to the weight gradient of channels lo to hi.
func (a strips) weightGrad(_ *Scratch, lo, hi int) {
	for i := range a.samples {
		f := a.filtering
		f.x, f.w, f.y, f.c = part(f.x, i, a.samples)[lo:], f.w[lo:], part(f.y, i, a.samples)[lo:], hi-lo
		a.each(f, gradBlock, filterGradKernel.run)
	}
}

// Cost is that of Forward, or of one of the gradients. Each multiply-add loads its operands, so it takes about four of a product.
func (g Depthwise) Cost() Cost { return 4 * ProductCost(g.OH*g.OW, g.C*g.M, g.KH*g.KW) }

// InputGrad computes the gradient at x:
//
//	for iy, ix, c:
//		s := +0
//		for m, ky downwards, kx downwards with dy[oy,ox] of which x[iy,ix] is in the window at w[ky,kx]:
//			s = fma(dy[oy,ox,c*M+m], w[ky,kx,c,m], s)
//		dx[iy,ix,c] = s
func (g Depthwise) InputGrad(s *Scratch, dy, w, dx []float32) {
	g.check("Depthwise.InputGrad", len(dx), len(w), len(dy))
	l := g.backward(s)
	f := filtering{c: g.C}
	dy, w = s.split(0, dy, g.M), s.split(1, w, g.M)
	for m := range g.M {
		f.x, f.w, f.y, f.load = part(dy, m, g.M), part(w, m, g.M), dx, min(m, 1)
		l.each(f, sumBlock, filterKernel.run)
	}
}

// split returns x [n,m] as m vectors of n elements, one after the other.
func (s *Scratch) split(buffer int, x []float32, m int) []float32 {
	to := s.room(buffer, x, m)
	if m > 1 {
		Transpose(to, x, m)
	}
	return to
}

// room returns a buffer for x after split: x itself if there is one vector.
func (s *Scratch) room(buffer int, x []float32, m int) []float32 {
	if m == 1 || x == nil {
		return x
	}
	return grow(&s.filters.parts[buffer], len(x))
}

// merge is the inverse of split.
func (s *Scratch) merge(x, from []float32, m int) {
	if m > 1 {
		Transpose(x, from, len(x)/m)
	}
}

// part is the i-th of m vectors.
func part(x []float32, i, m int) []float32 {
	n := len(x) / m
	return x[i*n:][:n]
}

// filters are the buffers of depthwise convolutions, and how the windows of the last ones lie.
type filters struct {
	parts             [3][]float32
	forward, backward layout
}

// forward returns how the windows of y lie in x.
func (g Depthwise) forward(s *Scratch) *layout {
	l := &s.filters.forward
	if l.shape != g {
		rows, cols := g.axes()
		*l = layout{g, g.W, g.OW, rows.forward(l.rows[:0]), cols.forward(l.cols[:0])}
	}
	return l
}

// backward returns where in dy the elements lie that the gradient at x depends on.
func (g Depthwise) backward(s *Scratch) *layout {
	l := &s.filters.backward
	if l.shape != g {
		rows, cols := g.axes()
		*l = layout{g, g.OW, g.W, rows.backward(l.rows[:0]), cols.backward(l.cols[:0])}
	}
	return l
}

func (g Depthwise) axes() (rows, cols axis) {
	return axis{g.H, g.OH, g.KH, g.SH, max(g.DH, 1), g.Top}, axis{g.W, g.OW, g.KW, g.SW, max(g.DW, 1), g.Left}
}
