package kernel

// Convs is a convolution of N samples that are contiguous in x and y. Its results equal those of N calls of [Conv].
//
// For small images with many channels, the weights are far larger than the samples, and reading them for each sample would take
// longer than the arithmetic. Such samples are batched: the windows of all pixels are copied, part by part, into the rows of a
// matrix (im2col).
//
//	           part of a window
//	sample 0 ┌─────────────────┐
//	  pixels │▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒│      ×  the same part of w  →  added to y
//	sample 1 ├─────────────────┤
//	  pixels │▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒│
type Convs struct {
	Conv
	N int
}

// Together returns how many samples a layer should pass to one call: 1 unless they are small.
func (g Conv) Together() int {
	pixels := g.OH * g.OW
	if g.Groups > 1 || g.DW > 1 || g.KH*g.KW*g.C*g.F < 1<<16 || pixels > batchedPixels/2 {
		return 1
	}
	return batchedPixels / pixels
}

// AtOnce returns how many of the samples a product takes. That is about Together, and leaves no small rest.
func (g Convs) AtOnce() int {
	some := g.Together()
	most := some + some/7
	products := max(1, (g.N+most-1)/most)
	return (g.N + products - 1) / products
}

// batchedPixels is the number of pixels in a batched product: enough to be efficient, and few enough that their windows stay in the L2
// cache, kBlock steps at a time.
const batchedPixels = kBlock

// each calls do for some samples at a time, with the bounds of their parts of x and y.
func (g Convs) each(some int, do func(part Convs, x0, x1, y0, y1 int)) {
	in, out := g.H*g.W*g.C, g.OH*g.OW*g.F
	for i := 0; i < g.N; i += some {
		end := min(i+some, g.N)
		do(Convs{g.Conv, end - i}, i*in, end*in, i*out, end*out)
	}
}

// Forward is [Conv.Forward] for N samples.
func (g Convs) Forward(s *Scratch, x, w, bias []float32, relu bool, y []float32) {
	g.Conv = g.checked("Convs.Forward", len(x)/g.N, len(w), len(y)/g.N)
	if bias != nil {
		same("Convs.Forward: bias", len(bias), g.F)
	}
	some, end := g.AtOnce(), epilogue{bias, relu}
	g.each(some, func(part Convs, x0, x1, y0, y1 int) {
		x, y := x[x0:x1], y[y0:y1]
		b, ok := part.bordered()
		ok = ok && (g.Together() > 1 || end.none()) // another pass over a large image takes longer than its zeros
		if ok && b.forward(s, x, w, y) {
			end.apply(y, g.F)
		} else if part.N == 1 {
			part.Conv.Forward(s, x, w, bias, relu, y)
		} else {
			s.convolveAll(part.windows(s, x), matrix{w, g.F, 1}, y, end)
		}
	})
}

// WeightGrad is [Conv.WeightGrad] for N samples. It is fastest if these are all, without accumulate. Its chains run over all
// samples, so threads share the weights, and each reads all samples.
func (g Convs) WeightGrad(s *Scratch, x, dy, dw []float32, accumulate bool) {
	g.Conv = g.checked("Convs.WeightGrad", len(x)/g.N, len(dw), len(dy)/g.N)
	w, rows := weightGrad{g, x, dy, dw, accumulate}, len(dw)/g.F
	cost := ProductCost(rows, g.F, g.N*g.OH*g.OW)
	if b, ok := g.bordered(); ok && g.N > 1 && g.Together() > 1 && !accumulate && b.skipsWeightGradZeros() {
		sharePatches(s, cost, rows, g.F, w, weightGrad.withoutZeros)
		if b.finite(dw) {
			return
		}
	}
	if _, _, framed := g.framed(); framed && g.Groups == 1 && g.Together() == 1 {
		if threads := s.Threads(cost); threads > 1 {
			w.framedOnce(s, threads)
			return
		}
	}
	sharePatches(s, cost, rows, g.F, w, weightGrad.withZeros)
}

// framedOnce computes all of dw on some threads. They first add the border of zeros to a sample each, which every patch
// would otherwise do for all samples.
func (g weightGrad) framedOnce(s *Scratch, threads int) {
	h, w, _ := g.framed()
	in, image, rows := g.H*g.W*g.C, h*w*g.C, len(g.dw)/g.F
	g.each(threads, func(part Convs, x0, x1, y0, y1 int) {
		x, images := g.x[x0:x1], grow(&s.image, part.N*image)
		Share(s, Static(threads), part.N, g.Conv, func(g Conv, _ *Scratch, lo, hi int) {
			for i := lo; i < hi; i++ {
				frame(images[i*image:], x[i*in:], h, w, g.H, g.W, g.C, g.C, g.Top, g.Left)
			}
		})
		part.H, part.W, part.Top, part.Left = h, w, 0, 0
		some := weightGrad{part, images, g.dy[y0:y1], g.dw, g.accumulate || x0 > 0}
		sharePatches(s, ProductCost(rows, g.F, part.N*g.OH*g.OW), rows, g.F, some, weightGrad.withZeros)
	})
}

// WeightGradRows computes rows lo to hi of what [Convs.WeightGrad] does, on the calling thread. It treats dw as a
// matrix [KH*KW*C/Groups, F], and leaves its other rows alone.
func (g Convs) WeightGradRows(s *Scratch, x, dy, dw []float32, lo, hi int, accumulate bool) {
	g.Conv = g.checked("Convs.WeightGradRows", len(x)/g.N, len(dw), len(dy)/g.N)
	if len(dw[lo*g.F:hi*g.F:len(dw)]) > 0 {
		weightGrad{g, x, dy, dw, accumulate}.withZeros(s, patch{lo, hi, 0, g.F})
	}
}

// weightGrad has the arguments of [Convs.WeightGrad]. Its methods compute a patch of dw, as a matrix with a column for each filter.
type weightGrad struct {
	Convs
	x, dy, dw  []float32
	accumulate bool
}

func (g weightGrad) withoutZeros(s *Scratch, at patch) {
	if b, _ := g.bordered(); !b.weightGrad(s, g.x, g.dy, g.dw, at, g.AtOnce()) {
		g.withZeros(s, at)
	}
}

func (g weightGrad) withZeros(s *Scratch, at patch) {
	some := g.AtOnce()
	g.each(some, func(part Convs, x0, x1, y0, y1 int) {
		x, dy, more := g.x[x0:x1], g.dy[y0:y1], g.accumulate || x0 > 0
		if some == 1 {
			part.weightGrad(s, x, dy, g.dw, at, more)
			return
		}
		p := part.windows(s, x)
		s.eachPart(p, at.i0, at.i1, func(a matrix, first, steps int) {
			s.gemm(steps, at.j1-at.j0, p.count(), matrix{a.x, 1, a.rs}, matrix{dy[at.j0:], g.F, 1}, g.dw[first*g.F+at.j0:], g.F, more, epilogue{})
		})
	})
}

// InputGrad is [Conv.InputGrad] for N samples.
func (g Convs) InputGrad(s *Scratch, dy, flipped, dx []float32) {
	g.Conv = g.checked("Convs.InputGrad", len(dx)/g.N, len(flipped), len(dy)/g.N)
	some := g.Together()
	g.each(some, func(part Convs, x0, x1, y0, y1 int) {
		dy, dx := dy[y0:y1], dx[x0:x1]
		if b, ok := part.bordered(); ok && b.backward().forward(s, dy, flipped, dx) {
			return
		}
		if part.N == 1 {
			part.Conv.InputGrad(s, dy, flipped, dx)
		} else {
			part.inputGrad(s, dy, flipped, dx)
		}
	})
}

// inputGrad computes the gradient of samples that fit together.
func (g Convs) inputGrad(s *Scratch, dy, flipped, dx []float32) {
	m := g.margins()
	image := m.h * m.w * g.F
	from := grow(&s.image, g.N*image)
	for i := range g.N {
		frame(from[i*image:][:image], dy[i*g.OH*g.OW*g.F:], m.h, m.w, g.OH, g.OW, g.F, g.F, m.top, m.left)
	}
	g.phases(m, from, dx, func(p plane) {
		size := p.kh * p.kw * g.F * g.C
		g.phase(s, p, image, flipped[:size], dx)
		flipped = flipped[size:]
	})
}

// phase computes a plane for every sample, given that of the first and the stride between their dy. Pixels that are not adjacent
// in dx are first computed in a contiguous buffer.
func (g Convs) phase(s *Scratch, p plane, image int, flipped, dx []float32) {
	n := p.rows * p.pixels
	if n == 0 {
		return
	}
	y, apart := dx, g.SH*g.SW > 1
	if apart {
		y = grow(&s.phase, g.N*n*g.C)
	}
	if p.from == nil {
		clear(y)
	} else {
		all := windows{from: p.from, image: image, row: p.row, pixel: p.pixel, runs: runs{p.kh, p.kw * p.c, p.down}, images: g.N, rows: p.rows, pixels: p.pixels}
		s.convolveAll(all, matrix{flipped, g.C, 1}, y, epilogue{})
	}
	for i := 0; apart && i < g.N; i++ {
		at := p
		at.to = p.to[i*g.H*g.W*g.C:]
		at.each(func(j int, to []float32) { copy(to, y[(i*n+j)*g.C:]) })
	}
}

// windows are those of the pixels of several images: strides count elements.
type windows struct {
	from  []float32
	image int // from one image to the next
	row   int // and from window to window, in a column
	pixel int // and in a row
	runs  runs

	images, rows, pixels int
}

func (p *windows) count() int { return p.images * p.rows * p.pixels }

// windows returns those of all samples of x, which get their border of zeros.
func (g Convs) windows(s *Scratch, x []float32) windows {
	p := windows{images: g.N, rows: g.OH, pixels: g.OW, pixel: g.SW * g.C}
	h, w, framed := g.framed()
	p.from, p.image = x, g.H*g.W*g.C
	if framed {
		p.image = h * w * g.C
		p.from = grow(&s.image, g.N*p.image)
		for i := range g.N {
			frame(p.from[i*p.image:][:p.image], x[i*g.H*g.W*g.C:], h, w, g.H, g.W, g.C, g.C, g.Top, g.Left)
		}
	}
	p.row = g.SH * w * g.C
	p.runs = runs{g.KH, g.KW * g.C, g.DH * w * g.C}
	return p
}

// eachPart calls do for successive parts of steps lo to hi of the windows. A part is a matrix with one row per pixel, whose
// columns start at step at.
func (s *Scratch) eachPart(p windows, lo, hi int, do func(a matrix, at, steps int)) {
	r := p.runs
	if r.n == 1 && p.rows == 1 && p.image == p.pixels*p.pixel {
		do(matrix{p.from[lo:], p.pixel, 1}, lo, hi-lo) // windows of single pixels are a matrix already
		return
	}
	some, part := runsOf(r.n, r.steps, maxPartSteps)
	for q := 0; q < r.n; q += some {
		for i := 0; i < r.steps; i += part {
			runs, steps, at := min(some, r.n-q), min(part, r.steps-i), q*r.steps+i
			if first, end := max(at, lo), min(at+runs*steps, hi); first < end {
				a := s.part(p, q, i, runs, steps)
				do(matrix{a.x[first-at:], a.rs, 1}, first, end-first)
			}
		}
	}
}

// maxPartSteps keeps the rows of parts closer than rowsApart, so that products read them in place.
const maxPartSteps = rowsApart - 16

// part copies steps i to i+steps of runs q to q+some of all windows.
func (s *Scratch) part(p windows, q, i, some, steps int) matrix {
	stride := (some*steps+15)&^15 | 16 // an odd number of cache lines
	to := grow(&s.parts, p.count()*stride)
	for n := range p.count() {
		x := p.from[n/(p.rows*p.pixels)*p.image+n/p.pixels%p.rows*p.row+n%p.pixels*p.pixel:]
		for j := range some {
			copy(to[n*stride+j*steps:][:steps], x[(q+j)*p.runs.next+i:])
		}
	}
	return matrix{to, stride, 1}
}

// convolveAll computes the convolution with w [steps, cols] of all windows: c [pixels, cols].
func (s *Scratch) convolveAll(p windows, w matrix, c []float32, end epilogue) {
	steps := p.runs.n * p.runs.steps
	s.eachPart(p, 0, steps, func(a matrix, at, some int) {
		var last epilogue
		if at+some == steps {
			last = end
		}
		s.gemm(p.count(), w.rs, some, a, matrix{w.from(at, 0), w.rs, 1}, c, w.rs, at > 0, last)
	})
}
