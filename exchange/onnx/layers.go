package onnx

import (
	"github.com/dlnode/dlnode/nn"
)

// conversion appends the operators of a layer.
type conversion func(e *exporter, l nn.LayerSpec, at site) (*value, error)

// conversions maps each kind of primitive layer to its conversion: see [nn.Spec.Graph].
var conversions = map[string]conversion{
	"activation":                   of((*exporter).activation),
	"add":                          of(joining[*nn.Add]("Sum")),
	"average":                      of(joining[*nn.Average]("Mean")),
	"average_pooling1d":            of((*exporter).averagePooling1D),
	"average_pooling2d":            of((*exporter).averagePooling2D),
	"batch_normalization":          of((*exporter).batchNormalization),
	"bidirectional":                of((*exporter).bidirectional),
	"concat":                       of((*exporter).concat),
	"conv1d":                       of((*exporter).conv1D),
	"conv2d":                       of((*exporter).conv2D),
	"conv2d_transpose":             of((*exporter).conv2DTranspose),
	"cropping1d":                   of((*exporter).cropping1D),
	"cropping2d":                   of((*exporter).cropping2D),
	"dense":                        of((*exporter).dense),
	"depthwise_conv2d":             of((*exporter).depthwiseConv2D),
	"dot_product_attention":        of((*exporter).dotProductAttention),
	"dropout":                      of(same[*nn.Dropout]),
	"embedding":                    of((*exporter).embedding),
	"flatten":                      of((*exporter).flatten),
	"global_average_pooling1d":     of((*exporter).maskedAverage),
	"global_average_pooling2d":     of(globalPooling[*nn.GlobalAveragePooling2D]("GlobalAveragePool")),
	"global_max_pooling1d":         of(globalPooling[*nn.GlobalMaxPooling1D]("GlobalMaxPool")),
	"global_max_pooling2d":         of(globalPooling[*nn.GlobalMaxPooling2D]("GlobalMaxPool")),
	"gru":                          of((*exporter).gru),
	"layer_normalization":          of((*exporter).layerNormalization),
	"layer_scale":                  of((*exporter).layerScale),
	"leaky_relu":                   of((*exporter).leakyReLU),
	"lstm":                         of((*exporter).lstm),
	"max_pooling1d":                of((*exporter).maxPooling1D),
	"max_pooling2d":                of((*exporter).maxPooling2D),
	"maximum":                      of(joining[*nn.Maximum]("Max")),
	"multiply":                     of(joining[*nn.Multiply]("Mul")),
	"normalization":                of((*exporter).normalization),
	"patch_position_embedding":     of((*exporter).patchPositionEmbedding),
	"permute":                      of((*exporter).permute),
	"position_embedding":           of((*exporter).positionEmbedding),
	"prelu":                        of((*exporter).prelu),
	"projection":                   of((*exporter).projection),
	"repeat_vector":                of((*exporter).repeatVector),
	"rescaling":                    of((*exporter).rescaling),
	"reshape":                      of((*exporter).reshaped),
	"rms_normalization":            of((*exporter).rmsNormalization),
	"rotary_embedding":             of((*exporter).rotaryEmbedding),
	"separable_conv1d":             of((*exporter).separableConv1D),
	"separable_conv2d":             of((*exporter).separableConv2D),
	"shared":                       of((*exporter).reversed),
	"sine_position_encoding":       of((*exporter).sinePositionEncoding),
	"spatial_dropout2d":            of(same[*nn.SpatialDropout2D]),
	"subtract":                     of(joining[*nn.Subtract]("Sub")),
	"token_and_position_embedding": of((*exporter).tokenAndPositionEmbedding),
	"token_pooling":                of((*exporter).tokenPooling),
	"up_sampling1d":                of((*exporter).upSampling1D),
	"up_sampling2d":                of((*exporter).upSampling2D),
	"zero_padding1d":               of((*exporter).zeroPadding1D),
	"zero_padding2d":               of((*exporter).zeroPadding2D),
}

// of adapts a function for one layer type to a conversion.
func of[L nn.LayerSpec](f func(e *exporter, l L, at site) (*value, error)) conversion {
	return func(e *exporter, l nn.LayerSpec, at site) (*value, error) { return f(e, l.(L), at) }
}

// same converts a layer that is the identity during inference.
func same[L nn.LayerSpec](_ *exporter, _ L, at site) (*value, error) { return at.in[0], nil }

func (e *exporter) activation(l *nn.Activation, at site) (*value, error) {
	return e.activate(at.in[0], l.Function), nil
}

func (e *exporter) flatten(_ *nn.Flatten, at site) (*value, error) { return e.flat(at.in[0]), nil }

func (e *exporter) reshaped(_ *nn.Reshape, at site) (*value, error) {
	return &value{shape: at.output, last: e.reshape(e.asLast(at.in[0]), at.output...)}, nil
}

func (e *exporter) dense(l *nn.Dense, at site) (*value, error) {
	in, kernel, bias := at.in[0], e.constantOf(at, "kernel"), e.constantOf(at, "bias")
	if len(in.shape) == 1 {
		return e.activate(&value{shape: at.output, last: e.node("Gemm", present(e.asLast(in), kernel, bias))}, l.Activation), nil
	}
	x := e.on("MatMul", e.asLast(in), kernel)
	if bias != "" {
		x = e.on("Add", x, bias)
	}
	return e.activate(&value{shape: at.output, last: x, mask: in.mask}, l.Activation), nil
}

func (e *exporter) batchNormalization(l *nn.BatchNormalization, at site) (*value, error) {
	in := at.in[0]
	c := in.shape[len(in.shape)-1]
	x := e.node("BatchNormalization", []string{e.asFirst(in), e.vectorOf(at, "gamma", c, 1), e.vectorOf(at, "beta", c, 0),
		e.constantOf(at, "moving_mean"), e.constantOf(at, "moving_variance")}, number("epsilon", l.Epsilon))
	if len(in.shape) == 1 {
		return &value{shape: in.shape, last: x}, nil
	}
	return &value{shape: in.shape, first: x}, nil
}

func (e *exporter) layerNormalization(l *nn.LayerNormalization, at site) (*value, error) {
	in := at.in[0]
	x, gamma, beta := e.asLast(in), e.vectorOf(at, "gamma", in.shape[len(in.shape)-1], 1), e.constantOf(at, "beta")
	out := &value{shape: in.shape, mask: in.mask}
	if e.opset >= 17 {
		out.last = e.node("LayerNormalization", present(x, gamma, beta), integer("axis", -1), number("epsilon", l.Epsilon))
		return out, nil
	}
	d := e.on("Sub", x, e.mean(x))
	out.last = e.on("Mul", e.divideByRMS(d, l.Epsilon), gamma)
	if beta != "" {
		out.last = e.on("Add", out.last, beta)
	}
	return out, nil
}

func (e *exporter) rmsNormalization(l *nn.RMSNormalization, at site) (*value, error) {
	in := at.in[0]
	return &value{shape: in.shape, last: e.on("Mul", e.divideByRMS(e.asLast(in), l.Epsilon), e.constantOf(at, "scale")), mask: in.mask}, nil
}

// divideByRMS divides x by its root mean square along the last axis.
func (e *exporter) divideByRMS(x string, epsilon float64) string {
	return e.on("Div", x, e.on("Sqrt", e.on("Add", e.mean(e.on("Mul", x, x)), e.scalar(float32(epsilon)))))
}

// mean averages over the last axis and keeps it with size 1.
func (e *exporter) mean(x string) string {
	if e.opset >= 18 {
		return e.on("ReduceMean", x, e.ints(-1))
	}
	return e.node("ReduceMean", []string{x}, integers("axes", -1))
}

// joining returns the conversion of an elementwise merge layer.
func joining[L nn.LayerSpec](op string) func(*exporter, L, site) (*value, error) {
	return func(e *exporter, _ L, at site) (*value, error) { return e.join(op, at.in, at.output), nil }
}

func (e *exporter) join(op string, values []*value, shape []int) *value {
	return e.joined(values, shape, func(names []string, _ int) string {
		switch {
		case op == "Mul": // Mul is binary
			product := names[0]
			for _, x := range names[1:] {
				product = e.on(op, product, x)
			}
			return product
		case op == "Sum" && len(names) == 2: // runtimes fuse Add with the preceding convolution
			return e.on("Add", names...)
		}
		return e.on(op, names...)
	})
}

// concatenate concatenates values along the last axis.
func (e *exporter) concatenate(values []*value, shape []int) *value {
	return e.joined(values, shape, func(names []string, axis int) string {
		return e.node("Concat", names, integer("axis", axis))
	})
}

func (e *exporter) concat(_ *nn.Concat, at site) (*value, error) {
	return e.concatenate(at.in, at.output), nil
}
