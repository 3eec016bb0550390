package fast

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// A testLayer is a convolution with channels last. Its window is the same along all spatial axes.
type testLayer struct {
	x                      []int // samples, spatial axes, channels
	filters, groups        int
	size, stride, dilation int
	low, high              int
}

func (l testLayer) windows(change func(axis int, w *program.Window)) []program.Window {
	windows := make([]program.Window, len(l.x)-2)
	for i := range windows {
		windows[i] = program.Window{
			Size: l.size, Stride: l.stride, Dilation: l.dilation, Low: l.low, High: l.high, InputDilation: 1,
		}
		change(1+i, &windows[i])
	}
	return windows
}

// passes adds the layer and its two gradients, in the forms that the frameworks give them.
func (l testLayer) passes(b *program.Builder, typ program.Type) []program.Value {
	last, span := len(l.x)-1, (l.size-1)*l.dilation+1
	channels, taps := l.x[last], slices.Repeat([]int{l.size}, last-1)
	roles := func(first, second, spatial int) []int {
		return append([]int{first, second}, firstAxes(last + spatial - 1)[spatial:]...)
	}
	image, filter := roles(0, last, 1), roles(last, last-1, 0)
	convolve := func(x, w program.Value, window []program.Window, axes program.ConvAxes) program.Value {
		return b.Op(program.Op{Code: program.Convolution, Args: list(x, w), Window: window, Convolution: &axes})
	}
	input := func(dims ...int) program.Value { return b.Convert(floats(b, dims...), typ) }

	x, w := input(l.x...), input(append(taps, channels/l.groups, l.filters)...)
	axes := program.ConvAxes{Input: image, Kernel: filter, Output: image, FeatureGroups: l.groups, BatchGroups: 1}
	y := convolve(x, w, l.windows(func(int, *program.Window) {}), axes)
	dims := b.Shape(y).Dims
	dy := input(dims...)

	flipped := input(append(taps, channels, l.filters/l.groups)...)
	flipped = b.Op(program.Op{Code: program.Reverse, Args: list(flipped), Axes: firstAxes(last - 1)})
	axes.Kernel = roles(last-1, last, 0)
	dx := convolve(dy, flipped, l.windows(func(axis int, w *program.Window) {
		w.Stride, w.InputDilation = 1, l.stride
		w.Low, w.High = span-1-l.low, l.x[axis]+l.low-(dims[axis]-1)*l.stride-1
	}), axes)

	axes = program.ConvAxes{Input: roles(last, 0, 1), Kernel: roles(last, 0, 1), Output: roles(last-1, last, 0)}
	axes.FeatureGroups, axes.BatchGroups = 1, l.groups
	dw := convolve(x, dy, l.windows(func(axis int, w *program.Window) {
		w.Size, w.Stride, w.Dilation = dims[axis], l.dilation, l.stride
		w.High = (dims[axis]-1)*l.stride + span - l.low - l.x[axis]
	}), axes)
	return list(y, dx, dw)
}

func (l testLayer) function(t *testing.T, typ program.Type) *program.Function {
	return build(t, func(b *program.Builder) []program.Value { return l.passes(b, typ) })
}

var directLayers = map[string]testLayer{
	"1D":                 {[]int{3, 41, 5}, 7, 1, 5, 1, 1, 2, 2},
	"1D, strided":        {[]int{2, 50, 4}, 18, 1, 7, 3, 1, 0, 0},
	"2D":                 {[]int{2, 9, 11, 3}, 17, 1, 3, 1, 1, 1, 1},
	"2D, strided":        {[]int{2, 10, 9, 4}, 6, 1, 3, 2, 1, 0, 1},
	"2D, dilated":        {[]int{2, 12, 9, 4}, 6, 1, 3, 2, 2, 2, 2},
	"2D, cropped":        {[]int{2, 12, 9, 4}, 6, 1, 2, 1, 1, -2, 3},
	"patches":            {[]int{2, 8, 12, 3}, 20, 1, 4, 4, 1, 0, 0},
	"pointwise":          {[]int{2, 7, 7, 9}, 20, 1, 1, 2, 1, 0, 0},
	"groups":             {[]int{2, 7, 8, 6}, 9, 3, 3, 1, 1, 1, 1},
	"depthwise":          {[]int{2, 7, 8, 19}, 19, 19, 3, 2, 1, 1, 1},
	"depthwise, doubled": {[]int{2, 7, 8, 5}, 10, 5, 3, 1, 1, 1, 1},
	"small images":       {[]int{3, 3, 3, 96}, 80, 1, 3, 1, 1, 1, 1},
	"many small images":  {[]int{8, 6, 6, 88}, 88, 1, 3, 1, 1, 1, 1},
	"3D":                 {[]int{2, 5, 6, 7, 3}, 5, 1, 3, 1, 1, 1, 1},
	"3D, strided":        {[]int{2, 7, 6, 7, 2}, 5, 1, 3, 2, 1, 0, 1},
}

var winogradLayers = map[string]testLayer{
	"2D":         {[]int{2, 8, 11, 16}, 32, 1, 3, 1, 1, 1, 1},
	"3D":         {[]int{1, 4, 10, 10, 16}, 16, 1, 3, 1, 1, 0, 0},
	"3D, padded": {[]int{2, 2, 8, 8, 16}, 16, 1, 3, 1, 1, 1, 1},
}

func TestLayersAndTheirGradientsUseTheKernels(t *testing.T) {
	t.Parallel()
	for name, l := range directLayers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkFast(t, l.function(t, program.Float32))
		})
	}
}

// Package plain defines Winograd's form with the same kernels, so float64 is the independent reference.
func TestWinogradsFormIsAConvolution(t *testing.T) {
	t.Parallel()
	for name, l := range winogradLayers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := l.function(t, program.Float32)
			steps := checkFast(t, f).steps
			if len(tasksOfType[*winogradForward](steps)) != 2 || len(tasksOfType[*winogradGradient](steps)) != 1 {
				t.Fatal("not all three passes use Winograd's algorithm")
			}
			got, want := mustRunPlain(t, f), mustRunPlain(t, l.function(t, program.Float64))
			for pass := range got {
				exact := want[pass].Float64s()
				for i, x := range got[pass].Float64s() {
					if !(math.Abs(x-exact[i]) < 2e-4) {
						t.Fatalf("element %d of pass %d is %v, want %v", i, pass, x, exact[i])
					}
				}
			}
		})
	}
}

func mustRunPlain(t *testing.T, f *program.Function) []program.Tensor {
	t.Helper()
	outputs, err := plain.Run(f, noise(f), nil)
	if err != nil {
		t.Fatal(err)
	}
	return outputs
}

func TestWinogradsGradientAddsItsParts(t *testing.T) {
	t.Parallel()
	l := testLayer{[]int{7, 32, 32, 16}, 16, 1, 3, 1, 1, 1, 1}
	plan := checkFast(t, l.function(t, program.Float32))
	if parts := tasksOfType[*winogradGradient](plan.steps)[0].parts; parts != 3 {
		t.Errorf("the gradient has %d parts, want 3", parts)
	}
}

func TestSmallPlanesShareOnePassOverLargeWeights(t *testing.T) {
	t.Parallel()
	lastOfResNet := testLayer{[]int{4, 7, 7, 512}, 512, 1, 3, 1, 1, 1, 1}
	passes := tasksOfType[*forward](Compile(lastOfResNet.function(t, program.Float32), Options{}).steps)
	if len(passes) != 2 || passes[0].together != 4 || passes[1].together != 4 {
		t.Errorf("the layer and the gradient of its input are not one strip each: %+v", passes)
	}
}

// Only images that would take package plain a minute have bands, so the test sets their number.
func TestBandsOfRowsChangeNoBit(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"2D", "2D, dilated", "groups", "depthwise", "3D"} {
		f := directLayers[name].function(t, program.Float32)
		plan := Compile(f, Options{})
		for _, pass := range tasksOfType[*forward](plan.steps) {
			pass.bands = min(3, pass.conv.OH)
		}
		for _, pass := range tasksOfType[*filterGradient](plan.steps) {
			pass.bands = pass.conv.OH
		}
		if diff := differenceOfPlan(plan, f, noise(f), make(backwardTeam, 2)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// pooling returns windows of one size and stride along the spatial axes of a tensor with channels last.
func pooling(rank, size, stride, padding int) []program.Window {
	one := program.Window{Size: 1, Stride: 1, Dilation: 1, InputDilation: 1}
	win := program.Window{Size: size, Stride: stride, Low: padding, High: padding, Dilation: 1, InputDilation: 1}
	return slices.Concat([]program.Window{one}, slices.Repeat([]program.Window{win}, rank-2), []program.Window{one})
}

func reduceWindow(
	b *program.Builder, combiner program.Code, x program.Value, window []program.Window,
) program.Value {
	return b.Op(program.Op{Code: program.ReduceWindow, Args: list(x), Combiner: combiner, Window: window})
}

func TestPoolingAndItsGradientAreFast(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		dims                  []int
		size, stride, padding int
	}{
		{[]int{2, 31, 5}, 3, 3, 0},
		{[]int{3, 12, 10, 17}, 2, 2, 0},
		{[]int{2, 9, 9, 16}, 3, 2, 1},
		{[]int{2, 15, 14, 3}, 7, 7, 0},
		{[]int{2, 15, 14, 1}, 6, 2, 1},
		{[]int{2, 5, 6, 4, 3}, 2, 2, 0},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			checkFast(t, build(t, func(b *program.Builder) []program.Value {
				x, window := floats(b, c.dims...), pooling(len(c.dims), c.size, c.stride, c.padding)
				tied := b.Apply(program.Floor, b.Apply(program.Add, x, x))
				sums := reduceWindow(b, program.Add, x, window)
				gradient := program.Op{Code: program.SelectAndScatter, Args: list(tied, sums), Window: window}
				gradient.Combiner = program.Maximum
				maxima := reduceWindow(b, program.Maximum, x, window)
				minima := reduceWindow(b, program.Minimum, x, window)
				return list(sums, maxima, minima, b.Op(gradient))
			}))
		})
	}
}

func TestTheGradientOfAnAveragePoolingReadsNoPadding(t *testing.T) {
	t.Parallel()
	const size = 8
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		spread := program.Padding{Low: size - 1, High: size, Interior: size - 1}
		pad := program.Op{Code: program.Pad, Args: list(floats(b, 2, 3, 4, 5), b.Scalar(program.Float32, 0))}
		pad.Padding = []program.Padding{{}, spread, spread, {}}
		return list(reduceWindow(b, program.Add, b.Op(pad), pooling(4, size, 1, 0)))
	}))
	for _, l := range tasksOfType[*loop](plan.steps) {
		if l.len > plan.outputs[0].Len() {
			t.Errorf("a loop visits %d elements for a result of %v", l.len, plan.outputs[0])
		}
	}
}
