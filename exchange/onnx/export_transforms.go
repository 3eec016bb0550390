package onnx

import (
	"math"

	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

const floatType = onnxpb.TensorProto_FLOAT

func (e *exporter) zeroPadding1D(l *nn.ZeroPadding1D, at site) (*value, error) {
	return e.zeroPadded(at, l.Padding), nil
}

func (e *exporter) zeroPadding2D(l *nn.ZeroPadding2D, at site) (*value, error) {
	return e.zeroPadded(at, l.Padding[:]...), nil
}

// zeroPadded pads the spatial axes with zeros.
func (e *exporter) zeroPadded(at site, borders ...nn.Border) *value {
	before, after := []int{0, 0}, []int{0, 0} // of batch and channels
	for _, b := range borders {
		before, after = append(before, b[0]), append(after, b[1])
	}
	return &value{shape: at.output, first: e.on("Pad", e.asFirst(at.in[0]), e.ints(append(before, after...)...))}
}

func (e *exporter) cropping1D(l *nn.Cropping1D, at site) (*value, error) {
	return e.cut(at, l.Cropping), nil
}

func (e *exporter) cropping2D(l *nn.Cropping2D, at site) (*value, error) {
	return e.cut(at, l.Cropping[:]...), nil
}

func (e *exporter) cut(at site, borders ...nn.Border) *value {
	var axes, from, to []int
	for i, b := range borders {
		axes, from, to = append(axes, i+2), append(from, b[0]), append(to, at.in[0].shape[i]-b[1])
	}
	return &value{shape: at.output, first: e.on("Slice", e.asFirst(at.in[0]), e.ints(from...), e.ints(to...), e.ints(axes...))}
}

func (e *exporter) upSampling1D(l *nn.UpSampling1D, at site) (*value, error) {
	return e.upsampled(at, "nearest", l.Size), nil
}

func (e *exporter) upSampling2D(l *nn.UpSampling2D, at site) (*value, error) {
	return e.upsampled(at, l.Interpolation, l.Size[:]...), nil
}

func (e *exporter) upsampled(at site, how string, size ...int) *value {
	factors := []float32{1, 1}
	for _, s := range size {
		factors = append(factors, float32(s))
	}
	attributes := []*attribute{str("mode", "nearest"), str("coordinate_transformation_mode", "asymmetric"), str("nearest_mode", "floor")}
	if how == "bilinear" {
		attributes = []*attribute{str("mode", "linear"), str("coordinate_transformation_mode", "half_pixel")}
	}
	scales := e.floats(e.scope+"/scales", []int{len(factors)}, factors)
	return &value{shape: at.output, first: e.node("Resize", []string{e.asFirst(at.in[0]), "", scales}, attributes...)}
}

func (e *exporter) permute(l *nn.Permute, at site) (*value, error) {
	return &value{shape: at.output, last: e.node("Transpose", []string{e.asLast(at.in[0])}, integers("perm", append([]int{0}, l.Dims...)...))}, nil
}

func (e *exporter) repeatVector(l *nn.RepeatVector, at site) (*value, error) {
	step := e.on("Unsqueeze", e.asLast(at.in[0]), e.ints(1))
	return &value{shape: at.output, last: e.on("Tile", step, e.ints(1, l.N, 1))}, nil
}

func (e *exporter) leakyReLU(l *nn.LeakyReLU, at site) (*value, error) {
	return e.each(at.in[0], func(x string) string { return e.node("LeakyRelu", []string{x}, number("alpha", l.NegativeSlope)) }), nil
}

func (e *exporter) prelu(_ *nn.PReLU, at site) (*value, error) {
	in := at.in[0]
	return &value{shape: in.shape, last: e.on("PRelu", e.asLast(in), e.constantOf(at, "alpha")), mask: in.mask}, nil
}

func (e *exporter) rescaling(l *nn.Rescaling, at site) (*value, error) {
	return e.columnwise(at.in[0], "Mul", l.Scale, "Add", l.Offset), nil
}

func (e *exporter) normalization(l *nn.Normalization, at site) (*value, error) {
	deviation := make(nn.Numbers, len(l.Variance))
	for i, v := range l.Variance {
		deviation[i] = max(math.Sqrt(v), 1e-7) // as the layer does
	}
	return e.columnwise(at.in[0], "Sub", l.Mean, "Div", deviation), nil
}

// columnwise applies two operators, each with a scalar or per-channel constant.
func (e *exporter) columnwise(v *value, op string, numbers nn.Numbers, then string, others nn.Numbers) *value {
	x := e.on(op, e.asLast(v), e.row(op, numbers))
	return &value{shape: v.shape, last: e.on(then, x, e.row(then, others)), mask: v.mask}
}

// row adds a 1D constant to the current layer.
func (e *exporter) row(op string, numbers nn.Numbers) string {
	data := make([]float32, len(numbers))
	for i, v := range numbers {
		data[i] = float32(v)
	}
	return e.floats(e.scope+"/"+op+"/numbers", []int{len(data)}, data)
}
