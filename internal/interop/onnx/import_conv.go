package onnx

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/nn"
)

// window describes the sliding window of a node. Each list has one entry per spatial axis.
type window struct {
	in                      *term // the input, including any zeros that padding does not add
	size, strides, dilation []int
	padding                 string // "valid" or "same"
	out                     []int
}

// border is the way an operator treats padding.
type border byte

const (
	zeros   border = iota // zeros, as in the corresponding layer
	nothing               // ignored, as in dlnode's pooling layers
	counted               // zeros that count, although the corresponding layer ignores padding
)

// sliding is like spatial, for an operator with a sliding window. TensorFlow treats sequences as images of height 1. If such an image is
// a view and the window has height 1 too, the node becomes a 1D layer.
func sliding(convert conversionOf) operator {
	return batched(func(r *importer, n *node, x *term) (*term, error) {
		dims, kernel, pads := x.dims(), n.attribute("kernel_shape").GetInts(), n.attribute("pads").GetInts()
		padsHeight := len(pads) == 4 && pads[0]|pads[2] != 0
		if x.order != viewed || len(dims) != 3 || dims[1] != 1 || len(kernel) != 2 || kernel[0] != 1 || padsHeight {
			return spatial(convert)(r, n)
		}
		for _, name := range []string{"kernel_shape", "strides", "dilations", "pads"} {
			switch a := n.attribute(name); len(a.GetInts()) {
			case 2:
				a.Ints = a.Ints[1:]
			case 4:
				a.Ints = []int64{a.Ints[1], a.Ints[3]}
			}
		}
		y, err := convert(r, n, r.arranged(r.view(n, x, []int{dims[0], dims[2]}, 0), first))
		if err != nil {
			return nil, err
		}
		return r.view(n, y, slices.Insert(y.dims(), 1, 1), 0), nil
	})
}

// windows reads the window attributes of a node. Padding that Keras can't express becomes a separate layer.
func (r *importer) windows(n *node, x *term, size []int, outside border) (f window, err error) {
	f.size, f.in = size, x
	axes := len(f.in.shape) - 1
	if len(size) != axes {
		return f, fmt.Errorf("input shape %v does not match a kernel with %d dimensions", x.dims(), len(size))
	}
	f.strides, f.dilation = n.sizes("strides", axes, 1), n.sizes("dilations", axes, 1)
	pads := n.sizes("pads", 2*axes, 0)
	usual := f.same()
	switch auto := n.str("auto_pad", "NOTSET"); auto {
	case "NOTSET", "":
	case "VALID":
		pads = make([]int, 2*axes)
	case "SAME_UPPER":
		pads = usual
	case "SAME_LOWER": // the larger half at the top and left
		pads = slices.Concat(usual[axes:], usual[:axes])
	default:
		return f, fmt.Errorf("unsupported auto_pad %q", auto)
	}
	if n.integer("ceil_mode", 0) != 0 && f.ceil(pads) && outside == counted {
		return f, errors.New("ceil_mode with count_include_pad is not supported when it adds padding")
	}
	return f, r.applyPadding(&f, n, pads, outside)
}

// extent returns the size of the dilated window along an axis.
func (f *window) extent(axis int) int { return (f.size[axis]-1)*f.dilation[axis] + 1 }

// same returns Keras's "same" padding: top, left, bottom, right.
func (f *window) same() []int {
	axes := len(f.size)
	pads := make([]int, 2*axes)
	for i := range axes {
		pads[i], pads[axes+i] = samePadding(f.in.shape[i], f.extent(i), f.strides[i])
	}
	return pads
}

// ceil adds bottom and right padding for a last, partial window that starts inside the input. It reports whether there is one.
func (f *window) ceil(pads []int) (more bool) {
	axes := len(f.size)
	for i := range axes {
		all := f.in.shape[i] + pads[i] + pads[axes+i]
		beyond := (all - f.extent(i)) % f.strides[i]
		begins := all - f.extent(i) - beyond + f.strides[i]
		if beyond > 0 && begins < f.in.shape[i]+pads[i] {
			pads[axes+i] += f.strides[i] - beyond
			more = true
		}
	}
	return more
}

// applyPadding expresses the padding as a Keras padding mode, with a preceding zero-padding layer if necessary.
func (r *importer) applyPadding(f *window, n *node, pads []int, outside border) error {
	f.padding = "valid"
	switch {
	case slices.Max(pads) == 0:
	case slices.Equal(pads, f.same()) && outside != counted:
		f.padding = "same"
	case outside == nothing:
		return fmt.Errorf("unsupported padding %v for an operator that ignores padded values: expected none, or Keras's \"same\" padding %v", pads, f.same())
	default:
		f.in = r.zeroPadded(f.in, n, pads)
	}
	f.out = make([]int, len(f.size))
	for i := range f.out {
		if f.padding == "same" {
			f.out[i] = (f.in.shape[i] + f.strides[i] - 1) / f.strides[i]
			continue
		}
		if f.in.shape[i] < f.extent(i) {
			return fmt.Errorf("kernel size %v is larger than the input of shape %v", f.size, f.in.shape)
		}
		f.out[i] = (f.in.shape[i]-f.extent(i))/f.strides[i] + 1
	}
	return nil
}

// zeroPadded pads images or sequences with zeros: top, left, bottom, right.
func (r *importer) zeroPadded(x *term, n *node, pads []int) *term {
	shape, axes := slices.Clone(x.shape), len(x.shape)-1
	for i := range axes {
		shape[i] += pads[i] + pads[axes+i]
	}
	var l nn.LayerSpec
	if axes == 1 {
		l = &nn.ZeroPadding1D{Padding: nn.Border(pads)}
	} else {
		l = &nn.ZeroPadding2D{Padding: nn.Borders{{pads[0], pads[2]}, {pads[1], pads[3]}}}
	}
	return r.signPreserving(l, nameOf(n)+".padding", x.order, shape, x)
}

func (r *importer) conv(n *node, x *term) (*term, error) {
	w, shape := n.constant(1)
	if len(shape) != 3 && len(shape) != 4 || len(w) == 0 {
		return nil, fmt.Errorf("weights must have shape [filters, channels, height, width] or [filters, channels, steps], got %v", shape)
	}
	if len(shape) == 4 && len(x.shape) == 2 && shape[2] == 1 { // see sliding
		shape = slices.Delete(shape, 2, 3)
	}
	f, err := r.windows(n, x, shape[2:], zeros)
	if err != nil {
		return nil, err
	}
	channels := f.in.shape[len(f.size)]
	filters, part, groups := shape[0], shape[1], n.integer("group", 1)
	if groups < 1 || groups > channels || part*groups != channels || filters%groups != 0 {
		return nil, fmt.Errorf("%d input channels do not match %d groups and weights of shape %v", channels, groups, shape)
	}
	l, kernel := f.convolution(filters, part, groups)
	out := r.as(l, nameOf(n), first, append(slices.Clone(f.out), filters), f.in)
	r.weight(out.layer, "kernel", kernelOf(w, shape), append(slices.Clone(f.size), kernel...)...)
	return out, r.biased(n, out, filters)
}

// convolution returns a layer without a bias, and the kernel dimensions that follow the spatial ones. part is the number of channels
// per group.
func (f *window) convolution(filters, part, groups int) (l nn.LayerSpec, kernel []int) {
	switch {
	case len(f.size) == 1:
		c := nn.NewConv1D(filters, f.size[0], "linear")
		c.Strides, c.Padding, c.DilationRate, c.Groups, c.UseBias = f.strides[0], f.padding, f.dilation[0], groups, false
		return c, []int{part, filters}
	case part == 1 && groups > 1:
		d := nn.NewDepthwiseConv2D(nn.Pair(f.size), "linear")
		d.Strides, d.Padding, d.DilationRate, d.DepthMultiplier, d.UseBias = nn.Pair(f.strides), f.padding, nn.Pair(f.dilation), filters/groups, false
		return d, []int{groups, filters / groups}
	}
	c := nn.NewConv2D(filters, nn.Pair(f.size), "linear")
	c.Strides, c.Padding, c.DilationRate, c.Groups, c.UseBias = nn.Pair(f.strides), f.padding, nn.Pair(f.dilation), groups, false
	return c, []int{part, filters}
}

// biased adds the node's optional bias to a convolution.
func (r *importer) biased(n *node, t *term, filters int) error {
	if !n.has(2) {
		return nil
	}
	bias, err := n.vector(2, filters)
	if err == nil {
		r.addBias(t, bias)
	}
	return err
}

// kernelOf converts weights from [filters, channels, height, width] to [height, width, channels, filters]. 1D weights have one axis less.
func kernelOf(w []float32, shape []int) []float32 {
	return ndarray.Permute(w, []int{shape[0], shape[1], volume(shape[2:])}, 2, 1, 0)
}

func (r *importer) maxPool(n *node, x *term) (*term, error) {
	outside := nothing
	if x.nonNegative { // zero padding can't change the maximum
		outside = zeros
	}
	n.integer("storage_order", 0) // affects only the second output
	f, err := r.pool(n, x, outside)
	if err != nil {
		return nil, err
	}
	if len(f.size) == 1 {
		return r.pooling(&nn.MaxPooling1D{Pooling1D: f.pooling1D()}, n, f), nil
	}
	return r.pooling(&nn.MaxPooling2D{Pooling: f.pooling()}, n, f), nil
}

func (r *importer) averagePool(n *node, x *term) (*term, error) {
	outside := nothing
	if n.integer("count_include_pad", 0) != 0 {
		outside = counted
	}
	f, err := r.pool(n, x, outside)
	if err != nil {
		return nil, err
	}
	if len(f.size) == 1 {
		return r.pooling(&nn.AveragePooling1D{Pooling1D: f.pooling1D()}, n, f), nil
	}
	return r.pooling(&nn.AveragePooling2D{Pooling: f.pooling()}, n, f), nil
}

func (r *importer) pool(n *node, x *term, outside border) (window, error) {
	f, err := r.windows(n, x, n.sizes("kernel_shape", len(x.dims())-1, 1), outside)
	if err == nil && slices.Max(f.dilation) > 1 {
		err = fmt.Errorf("dilated pooling is not supported, got dilations %v", f.dilation)
	}
	return f, err
}

func (f *window) pooling() nn.Pooling {
	return nn.Pooling{PoolSize: nn.Pair(f.size), Strides: nn.Pair(f.strides), Padding: f.padding}
}

func (f *window) pooling1D() nn.Pooling1D {
	return nn.Pooling1D{PoolSize: f.size[0], Strides: f.strides[0], Padding: f.padding}
}

func (r *importer) pooling(l nn.LayerSpec, n *node, f window) *term {
	return r.signPreserving(l, nameOf(n), first, append(slices.Clone(f.out), f.in.shape[len(f.out)]), f.in)
}

// average and maximum create the 1D and 2D global pooling layers.
var (
	average = [2]func() nn.LayerSpec{func() nn.LayerSpec { return &nn.GlobalAveragePooling1D{} }, func() nn.LayerSpec { return &nn.GlobalAveragePooling2D{} }}
	maximum = [2]func() nn.LayerSpec{func() nn.LayerSpec { return &nn.GlobalMaxPooling1D{} }, func() nn.LayerSpec { return &nn.GlobalMaxPooling2D{} }}
)

// global returns the conversion of a global pooling operator.
func global(how [2]func() nn.LayerSpec) operator {
	return spatial(func(r *importer, n *node, x *term) (*term, error) {
		return r.globalPool(x, nameOf(n), how, pointOf(x)), nil
	})
}

// reduction returns the conversion of a reduction operator.
func reduction(how [2]func() nn.LayerSpec) operator {
	return batched(func(r *importer, n *node, x *term) (*term, error) { return r.reduced(n, x, how) })
}

// globalPool appends a global pooling layer.
func (r *importer) globalPool(x *term, name string, how [2]func() nn.LayerSpec, order order) *term {
	axes := len(x.shape) - 1
	return r.signPreserving(how[axes-1](), name, order, x.shape[axes:], x)
}

// pointOf returns the order of an image or sequence that was pooled to a single pixel or step.
func pointOf(x *term) order {
	if len(x.shape) == 2 {
		return unitColumn
	}
	return pooled
}

// reduced imports a reduction over all spatial axes as global pooling.
func (r *importer) reduced(n *node, x *term, how [2]func() nn.LayerSpec) (*term, error) {
	axes := n.axes(1, 1+len(x.dims()))
	keep := n.integer("keepdims", 1) != 0
	n.integer("noop_with_empty_axes", 0)
	rank := len(x.dims())
	if rank < 2 || rank > 3 || !slices.Equal(axes, span(1, rank-1)) && !slices.Equal(axes, span(2, rank)) {
		return nil, fmt.Errorf("unsupported reduction of shape %v over axes %v: expected all spatial axes of images or sequences", x.dims(), axes)
	}
	x = r.arranged(x, orderFor(axes[0] == 1))
	out := r.globalPool(x, moduleOf(n.Name), how, plain)
	if !keep {
		return out, nil
	}
	dims := slices.Clone(x.dims())
	for _, axis := range axes {
		dims[axis-1] = 1
	}
	return r.view(n, out, dims, 0), nil
}

// orderFor returns the order of an image or a sequence, depending on whether its ONNX axis 1 is spatial.
func orderFor(spatial bool) order {
	if spatial {
		return plain
	}
	return first
}

// pad imports the zero padding of images or sequences.
func (r *importer) pad(n *node, x *term) (*term, error) {
	var pads []int
	if a := n.attribute("pads"); a != nil {
		pads = toInts(a.Ints)
	} else {
		pads = n.list(1)
	}
	value, mode := n.scalar(2, "value", 0), n.str("mode", "constant")
	if mode != "constant" || value != 0 || n.has(3) {
		return nil, fmt.Errorf("unsupported mode %s with value %v: only zero padding of the spatial axes is supported", mode, value)
	}
	rank := len(x.dims())
	if rank < 2 || rank > 3 || len(pads) != 2*(rank+1) || pads[0]|pads[rank+1] != 0 || slices.Min(pads) < 0 || slices.Max(pads) > maxWindow {
		return nil, fmt.Errorf("unsupported pads %v for shape %v: only images and sequences can be padded, by 0 to %d", pads, x.dims(), maxWindow)
	}
	before, after := pads[1:rank+1], pads[rank+2:]
	switch front, back := before[0]|after[0] != 0, before[rank-1]|after[rank-1] != 0; {
	case front && back:
		return nil, fmt.Errorf("unsupported pads %v: only the spatial axes can be padded", pads)
	case front || !back && x.order == plain:
		return r.zeroPadded(r.arranged(x, plain), n, slices.Concat(before[:rank-1], after[:rank-1])), nil
	}
	return r.zeroPadded(r.arranged(x, first), n, slices.Concat(before[1:], after[1:])), nil
}
