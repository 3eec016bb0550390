package fast

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// planes computes a layer by direct convolutions of its planes. With several taps along the depth, the chains of one
// tap continue those of the tap before it. The depth has no padding.
//
// A call of a kernel computes a strip: some small planes of y, or a band of the rows of a large one.
type planes struct {
	conv     kernel.Conv
	depth    plain.Axis
	x, other view // contiguous
	result   *tensor

	count     int // of the planes of y
	together  int // planes in a strip
	bands     int // strips in a plane
	depthwise bool
}

// A strip is the convolution of one call, and where its parts of x, under the first tap, and of y are.
type strip struct {
	kernel.Convs
	x0, x1, y0, y1 int
}

// planes returns y, or the gradient of w.
func (g *graph) planes(l layer) view {
	const bandCost = 1 << 25
	c := l.Plane
	p := planes{conv: c, depth: l.Depth, x: g.dense(l.x), other: g.dense(l.other), depthwise: l.isDepthwise()}
	p.count, p.together = l.Samples*l.Depth.Out, 1
	p.bands = int(min(max(p.planeCost()/bandCost, 1), kernel.Cost(c.OH)))
	// Each strip reads all weights, so planes with few pixels share one, unless a run could then not stop in time.
	together := kernel.Convs{Conv: c, N: p.count}.AtOnce()
	if l.isFlat() && !p.depthwise && c.Together() > 1 && p.planeCost()*kernel.Cost(together) <= maxItemCost {
		p.together, p.bands = together, 1
	}
	padded := (c.H + 2*(c.KH-1)*c.DH) * (c.W + 2*(c.KW-1)*c.DW)
	g.needRoom(convBuffers, 4*(p.together*(2*padded*(c.C+32)+2*c.OH*c.OW*c.F)+c.KH*c.KW*c.F))
	if l.IsFilterGrad {
		p.result = g.newTensor(program.Float32, l.Depth.Taps*l.filterRows()*c.F)
		g.addTask(&filterGradient{p, l.filterRows()}, p.result, p.x, p.other)
	} else {
		p.result = g.newTensor(program.Float32, p.count*c.OH*c.OW*c.F)
		g.addTask(&forward{p}, p.result, p.x, p.other)
	}
	return p.result.as(p.result.len)
}

// planeCost returns the cost of one plane of x for one of y.
func (p *planes) planeCost() kernel.Cost {
	c := &p.conv
	return kernel.ProductCost(c.OH*c.OW, c.F, max(c.KH*c.KW*c.C/c.Groups, 16))
}

// eachStrip calls do for the strips that cover items lo to hi, until the run is stopped. Item i is band i%bands of
// plane i/bands.
func (p *planes) eachStrip(w *Workspace, lo, hi int, do func(part strip)) {
	for ; lo < hi && !w.stopped(); lo += p.together {
		do(p.strip(lo/p.bands, min(p.together, hi-lo), lo%p.bands))
	}
}

// strip returns a band of n planes. Several planes have only one band.
func (p *planes) strip(first, n, band int) strip {
	c := &p.conv
	top, bottom := band*c.OH/p.bands, (band+1)*c.OH/p.bands
	part, x0, x1 := c.Rows(top, bottom)
	in, row := c.H*c.W*c.C, c.OW*c.F
	x := (first/p.depth.Out*p.depth.In + first%p.depth.Out*p.depth.Stride) * in
	y := first * c.OH * row
	return strip{kernel.Convs{Conv: part, N: n}, x + x0, x + (n-1)*in + x1, y + top*row, y + ((n-1)*c.OH+bottom)*row}
}

// under returns the part of x that a strip reads with a tap along the depth.
func (p *planes) under(x []float32, s *strip, tap int) []float32 {
	return x[tap*p.depth.Dilation*p.conv.H*p.conv.W*p.conv.C:][s.x0:s.x1]
}

// asDepthwise returns a convolution without padding whose groups have one channel each.
func asDepthwise(c *kernel.Conv) kernel.Depthwise {
	return kernel.Depthwise{
		H: c.H, W: c.W, C: c.C, KH: c.KH, KW: c.KW, M: c.F / c.C,
		SH: c.SH, SW: c.SW, DH: c.DH, DW: c.DW, OH: c.OH, OW: c.OW,
	}
}

// forward computes y. Its items are the bands of all planes.
type forward struct{ planes }

func (f *forward) run(w *Workspace) error {
	cost := f.planeCost() / kernel.Cost(f.bands) * kernel.Cost(f.depth.Taps)
	if f.together > 1 {
		w.shareCoarsely(f, f.count, cost)
	} else {
		w.share(f, f.count*f.bands, cost)
	}
	return nil
}

func (f *forward) compute(w *Workspace, s *kernel.Scratch, lo, hi int) {
	x, filters := w.contiguous(&f.x), w.contiguous(&f.other)
	size := len(filters) / f.depth.Taps
	f.eachStrip(w, lo, hi, func(part strip) {
		y := w.floats(f.result)[part.y0:part.y1]
		if f.depthwise {
			asDepthwise(&part.Conv).Forward(s, f.under(x, &part, 0), filters, nil, false, y)
			return
		}
		part.Forward(s, f.under(x, &part, 0), filters[:size], nil, false, y)
		for tap := 1; tap < f.depth.Taps && !w.stopped(); tap++ {
			part.ForwardAdd(s, f.under(x, &part, tap), filters[tap*size:][:size], y)
		}
	})
}

// filterGradient computes the gradient of w. Its chains run over all strips, so its items are groups of the rows of w,
// which has a column for each filter.
type filterGradient struct {
	planes
	rows int // of one tap along the depth
}

// filterRowsPerItem is the least height of a tile that keeps the multipliers busy.
const filterRowsPerItem = 4

func (f *filterGradient) run(w *Workspace) error {
	if f.depthwise { // the kernel splits the channels
		w.shareKernels(f, 1)
		return nil
	}
	items := ceilDiv(f.depth.Taps*f.rows, filterRowsPerItem)
	w.shareCoarsely(f, items, kernel.ProductCost(filterRowsPerItem, f.other.Len(), 1))
	return nil
}

func (f *filterGradient) compute(w *Workspace, s *kernel.Scratch, lo, hi int) {
	x, y, size := w.contiguous(&f.x), w.contiguous(&f.other), f.rows*f.conv.F
	lo, hi = lo*filterRowsPerItem, min(hi*filterRowsPerItem, f.depth.Taps*f.rows)
	accumulate := false
	f.eachStrip(w, 0, f.count*f.bands, func(part strip) {
		for tap := lo / f.rows; tap*f.rows < hi && !w.stopped(); tap++ {
			x, y, filters := f.under(x, &part, tap), y[part.y0:part.y1], w.floats(f.result)[tap*size:][:size]
			if f.depthwise {
				asDepthwise(&part.Conv).WeightGrad(s, x, y, filters, accumulate)
			} else {
				part.WeightGradRows(s, x, y, filters, max(lo-tap*f.rows, 0), min(hi-tap*f.rows, f.rows), accumulate)
			}
		}
		accumulate = true
	})
}
