package onnx

import (
	"math"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

const floatType = onnxpb.Float

// zeroPadded pads the spatial axes with zeros.
func (e *exporter) zeroPadded(at site, borders ...nn.Border) *value {
	before, after := []int{0, 0}, []int{0, 0} // of batch and channels
	for _, b := range borders {
		before, after = append(before, b[0]), append(after, b[1])
	}
	return &value{shape: at.output, first: e.on("Pad", e.asFirst(at.in[0]), e.ints(append(before, after...)...))}
}

func (e *exporter) cut(at site, borders ...nn.Border) *value {
	var axes, from, to []int
	for i, b := range borders {
		axes, from, to = append(axes, i+2), append(from, b[0]), append(to, at.in[0].shape[i]-b[1])
	}
	return &value{shape: at.output, first: e.on("Slice", e.asFirst(at.in[0]), e.ints(from...), e.ints(to...), e.ints(axes...))}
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

func (e *exporter) repeatVector(l *nn.RepeatVector, at site) *value {
	step := e.on("Unsqueeze", e.asLast(at.in[0]), e.ints(1))
	return &value{shape: at.output, last: e.on("Tile", step, e.ints(1, l.N, 1))}
}

func (e *exporter) normalization(l *nn.Normalization, at site) *value {
	deviation := make(nn.Numbers, len(l.Variance))
	for i, v := range l.Variance {
		deviation[i] = max(math.Sqrt(v), 1e-7) // as the layer does
	}
	return e.columnwise(at.in[0], "Sub", l.Mean, "Div", deviation)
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
