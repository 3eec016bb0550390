package onnx

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/nn"
)

// windowSpec describes a sliding window over the spatial axes: two for images, one for sequences.
type windowSpec struct {
	size, strides []int
	dilation      []int // 0 means 1
	padding       string
}

func window1D(size, strides, dilation int, padding string) windowSpec {
	return windowSpec{[]int{size}, []int{strides}, []int{dilation}, padding}
}

func window2D(size, strides, dilation nn.Pair, padding string) windowSpec {
	return windowSpec{size[:], strides[:], dilation[:], padding}
}

// rate returns the dilation rate along an axis.
func (f *windowSpec) rate(axis int) int { return max(f.dilation[axis], 1) }

// samePadding returns Keras's "same" padding for an axis of a length and a window of an extent.
func samePadding(length, extent, stride int) (before, after int) {
	out := (length + stride - 1) / stride
	total := max(0, (out-1)*stride+extent-length)
	return total / 2, total - total/2
}

// attributes returns the ONNX attributes of the window for samples of a shape.
func (f *windowSpec) attributes(shape []int) []*attribute {
	before, after, rates := make([]int, len(f.size)), make([]int, len(f.size)), make([]int, len(f.size))
	for i, size := range f.size {
		rates[i] = f.rate(i)
		if f.padding == "same" {
			before[i], after[i] = samePadding(shape[i], (size-1)*rates[i]+1, f.strides[i])
		}
	}
	attributes := []*attribute{integers("kernel_shape", f.size...), integers("strides", f.strides...), integers("pads", append(before, after...)...)}
	if slices.Max(rates) > 1 {
		attributes = append(attributes, integers("dilations", rates...))
	}
	return attributes
}

func (e *exporter) convolution(f windowSpec, groups int, activation string, at site) *value {
	kernel, _ := e.tensor(at, "kernel")
	attributes := f.attributes(at.in[0].shape)
	if groups > 1 {
		attributes = append(attributes, integer("group", groups))
	}
	x := e.node("Conv", present(e.asFirst(at.in[0]), e.filters(kernel), e.constantOf(at, "bias")), attributes...)
	return e.activate(&value{shape: at.output, first: x}, activation)
}

func (e *exporter) depthwiseConv2D(l *nn.DepthwiseConv2D, at site) *value {
	f := window2D(l.KernelSize, l.Strides, l.DilationRate, l.Padding)
	x := e.depthwise(f, at, "kernel", e.constantOf(at, "bias"))
	return e.activate(&value{shape: at.output, first: x}, l.Activation)
}

func (e *exporter) separable(f windowSpec, activation string, at site) *value {
	x := e.depthwise(f, at, "depthwise_kernel", "")
	kernel, _ := e.tensor(at, "pointwise_kernel")
	x = e.node("Conv", present(x, e.filters(kernel), e.constantOf(at, "bias")))
	return e.activate(&value{shape: at.output, first: x}, activation)
}

// depthwise appends a convolution with one group per channel. Its kernel is [height, width, channels, multiplier].
func (e *exporter) depthwise(f windowSpec, at site, what, bias string) string {
	kernel, _ := e.tensor(at, what)
	last := len(kernel.Shape) - 1
	channels := kernel.Shape[last-1]
	kernel.Shape = append(slices.Clone(kernel.Shape[:last-1]), 1, channels*kernel.Shape[last])
	attributes := append(f.attributes(at.in[0].shape), integer("group", channels))
	return e.node("Conv", present(e.asFirst(at.in[0]), e.filters(kernel), bias), attributes...)
}

// conv2DTranspose converts a layer whose kernel is [height, width, filters, channels]; ONNX expects [channels, filters, height,
// width].
func (e *exporter) conv2DTranspose(l *nn.Conv2DTranspose, at site) *value {
	in, pads, more := at.in[0], make([]int, 4), make([]int, 2)
	f := window2D(l.KernelSize, l.Strides, l.DilationRate, l.Padding)
	for i := range 2 {
		all := (in.shape[i]-1)*l.Strides[i] + (l.KernelSize[i]-1)*f.rate(i) + 1
		cut := max(0, all-at.output[i])
		pads[i], pads[2+i], more[i] = cut/2, cut-cut/2, max(0, at.output[i]-all)
	}
	kernel, _ := e.tensor(at, "kernel")
	x := e.node("ConvTranspose", present(e.asFirst(in), e.filters(kernel), e.constantOf(at, "bias")),
		integers("kernel_shape", l.KernelSize[:]...), integers("strides", l.Strides[:]...), integers("dilations", f.rate(0), f.rate(1)),
		integers("pads", pads...), integers("output_padding", more...))
	return e.activate(&value{shape: at.output, first: x}, l.Activation)
}

// filters adds a kernel [height, width, channels, filters] in ONNX's layout, [filters, channels, height, width], and returns its
// name. 1D kernels have one axis less.
func (e *exporter) filters(k checkpoint.Tensor) string {
	axes := len(k.Shape) - 2
	window, c, f := k.Shape[:axes], k.Shape[axes], k.Shape[axes+1]
	return e.floats(k.Name, append([]int{f, c}, window...), ndarray.Permute(k.Data, []int{volume(window), c, f}, 2, 1, 0))
}

func poolWindow1D(p nn.Pooling1D) windowSpec {
	return window1D(p.PoolSize, cmp.Or(p.Strides, p.PoolSize), 1, p.Padding)
}

func poolWindow2D(p nn.Pooling) windowSpec {
	return window2D(p.PoolSize, cmp.Or(p.Strides, p.PoolSize), nn.Pair{1, 1}, p.Padding)
}

// pooling appends a pooling operator. Padding is excluded from averages, which is the default of AveragePool.
func (e *exporter) pooling(op string, f windowSpec, at site) *value {
	return &value{shape: at.output, first: e.node(op, []string{e.asFirst(at.in[0])}, f.attributes(at.in[0].shape)...)}
}

// globalPooling appends a global pooling operator.
func (e *exporter) globalPooling(op string, at site) *value {
	return &value{shape: at.output, last: e.node("Flatten", []string{e.on(op, e.asFirst(at.in[0]))}, integer("axis", 1))}
}

// maskedAverage is the mean over the steps that are not padding.
func (e *exporter) maskedAverage(at site) *value {
	in := at.in[0]
	if in.mask == nil {
		return e.globalPooling("GlobalAveragePool", at)
	}
	steps := e.where(e.asLast(in), e.on("Unsqueeze", in.mask.steps, e.ints(2)))
	sum := e.node("ReduceSum", []string{steps, e.ints(1)}, integer("keepdims", 0))
	return &value{shape: at.output, last: e.on("Div", sum, e.cast(e.on("Max", in.mask.lengths, e.ints(1)), floatType))}
}
