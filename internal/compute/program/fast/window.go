package fast

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// maxTaps is the size of the largest window that becomes element-wise operations for each of its taps.
const maxTaps = 32

// isModest reports whether a temporary array of the given dimensions is not much larger than the arrays that an
// operation has anyway. Only absurd padding makes it so.
func isModest(dims []int, others ...int) bool {
	limit := 1 << 12
	for _, n := range others {
		limit += 8 * n
	}
	return hasAtMost(dims, limit)
}

// hasAtMost reports whether the product of positive dimensions is within a limit, even if it would overflow.
func hasAtMost(dims []int, limit int) bool {
	for _, dim := range dims {
		limit /= dim
	}
	return limit > 0
}

// identities has the combiners for which the windows of float32 have a fast way.
var identities = map[program.Code]float64{program.Add: 0, program.Maximum: math.Inf(-1), program.Minimum: math.Inf(1)}

// reduceWindow combines the taps of windows in a loop. They are strided views of the input, which is padded with the
// identity.
func (g *graph) reduceWindow(op *program.Op, x view) (_ view, ok bool) {
	identity, ok := identities[op.Combiner]
	dims, window := op.Results[0].Dims, slices.Clone(op.Window)
	if !ok || x.of.typ != program.Float32 {
		return view{}, false
	}
	x = g.withoutPadding(x, window, float32(identity))
	padding, spans, sizes := make([]program.Padding, len(dims)), make([]int, len(dims)), make([]int, len(dims))
	for axis := range window {
		win := &window[axis]
		if win.Size > 1 && win.Size == win.InputDilation && win.Dilation == 1 {
			if !isModest([]int{x.Len(), win.Size}, product(dims)) {
				return view{}, false
			}
			// Each window has one element, as in the gradient of an average pooling.
			x = g.repeatEach(x, axis, win.Size)
			win.Low, win.Size, win.InputDilation = win.Low-win.Size+1, 1, 1
		}
		sizes[axis], spans[axis] = win.Size, (dims[axis]-1)*win.Stride+(win.Size-1)*win.Dilation+1
		high := spans[axis] - win.Low - (x.Dims[axis]-1)*win.InputDilation - 1
		padding[axis] = program.Padding{Low: win.Low, High: high, Interior: win.InputDilation - 1}
	}
	if !isModest(spans, x.Len(), product(dims)) || !hasAtMost(slices.Concat(dims, sizes), min(1<<40, math.MaxInt)) {
		return view{}, false
	}
	padded := g.pad(x, g.full(nil, float32(identity)), padding)
	if product(sizes) > maxTaps {
		return g.foldWindows(op.Combiner, padded, window, dims)
	}
	result := g.combineWithIdentity(op.Combiner, tapOf(padded, window, dims, 0))
	for tap := 1; tap < product(sizes); tap++ {
		result = g.elementwise(op.Combiner, program.Float32, result, tapOf(padded, window, dims, tap))
	}
	return result, true
}

// padOperands are the operands and the attribute of a Pad.
type padOperands struct {
	x, fill view
	padding []program.Padding
}

// withoutPadding returns the array that a Pad with the identity has made into x, and moves the padding into the
// windows. If x is no such result, it returns x.
func (g *graph) withoutPadding(x view, window []program.Window, identity float32) view {
	p, ok := g.pads[string(appendViews(nil, []view{x}))]
	if !ok {
		return x
	}
	if fill, isConstant := p.fill.float32(); !isConstant || fill != identity {
		return x
	}
	isDilated := func(win program.Window) bool { return win.InputDilation > 1 }
	crops := func(p program.Padding) bool { return p.Low < 0 || p.High < 0 }
	if slices.ContainsFunc(window, isDilated) || slices.ContainsFunc(p.padding, crops) {
		return x
	}
	for axis, padding := range p.padding {
		window[axis].Low += padding.Low
		window[axis].InputDilation = padding.Interior + 1
	}
	return p.x
}

// repeatEach returns x with each element repeated n times along an axis.
func (g *graph) repeatEach(x view, axis, n int) view {
	dims := slices.Insert(slices.Clone(x.Dims), axis+1, n)
	repeated := x.with(x.Broadcast(dims, program.OtherAxes(len(dims), []int{axis + 1})))
	return g.reshape(repeated, slices.Concat(dims[:axis], []int{dims[axis] * n}, dims[axis+2:])...)
}

// foldWindows reduces large windows of a padded array, through a view that has further axes for the taps.
func (g *graph) foldWindows(combiner program.Code, padded view, window []program.Window, dims []int) (_ view, ok bool) {
	all, rank, inner := tapOf(padded, window, dims, 0), len(dims), 0
	var taps []int
	for axis, win := range window {
		if win.Size > 1 {
			taps, inner = append(taps, len(all.Dims)), axis+1
			all.Dims = append(slices.Clip(all.Dims), win.Size)
			all.Strides = append(slices.Clip(all.Strides), padded.Strides[axis]*win.Dilation)
		}
	}
	if combiner != program.Add {
		return g.reduce(combiner, all, taps), true
	}
	// The sum of a window is one chain, so the lanes of a register must belong to different windows.
	if product(dims[inner:]) == 1 {
		inner = 0
	}
	terms, kept := product(strided.Pick(all.Dims, taps)), firstAxes(rank)
	f := &fold{terms: terms, block: terms, width: product(dims[inner:])}
	if f.isOfRows() {
		return view{}, false
	}
	return g.foldAll(f, all.transposed(slices.Concat(kept[:inner], taps, kept[inner:]))).as(dims...), true
}

// tapOf returns the elements of a padded array that lie under one tap of each window. Taps count in row-major order.
func tapOf(padded view, window []program.Window, dims []int, tap int) view {
	for axis, win := range slices.Backward(window) {
		padded.layout = padded.Sliced(axis, tap%win.Size*win.Dilation, dims[axis], win.Stride)
		tap /= win.Size
	}
	return padded
}
