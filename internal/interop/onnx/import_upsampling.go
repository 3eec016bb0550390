package onnx

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/nn"
)

// convTranspose imports a transposed convolution. Keras pads differently, so a cropping layer may follow.
func (r *importer) convTranspose(n *node, x *term) (*term, error) {
	w, shape := n.constant(1)
	n.attribute("kernel_shape") // implied by the weights
	if len(shape) != 4 || len(x.shape) != 3 || len(w) == 0 || shape[0] != x.shape[2] || n.integer("group", 1) != 1 {
		return nil, fmt.Errorf("unsupported input shape %v with weights of shape %v: expected images, and ungrouped weights for all their channels", x.dims(), shape)
	}
	l := nn.NewConv2DTranspose(shape[1], nn.Pair(shape[2:]), "linear")
	l.Strides, l.DilationRate, l.UseBias = nn.Pair(n.sizes("strides", 2, 1)), nn.Pair(n.sizes("dilations", 2, 1)), false
	out, cropping, err := n.transposedPadding(l, x.shape)
	if err != nil {
		return nil, err
	}
	y := r.as(l, nameOf(n), first, append(out, shape[1]), x)
	r.weight(y.layer, "kernel", kernelOf(w, shape), shape[2], shape[3], shape[1], shape[0])
	if err := errors.Join(checkShape(y.shape), r.biased(n, y, shape[1])); err != nil || cropping == (nn.Borders{}) {
		return y, err
	}
	cut := slices.Clone(y.shape)
	for i, b := range cropping {
		cut[i] -= b[0] + b[1]
	}
	return r.as(&nn.Cropping2D{Cropping: cropping}, nameOf(n)+".cropping", first, cut, y), checkShape(cut)
}

// transposedPadding sets the padding of a transposed convolution. It returns the output height and width, and what the node crops.
func (n *node) transposedPadding(l *nn.Conv2DTranspose, in []int) (out []int, cut nn.Borders, err error) {
	pads, more := n.sizes("pads", 4, 0), n.sizes("output_padding", 2, 0)
	if auto := n.str("auto_pad", "NOTSET"); auto != "NOTSET" && auto != "VALID" && auto != "" {
		return nil, cut, fmt.Errorf("auto_pad %q is not supported; use explicit pads", auto)
	}
	same, usual := true, true // whether it matches Keras's "same" and "valid" padding
	for i := range 2 {
		stride, extent := l.Strides[i], (l.KernelSize[i]-1)*l.DilationRate[i]+1
		all := (in[i]-1)*stride + extent
		same = same && pads[i] == max(0, extent-stride)/2 && all+more[i]-pads[i]-pads[2+i] == in[i]*stride
		both := min(more[i], pads[2+i]) // added and cropped again
		more[i] -= both
		cut[i] = nn.Border{pads[i], pads[2+i] - both}
		usual = usual && more[i] == max(0, stride-extent)
		out = append(out, all+more[i])
	}
	switch {
	case same:
		l.Padding = "same"
		return []int{in[0] * l.Strides[0], in[1] * l.Strides[1]}, nn.Borders{}, nil
	case !usual:
		l.OutputPadding = (*nn.Pair)(more)
	}
	return out, cut, nil
}

// resize imports the upsampling of images or sequences by integer factors.
func (r *importer) resize(n *node, x *term) (*term, error) {
	for _, other := range []string{"antialias", "cubic_coeff_a", "exclude_outside", "extrapolation_value"} { // these only affect unsupported modes
		n.attribute(other)
	}
	if policy := n.str("keep_aspect_ratio_policy", "stretch"); policy != "stretch" {
		return nil, fmt.Errorf("keep_aspect_ratio_policy must be stretch, got %s", policy)
	}
	factors, err := n.factors(x)
	if err != nil {
		return nil, err
	}
	how, err := n.interpolation(slices.Max(factors))
	if err != nil {
		return nil, err
	}
	return r.upsampled(n, x, factors, how)
}

// upsampled appends an upsampling layer, with one factor per spatial axis.
func (r *importer) upsampled(n *node, x *term, factors []int, how string) (*term, error) {
	shape := slices.Clone(x.shape)
	for i, f := range factors {
		shape[i] *= f
	}
	var l nn.LayerSpec
	switch {
	case len(factors) == 2:
		l = &nn.UpSampling2D{Size: nn.Pair(factors), Interpolation: how}
	case how == "nearest":
		l = &nn.UpSampling1D{Size: factors[0]}
	default:
		return nil, errors.New("sequences can only be resized with mode nearest")
	}
	return r.signPreserving(l, moduleOf(n.Name), x.order, shape, x), checkShape(shape)
}

// factors returns the integer scale factor of each spatial axis of x.
func (n *node) factors(x *term) ([]int, error) {
	scales := min(2, len(n.Input)-1) // older opsets have no roi input before the scales
	got := []float32(nil)
	switch {
	case n.has(3):
		sizes := n.list(3)
		if len(sizes) != len(x.shape)+1 {
			return nil, fmt.Errorf("invalid sizes %v for input shape %v", sizes, x.dims())
		}
		got = []float32{1}
		for i, d := range x.dims() {
			got = append(got, float32(sizes[i+1])/float32(d))
		}
	case scales > 0:
		got, _ = n.constant(scales)
	}
	factors := make([]int, len(x.shape)-1)
	ok := len(got) == len(x.shape)+1 && got[0] == 1 && got[1] == 1
	for i := range factors {
		if ok {
			factors[i] = int(got[i+2])
			ok = float32(factors[i]) == got[i+2] && factors[i] >= 1 && factors[i] <= maxWindow
		}
	}
	if !ok {
		return nil, fmt.Errorf("unsupported scales for input shape %v: %v (only the spatial axes can be scaled, by integer factors)", x.dims(), got)
	}
	return factors, nil
}

// interpolation returns the nn.UpSampling2D interpolation that matches the node for factors up to limit.
func (n *node) interpolation(limit int) (string, error) {
	usual, rounding := "half_pixel", "round_prefer_floor"
	if len(n.Input) == 2 { // older opsets have no such attributes
		usual, rounding = "asymmetric", "floor"
	}
	mode, coordinates := n.str("mode", "nearest"), n.str("coordinate_transformation_mode", usual)
	rounding = n.str("nearest_mode", rounding)
	centered := slices.Contains([]string{"half_pixel", "half_pixel_symmetric", "pytorch_half_pixel"}, coordinates)
	switch {
	case mode == "linear" && centered:
		return "bilinear", nil
	case mode == "nearest" && centered && strings.HasPrefix(rounding, "round"),
		mode == "nearest" && coordinates == "tf_half_pixel_for_nn" && rounding == "floor",
		mode == "nearest" && coordinates == "asymmetric" && (rounding == "floor" || rounding == "round_prefer_floor" && limit <= 2):
		return "nearest", nil
	}
	return "", fmt.Errorf("unsupported mode %s with coordinate transformation %s and rounding %s (expected mode nearest with pixel repetition, or mode linear with half_pixel)", mode, coordinates, rounding)
}

// expand imports Expand, whose second input is a shape to which x is broadcast.
func (r *importer) expand(n *node, x *term) (*term, error) {
	repeats, full := n.list(1), x.full()
	for i := range min(len(repeats), len(full)) {
		if repeats[i] == full[i] || i == 0 && repeats[i] == r.batch {
			repeats[i] = 1
		}
	}
	return r.repeated(n, x, repeats)
}

func (r *importer) tile(n *node, x *term) (*term, error) { return r.repeated(n, x, n.list(1)) }

// repeated repeats one ONNX axis of size 1. This repeats a vector, or it upsamples the preceding axis, as Keras does.
func (r *importer) repeated(n *node, x *term, repeats []int) (*term, error) {
	dims := slices.Clone(x.dims())
	axis, factor := slices.IndexFunc(repeats, func(k int) bool { return k != 1 }), volume(repeats)
	switch rank := len(dims); {
	case len(repeats) != rank+1:
	case axis < 0:
		return x, nil
	case axis == 0 || axis == rank || dims[axis-1] != 1 || repeats[axis] != factor || factor < 1 || factor > maxWindow:
	case axis == 1 && rank == 2:
		dims[0] = factor
		return r.signPreserving(&nn.RepeatVector{N: factor}, moduleOf(n.Name), plain, dims, r.arranged(r.view(n, x, dims[1:], 0), plain)), checkShape(dims)
	case axis > 1 && rank <= 4:
		factors := slices.Repeat([]int{1}, rank-2)
		factors[axis-2], dims[axis-1] = factor, factor
		y, err := r.upsampled(n, r.arranged(r.view(n, x, slices.Concat(dims[:axis-1], dims[axis:]), 0), plain), factors, "nearest")
		if err != nil {
			return nil, err
		}
		return r.view(n, y, dims, 0), nil
	}
	return nil, fmt.Errorf("unsupported repeats %v for shape %v: only a vector, or the pixels or steps of one axis, can be repeated", repeats, x.dims())
}
