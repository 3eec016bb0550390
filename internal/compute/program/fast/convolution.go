package fast

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// A layer is a convolution whose operands have the order of axes that plain.Layer describes. other is w in the forward
// pass, and y for the gradient of the filters.
type layer struct {
	plain.Layer
	x, other view
}

// convolution returns a convolution of float32, if it has the form of a layer.
func (g *graph) convolution(op *program.Op, x, w view) (_ view, ok bool) {
	if slices.ContainsFunc(op.Window, func(win program.Window) bool { return win.InputDilation > 1 }) {
		return g.dilatedConvolution(op, x, w)
	}
	l, ok := layerOf(op, x, w)
	if !ok {
		return view{}, false
	}
	if form, ok := l.Winograd(); ok {
		return l.resultOf(op, g.winograd(l, form)), true
	}
	return g.directConvolution(op, l)
}

func layerOf(op *program.Op, x, w view) (_ layer, ok bool) {
	l, ok := plain.LayerOf(op, x.shape(), w.shape())
	if !ok {
		return layer{}, false
	}
	return layer{l, x.transposed(l.Input[:l.Rank]), w.transposed(l.Kernel[:l.Rank])}, true
}

// resultOf returns the result of the operation, given y or the gradient of w.
func (l *layer) resultOf(op *program.Op, v view) view {
	order := l.Output[:l.Rank]
	// This only adds or drops axes, or splits dense ones.
	reshaped, _ := v.Reshaped(strided.Pick(op.Results[0].Dims, order))
	return v.with(reshaped.Broadcast(op.Results[0].Dims, order))
}

// axes returns the three spatial axes.
func (l *layer) axes() [3]plain.Axis {
	p := &l.Plane
	return [3]plain.Axis{
		l.Depth,
		{In: p.H, Taps: p.KH, Out: p.OH, Stride: p.SH, Dilation: p.DH, Low: p.Top},
		{In: p.W, Taps: p.KW, Out: p.OW, Stride: p.SW, Dilation: p.DW, Low: p.Left},
	}
}

// spanOf returns the distance from the first position that an axis reads to the end of the last one.
func spanOf(a plain.Axis) int { return (a.Out-1)*a.Stride + (a.Taps-1)*a.Dilation + 1 }

func (l *layer) isDepthwise() bool { return l.Plane.Groups > 1 && l.Plane.Groups == l.Plane.C }

func (l *layer) isFlat() bool { return l.Depth.Taps == 1 && l.Depth.Out == 1 && l.Depth.In == 1 }

// filterRows returns the number of terms of an output that one plane of x contributes.
func (l *layer) filterRows() int { return l.Plane.KH * l.Plane.KW * l.Plane.C / l.Plane.Groups }

func (g *graph) directConvolution(op *program.Op, l layer) (_ view, ok bool) {
	axes, p := l.axes(), &l.Plane
	spans := []int{l.Samples, spanOf(axes[0]), spanOf(axes[1]), spanOf(axes[2]), p.C}
	if !isModest(spans, l.x.Len(), l.other.Len(), op.Results[0].Len()) {
		return view{}, false
	}
	l.x = g.reshape(l.x, l.Samples, l.Depth.In, p.H, p.W, p.C)
	isPointwise := p.Groups == 1 && l.Depth.Taps*p.KH*p.KW == 1
	g.padAxes(&l, isPointwise || l.isDepthwise())
	switch {
	case isPointwise:
		return l.resultOf(op, g.pointwise(l)), true
	case l.isDepthwise() && !l.isFlat(), kernel.ProductCost(p.OW, p.F, l.filterRows()) > maxItemCost:
		return view{}, false
	}
	return l.resultOf(op, g.planes(l)), true
}

// padAxes makes the padding a part of x along the axes where the kernels cannot add it themselves, or along all.
func (g *graph) padAxes(l *layer, all bool) {
	padding, p := make([]program.Padding, 5), &l.Plane
	sizes, lows := [3]*int{&l.Depth.In, &p.H, &p.W}, [3]*int{&l.Depth.Low, &p.Top, &p.Left}
	for i, a := range l.axes() {
		isBorder := 0 <= a.Low && a.Low <= (a.Taps-1)*a.Dilation && (a.Out-1)*a.Stride-a.Low < a.In
		if all || i == 0 || !isBorder {
			padding[1+i] = program.Padding{Low: a.Low, High: spanOf(a) - a.Low - a.In}
			*sizes[i], *lows[i] = spanOf(a), 0
		}
	}
	l.x = g.pad(l.x, g.full(nil, 0), padding)
}

// pointwise returns a layer with a single tap as a product of matrices.
func (g *graph) pointwise(l layer) view {
	x := l.x
	for i, a := range l.axes() {
		x.layout = x.Sliced(1+i, 0, a.Out, a.Stride)
	}
	pixels := x.Len() / l.Plane.C
	x = g.reshape(x, pixels, l.Plane.C)
	axes, rows := &program.DotAxes{LeftSum: []int{1}, RightSum: []int{0}}, l.Plane.C
	if l.IsFilterGrad {
		axes.LeftSum, rows = []int{0}, pixels
	}
	return g.dense(g.dot(x, g.reshape(l.other, rows, l.Plane.F), axes, nil))
}

// maxPhases is the greatest product of the input dilations that dilatedConvolution accepts.
const maxPhases = 64

// A phase is the part of a convolution with a dilated input whose outputs all meet elements of the input with the same
// taps. It is a convolution without such a dilation.
type phase struct {
	window []program.Window
	taps   layout // in the kernel
	place  layout // in the result
}

// dilatedConvolution returns a transposed convolution, or the input gradient of a strided one, phase by phase.
func (g *graph) dilatedConvolution(op *program.Op, x, w view) (_ view, ok bool) {
	all := strided.RowMajor(op.Results[0].Dims...)
	phases, most := []phase{{op.Window, w.layout, all}}, 1
	for i, win := range op.Window {
		if most *= win.InputDilation; most > maxPhases {
			return view{}, false
		}
		var split []phase
		for _, p := range phases {
			split = p.split(split, i, op.Convolution.Kernel[2+i], op.Convolution.Output[2+i])
		}
		phases = split
	}
	var pieces []piece
	covered := 0
	for _, p := range phases {
		part := *op
		part.Window, part.Results = p.window, []program.Shape{program.Float32.Of(p.place.Dims...)}
		l, ok := layerOf(&part, x, w.with(p.taps))
		if !ok {
			return view{}, false
		}
		result, ok := g.directConvolution(&part, l)
		if !ok {
			return view{}, false
		}
		pieces, covered = append(pieces, piece{result, p.place}), covered+result.Len()
	}
	if covered < all.Len() {
		pieces = slices.Insert(pieces, 0, piece{g.full(all.Dims, 0), all})
	}
	return g.assemble(op.Results[0], pieces), true
}

// split appends the phases of p along one spatial axis. Outputs that meet only holes are in none of them.
func (p phase) split(phases []phase, i, kernelAxis, outputAxis int) []phase {
	win, outputs := p.window[i], p.place.Dims[outputAxis]
	holes := win.InputDilation
	outputStep, tapStep := holes/gcd(holes, win.Stride), holes/gcd(holes, win.Dilation)
	for output := range min(outputStep, outputs) {
		for tap := range min(tapStep, win.Size) {
			position := output*win.Stride + tap*win.Dilation - win.Low
			if position%holes != 0 {
				continue
			}
			taps, window := ceilDiv(win.Size-tap, tapStep), slices.Clone(p.window)
			window[i] = program.Window{
				Size: taps, Low: -position / holes, InputDilation: 1,
				Stride: outputStep * win.Stride / holes, Dilation: tapStep * win.Dilation / holes,
			}
			place := p.place.Sliced(outputAxis, output, ceilDiv(outputs-output, outputStep), outputStep)
			phases = append(phases, phase{window, p.taps.Sliced(kernelAxis, tap, taps, tapStep), place})
		}
	}
	return phases
}
