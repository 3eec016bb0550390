package onnx

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// operators maps each supported ONNX operator to its conversion. It is set in init because the conversions refer to it.
var operators map[string]operator

// operator converts a node and returns its output.
type operator func(r *importer, n *node) (*term, error)

// conversionOf converts a node whose first input, x, is not a constant.
type conversionOf func(r *importer, n *node, x *term) (*term, error)

// reading returns an operator that reads x with input: [node.anyValues], [node.samples] or [node.values].
func reading(input func(n *node, i int) (*term, error), convert conversionOf) operator {
	return func(r *importer, n *node) (*term, error) {
		x, err := input(n, 0)
		if err != nil {
			return nil, err
		}
		return convert(r, n, x)
	}
}

// anyShape, batched and unary adapt a conversion for which x may be any view, a view that starts with the batch axis, or no view.
func anyShape(convert conversionOf) operator { return reading((*node).anyValues, convert) }
func batched(convert conversionOf) operator  { return reading((*node).samples, convert) }
func unary(convert conversionOf) operator    { return reading((*node).values, convert) }

// spatial is like unary, but x must be an image or a sequence.
func spatial(convert conversionOf) operator {
	return batched(func(r *importer, n *node, x *term) (*term, error) {
		x, err := r.image(x)
		if err != nil {
			return nil, err
		}
		return convert(r, n, x)
	})
}

func init() {
	operators = map[string]operator{
		"Add":                (*importer).sum,
		"AveragePool":        sliding((*importer).averagePool),
		"BatchNormalization": batched((*importer).batchNormalization),
		"Cast":               (*importer).cast,
		"Clip":               anyShape((*importer).clip),
		"Concat":             (*importer).concat,
		"Constant":           (*importer).constant,
		"ConstantOfShape":    (*importer).onlyFolded,
		"Conv":               sliding((*importer).conv),
		"ConvTranspose":      spatial((*importer).convTranspose),
		"Div":                (*importer).quotient,
		"Dropout":            anyShape((*importer).dropout),
		"Elu":                (*importer).elu,
		"Equal":              (*importer).onlyFolded,
		"Exp":                function("exponential"),
		"Expand":             batched((*importer).expand),
		"Flatten":            batched((*importer).flatten),
		"GRU":                (*importer).recurrent,
		"Gather":             (*importer).gather,
		"Gelu":               (*importer).gelu,
		"Gemm":               (*importer).gemm,
		"GlobalAveragePool":  global(average),
		"GlobalMaxPool":      global(maximum),
		"HardSigmoid":        (*importer).hardSigmoid,
		"HardSwish":          function("hard_swish"),
		"Identity":           (*importer).identity,
		"LSTM":               (*importer).recurrent,
		"LayerNormalization": unary((*importer).layerNormalization),
		"LeakyRelu":          unary((*importer).leakyRelu),
		"LogSoftmax":         unary((*importer).logSoftmax),
		"MatMul":             (*importer).matMul,
		"Max":                (*importer).max,
		"MaxPool":            sliding((*importer).maxPool),
		"Mean":               (*importer).mean,
		"Mul":                (*importer).product,
		"PRelu":              unary((*importer).prelu),
		"Pad":                batched((*importer).pad),
		"RMSNormalization":   unary((*importer).rmsNormalization),
		"ReduceMax":          reduction(maximum),
		"ReduceMean":         reduction(average),
		"Relu":               function("relu"),
		"Reshape":            (*importer).reshape,
		"Resize":             spatial((*importer).resize),
		"Shape":              anyShape((*importer).shapeOf),
		"Sigmoid":            function("sigmoid"),
		"Slice":              anyShape((*importer).slice),
		"Softmax":            unary((*importer).softmax),
		"Softplus":           function("softplus"),
		"Squeeze":            (*importer).squeeze,
		"Sub":                (*importer).difference,
		"Sum":                (*importer).sum,
		"Tanh":               function("tanh"),
		"Tile":               batched((*importer).tile),
		"Transpose":          (*importer).transpose,
		"Unsqueeze":          (*importer).unsqueeze,
		"Upsample":           spatial((*importer).resize),
		"Where":              (*importer).onlyFolded,
	}
}

// function returns the conversion of an activation function.
func function(name string) operator {
	return anyShape(func(r *importer, _ *node, x *term) (*term, error) { return r.apply(name, x), nil })
}

// withParameters imports an activation function whose parameters must have the fixed values of package nn.
func (r *importer) withParameters(n *node, name string, got, want []float32) (*term, error) {
	for i := range got {
		if math.Abs(float64(got[i]-want[i])) > 1e-6 {
			return nil, fmt.Errorf("unsupported parameters %v: %s requires %v", got, name, want)
		}
	}
	return function(name)(r, n)
}

func (r *importer) elu(n *node) (*term, error) {
	return r.withParameters(n, "elu", []float32{n.number("alpha", 1)}, []float32{1})
}

func (r *importer) leakyRelu(n *node, x *term) (*term, error) {
	slope := n.number("alpha", 0.01)
	if slope == 0.2 {
		return r.apply("leaky_relu", x), nil
	}
	return r.as(&nn.LeakyReLU{NegativeSlope: shortest(slope)}, moduleOf(n.Name), x.order, x.shape, x), nil
}

func (r *importer) hardSigmoid(n *node) (*term, error) {
	return r.withParameters(n, "hard_sigmoid", []float32{n.number("alpha", 0.2), n.number("beta", 0.5)}, []float32{1. / 6, 0.5})
}

func (r *importer) gelu(n *node) (*term, error) {
	approximation := n.str("approximate", "none")
	name, ok := map[string]string{"none": "gelu", "tanh": "gelu_tanh"}[approximation]
	if !ok {
		return nil, fmt.Errorf("approximate must be none or tanh, got %q", approximation)
	}
	return function(name)(r, n)
}

// clip imports Clip as relu or relu6.
func (r *importer) clip(n *node, x *term) (*term, error) {
	low, high := n.scalar(1, "min", -math.MaxFloat32), n.scalar(2, "max", math.MaxFloat32)
	switch {
	case low == 0 && high == 6:
		return r.apply("relu6", x), nil
	case low == 0 && high >= math.MaxFloat32:
		return r.apply("relu", x), nil
	}
	return nil, fmt.Errorf("unsupported range [%v, %v]: expected [0, 6] (relu6) or [0, inf] (relu)", low, high)
}

func (r *importer) softmax(n *node, x *term) (*term, error) {
	rank, usual := len(x.dims()), -1
	if 0 < r.opset && r.opset < 13 {
		usual = 1
	}
	if axis := n.integer("axis", usual); x.order != plain || axis != rank && axis != -1 {
		return nil, fmt.Errorf("unsupported softmax of shape %v over axis %d: only the last axis is supported", x.dims(), axis)
	}
	return r.apply("softmax", x), nil
}

// logSoftmax imports a final LogSoftmax as softmax, because the losses expect probabilities.
func (r *importer) logSoftmax(n *node, x *term) (*term, error) {
	if !n.isLast() {
		return nil, errors.New("this operator is supported only at the end of the model")
	}
	r.note("the file outputs log-probabilities; the imported model outputs probabilities, which the losses expect")
	return r.softmax(n, x)
}

func (r *importer) identity(n *node) (*term, error) {
	return n.term(0)
}

// cast converts a constant. For other values it is the identity, because they are all float32 in dlnode.
func (r *importer) cast(n *node) (*term, error) {
	n.attribute("saturate") // affects only 8-bit floats
	x, err := n.term(0)
	if err != nil {
		return nil, err
	}
	to := onnxpb.DataType(n.integer("to", 0))
	half := to == onnxpb.Float16 || to == onnxpb.BFloat16
	if half {
		r.note("the file casts values to 16 bits; the imported model computes in float32")
	}
	toFloat := half || to == floatType || to == onnxpb.Double
	switch {
	case !toFloat && (x.constant == nil || !slices.Contains(indexTypes, to)):
		return nil, fmt.Errorf("a cast to %v changes the values, and no layer does that", to)
	case x.constant == nil || isInteger(x.constant) != toFloat:
		return x, nil
	}
	v, shape := n.constant(0)
	out := floatConstant(v, shape...)
	if !toFloat {
		out = intConstant(make([]int64, len(v)), shape...)
		for i := range v {
			out.constant.Int64Data[i] = int64(v[i])
		}
	}
	r.counted[out.constant] = true // its source is already counted
	return out, nil
}

func (r *importer) constant(n *node) (*term, error) {
	if a := n.attribute("value"); a != nil && a.T != nil {
		return &term{constant: a.T}, nil
	}
	if a := n.attribute("value_int"); a != nil {
		return intConstant([]int64{a.GetI()}), nil
	}
	if a := n.attribute("value_ints"); a != nil {
		return intConstant(a.Ints, len(a.Ints)), nil
	}
	if a := n.attribute("value_float"); a != nil {
		return floatConstant([]float32{a.GetF()}), nil
	}
	return nil, errors.New("the constant has no numeric value")
}

func intConstant(data []int64, shape ...int) *term {
	return &term{constant: &onnxpb.TensorProto{DataType: int32(onnxpb.Int64), Dims: toInt64s(shape), Int64Data: data}}
}

func floatConstant(data []float32, shape ...int) *term {
	return &term{constant: &onnxpb.TensorProto{DataType: int32(onnxpb.Float), Dims: toInt64s(shape), FloatData: data}}
}

// dropout imports Dropout. Only models that were exported in training mode have a nonzero rate.
func (r *importer) dropout(n *node, x *term) (*term, error) {
	n.attribute("seed")
	rate := n.scalar(1, "ratio", 0)
	if rate == 0 {
		return x, nil
	}
	x, err := n.values(0)
	if err != nil {
		return nil, err
	}
	return r.signPreserving(nn.NewDropout(float64(rate)), moduleOf(n.Name), x.order, x.shape, x), nil
}

// weight adds a tensor to a layer.
func (r *importer) weight(layer, what string, data []float32, shape ...int) {
	r.weights = append(r.weights, checkpoint.Tensor{Name: layer + "/" + what, Shape: shape, Data: data})
}

// gemm is y = alpha·x·W + beta·b.
func (r *importer) gemm(n *node) (*term, error) {
	alpha, beta := n.number("alpha", 1), n.number("beta", 1)
	transB := n.integer("transB", 0) != 0
	if n.integer("transA", 0) != 0 {
		return nil, errors.New("transA is not supported")
	}
	w, shape := n.constant(1)
	if len(shape) == 2 && transB {
		w, shape = ndarray.Permute(w, shape, 1, 0), []int{shape[1], shape[0]}
	}
	w = scaled(w, alpha)
	out, err := r.dense(n, w, shape)
	if err != nil || !n.has(2) {
		return out, err
	}
	bias, _ := n.constant(2)
	if len(bias) == 1 {
		bias = slices.Repeat(bias, shape[1])
	}
	if len(bias) != shape[1] {
		return nil, fmt.Errorf("the bias has %d elements, expected %d", len(bias), shape[1])
	}
	r.addBias(out, scaled(bias, beta))
	return out, nil
}

func scaled(x []float32, factor float32) []float32 {
	if factor == 1 {
		return x
	}
	out := make([]float32, len(x))
	for i, v := range x {
		out[i] = float32(v * factor)
	}
	return out
}

func (r *importer) matMul(n *node) (*term, error) {
	w, shape := n.constant(1)
	return r.dense(n, w, shape)
}

// dense appends a dense layer without a bias, with weights [inputs, units].
func (r *importer) dense(n *node, w []float32, shape []int) (*term, error) {
	x, err := n.values(0)
	if err != nil {
		return nil, err
	}
	x = r.channelsLast(x)
	last := len(x.dims()) - 1
	if len(shape) != 2 || len(w) == 0 || x.dims()[last] != shape[0] {
		return nil, fmt.Errorf("input shape %v does not match weights of shape %v: the weights must apply to the last axis", x.dims(), shape)
	}
	l := nn.NewDense(shape[1], "linear")
	l.UseBias = false
	out := r.as(l, nameOf(n), plain, append(slices.Clone(x.dims()[:last]), shape[1]), x)
	r.weight(out.layer, "kernel", x.reorder(w, shape[1]), shape...)
	return out, nil
}

// addBias adds a bias to a layer that has none yet, and reports whether that was possible.
func (r *importer) addBias(t *term, bias []float32) bool {
	_, useBias := fusable(t.maker)
	if useBias == nil || *useBias || t.shape[len(t.shape)-1] != len(bias) {
		return false
	}
	*useBias = true
	r.weight(t.layer, "bias", bias, len(bias))
	return true
}

func (r *importer) batchNormalization(n *node, x *term) (*term, error) {
	n.integer("spatial", 1)
	n.integer("training_mode", 0)
	if (x.order == plain || x.order == viewed) && len(x.shape) > 1 {
		var err error
		if x, err = r.image(x); err != nil {
			return nil, err
		}
	}
	l := nn.NewBatchNormalization()
	l.Epsilon, l.Momentum = shortest(n.number("epsilon", 1e-5)), shortest(n.number("momentum", 0.9))
	return r.withVectors(n, x, l, x.dims()[0], "gamma", "beta", "moving_mean", "moving_variance")
}

// shortest returns the shortest decimal that rounds to the same float32: 0.1, not 0.10000000149011612.
func shortest(x float32) float64 {
	var v float64
	fmt.Sscan(fmt.Sprint(x), &v) // can't fail on the output of Sprint
	return v
}
