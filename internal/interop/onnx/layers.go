package onnx

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/nn"
)

// convert appends the operators of a primitive layer, see [nn.Spec.Graph], and returns its output.
func (e *exporter) convert(layer nn.LayerSpec, at site) (v *value, err error) {
	in := at.in[0]
	switch l := layer.(type) {
	case *nn.Dense:
		v = e.dense(l, at)
	case *nn.NumericEmbedding:
		v = e.numericEmbedding(l, at)
	case *nn.Shared:
		v = e.reversed(l, at)
	case *nn.Dropout, *nn.SpatialDropout1D, *nn.SpatialDropout2D: // the identity during inference
		v = in

	// Activations and normalizations.
	case *nn.Activation:
		v = e.activate(in, l.Function)
	case *nn.LeakyReLU:
		v = e.each(in, func(x string) string { return e.node("LeakyRelu", []string{x}, number("alpha", l.NegativeSlope)) })
	case *nn.PReLU:
		v = e.withTensor("PRelu", at, "alpha")
	case *nn.LayerScale:
		if l.Logarithmic {
			return nil, errors.New("layer_scale with logarithmic: true can't be exported")
		}
		v = e.withTensor("Mul", at, "gamma")
	case *nn.Rescaling:
		v = e.columnwise(in, "Mul", l.Scale, "Add", l.Offset)
	case *nn.Normalization:
		v = e.normalization(l, at)
	case *nn.BatchNormalization:
		v = e.batchNormalization(l, at)
	case *nn.LayerNormalization:
		v = e.layerNormalization(l, at)
	case *nn.RMSNormalization:
		v = e.rmsNormalization(l, at)

	// Merges.
	case *nn.Add:
		v = e.join("Sum", at.in, at.output)
	case *nn.Subtract:
		v = e.join("Sub", at.in, at.output)
	case *nn.Multiply:
		v = e.join("Mul", at.in, at.output)
	case *nn.Average:
		v = e.join("Mean", at.in, at.output)
	case *nn.Maximum:
		v = e.join("Max", at.in, at.output)
	case *nn.Concat:
		v = e.concatenate(at.in, at.output)

	// Shapes.
	case *nn.Flatten:
		v = e.flat(in)
	case *nn.Reshape:
		v = &value{shape: at.output, last: e.reshape(e.asLast(in), at.output...)}
	case *nn.Permute:
		v = &value{shape: at.output, last: e.permute(e.asLast(in), l.Dims)}
	case *nn.RepeatVector:
		v = e.repeatVector(l, at)
	case *nn.ZeroPadding1D:
		v = e.zeroPadded(at, l.Padding)
	case *nn.ZeroPadding2D:
		v = e.zeroPadded(at, l.Padding[:]...)
	case *nn.Cropping1D:
		v = e.cut(at, l.Cropping)
	case *nn.Cropping2D:
		v = e.cut(at, l.Cropping[:]...)
	case *nn.UpSampling1D:
		v = e.upsampled(at, "nearest", l.Size)
	case *nn.UpSampling2D:
		v = e.upsampled(at, l.Interpolation, l.Size[:]...)

	// Convolutions and pooling.
	case *nn.Conv1D:
		v = e.convolution(window1D(l.KernelSize, l.Strides, l.DilationRate, l.Padding), l.Groups, l.Activation, at)
	case *nn.Conv2D:
		v = e.convolution(window2D(l.KernelSize, l.Strides, l.DilationRate, l.Padding), l.Groups, l.Activation, at)
	case *nn.SeparableConv1D:
		v = e.separable(window1D(l.KernelSize, l.Strides, l.DilationRate, l.Padding), l.Activation, at)
	case *nn.SeparableConv2D:
		v = e.separable(window2D(l.KernelSize, l.Strides, l.DilationRate, l.Padding), l.Activation, at)
	case *nn.DepthwiseConv2D:
		v = e.depthwiseConv2D(l, at)
	case *nn.Conv2DTranspose:
		v = e.conv2DTranspose(l, at)
	case *nn.MaxPooling1D:
		v = e.pooling("MaxPool", poolWindow1D(l.Pooling1D), at)
	case *nn.MaxPooling2D:
		v = e.pooling("MaxPool", poolWindow2D(l.Pooling), at)
	case *nn.AveragePooling1D:
		v = e.pooling("AveragePool", poolWindow1D(l.Pooling1D), at)
	case *nn.AveragePooling2D:
		v = e.pooling("AveragePool", poolWindow2D(l.Pooling), at)
	case *nn.GlobalMaxPooling1D, *nn.GlobalMaxPooling2D:
		v = e.globalPooling("GlobalMaxPool", at)
	case *nn.GlobalAveragePooling1D:
		v = e.maskedAverage(at)
	case *nn.GlobalAveragePooling2D:
		v = e.globalPooling("GlobalAveragePool", at)

	// Sequences.
	case *nn.Embedding:
		v = e.embedding(l, at)
	case *nn.LSTM, *nn.GRU, *nn.SimpleRNN:
		v, err = e.recurrent(l, at)
	case *nn.Bidirectional:
		v, err = e.bidirectional(l, at)
	case *nn.PositionEmbedding:
		v = e.positionEmbedding(at, 0)
	case *nn.SinePositionEncoding:
		v = e.sinePositionEncoding(l, at)
	case *nn.TokenAndPositionEmbedding:
		v = e.tokenAndPositionEmbedding(l, at)
	case *nn.PatchPositionEmbedding:
		v, err = e.patchPositionEmbedding(l, at)
	case *nn.RotaryEmbedding:
		if l.Dim != 0 {
			return nil, errors.New("rotary_embedding with dim can't be exported")
		}
		v = e.rotaryEmbedding(l, at)
	case *nn.Projection:
		v = e.projection(l, at)
	case *nn.RelativePositionBias:
		v = e.relativePositionBias(l, at)
	case *nn.DotProductAttention:
		v = e.dotProductAttention(l, at)
	case *nn.TokenPooling:
		v = e.tokenPooling(l, at)

	default:
		err = fmt.Errorf("%s can't be exported", l.Kind())
	}
	return v, err
}

// withTensor applies an elementwise operator to the input and a tensor of the layer.
func (e *exporter) withTensor(op string, at site, what string) *value {
	in := at.in[0]
	return &value{shape: in.shape, last: e.on(op, e.asLast(in), e.constantOf(at, what)), mask: in.mask}
}

func (e *exporter) dense(l *nn.Dense, at site) *value {
	in, kernel, bias := at.in[0], e.constantOf(at, "kernel"), e.constantOf(at, "bias")
	if len(in.shape) == 1 {
		return e.activate(&value{shape: at.output, last: e.node("Gemm", present(e.asLast(in), kernel, bias))}, l.Activation)
	}
	x := e.on("MatMul", e.asLast(in), kernel)
	if bias != "" {
		x = e.on("Add", x, bias)
	}
	return e.activate(&value{shape: at.output, last: x, mask: in.mask}, l.Activation)
}

func (e *exporter) batchNormalization(l *nn.BatchNormalization, at site) *value {
	in := at.in[0]
	c := in.shape[len(in.shape)-1]
	x := e.node("BatchNormalization", []string{e.asFirst(in), e.vectorOf(at, "gamma", c, 1), e.vectorOf(at, "beta", c, 0),
		e.constantOf(at, "moving_mean"), e.constantOf(at, "moving_variance")}, number("epsilon", l.Epsilon))
	if len(in.shape) == 1 {
		return &value{shape: in.shape, last: x}
	}
	return &value{shape: in.shape, first: x}
}

func (e *exporter) layerNormalization(l *nn.LayerNormalization, at site) *value {
	in := at.in[0]
	x, gamma, beta := e.asLast(in), e.vectorOf(at, "gamma", in.shape[len(in.shape)-1], 1), e.constantOf(at, "beta")
	out := &value{shape: in.shape, mask: in.mask}
	if e.opset >= 17 {
		out.last = e.node("LayerNormalization", present(x, gamma, beta), integer("axis", -1), number("epsilon", l.Epsilon))
		return out
	}
	d := e.on("Sub", x, e.mean(x))
	out.last = e.on("Mul", e.divideByRMS(d, l.Epsilon), gamma)
	if beta != "" {
		out.last = e.on("Add", out.last, beta)
	}
	return out
}

func (e *exporter) rmsNormalization(l *nn.RMSNormalization, at site) *value {
	in := at.in[0]
	scale := e.constantOf(at, "scale")
	if l.ZeroCentered {
		scale = e.on("Add", scale, e.scalar(1))
	}
	return &value{shape: in.shape, last: e.on("Mul", e.divideByRMS(e.asLast(in), l.Epsilon), scale), mask: in.mask}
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
