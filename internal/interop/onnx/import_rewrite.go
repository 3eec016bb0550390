package onnx

import (
	"math"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// Exporters write some layers as expressions of many nodes. Before the conversion, the last node of each such expression is replaced
// with one operator that computes the same value. Nodes that only the expression used become dead.

// rule replaces the last node of an expression. apply may leave the node unchanged.
type rule struct {
	expression pattern
	apply      func(g *graphIndex, n *onnxpb.NodeProto, b bindings)
}

// rewrite applies the first matching rule to each node. It starts at the outputs, so that the largest expression is found first.
func (r *importer) rewrite() {
	g, rules := r.index(), slices.Concat(activationRules(), normalizationRules(), gatherRules())
	for _, n := range slices.Backward(r.graph.Node) {
		if isRecurrent(n) {
			g.dropZeroStates(n)
		}
		if len(n.Output) != 1 || g.producer[g.source(n.Output[0])] != n {
			continue
		}
		for _, rule := range rules {
			if matches := rule.expression(g, n.Output[0], nil); len(matches) > 0 {
				rule.apply(g, n, matches[0])
				break
			}
		}
	}
}

// replace turns a node into another operator.
func replace(n *onnxpb.NodeProto, operator string, inputs []string, attributes ...*attribute) {
	n.OpType, n.Input, n.Attribute = operator, inputs, attributes
}

// activationRules find GELU, which has an operator only since opset 20.
func activationRules() []rule {
	x, one := variable("x"), literal(1)
	overRoot2 := func(x pattern) pattern {
		return either(call("Div", x, literal(math.Sqrt2)), times(x, literal(1/math.Sqrt2)))
	}
	exact := either(plus(one, call("Erf", overRoot2(x))), call("Erfc", overRoot2(call("Neg", x))))
	cube := either(call("Pow", x, literal(3)), times(x, times(x, x)))
	approximate := plus(one, call("Tanh", times(literal(math.Sqrt(2/math.Pi)), plus(x, times(literal(0.044715), cube)))))
	gelu := func(factor pattern, approximation string) rule {
		return rule{timesAll(literal(0.5), x, factor), func(_ *graphIndex, n *onnxpb.NodeProto, b bindings) {
			replace(n, "Gelu", []string{b["x"]}, str("approximate", approximation))
		}}
	}
	return []rule{gelu(exact, "none"), gelu(approximate, "tanh")}
}

// normalizationRules find layer normalization and RMS normalization.
func normalizationRules() []rule {
	isRow := func(t *onnxpb.TensorProto) bool {
		return !slices.ContainsFunc(t.Dims[:max(0, len(t.Dims)-1)], func(d int64) bool { return d != 1 })
	}
	x, gamma, beta := variable("x"), parameter("gamma", isRow), parameter("beta", isRow)
	square := func(x pattern) pattern { return either(call("Mul", x, x), call("Pow", x, literal(2))) }
	normalized := func(x, variance pattern) pattern {
		root := call("Sqrt", plus(variance, parameter("epsilon", isRow)))
		return either(times(call("Div", x, root), gamma), timesAll(x, either(call("Reciprocal", root), call("Div", literal(1), root)), gamma))
	}
	centered := call("Sub", x, meanOf(x))
	variance := meanOf(square(centered))
	corrected := call("Max", call("Sub", variance, square(meanOf(centered))), literal(0)) // Keras subtracts the rounding error of the mean
	layer := normalized(centered, either(variance, corrected))
	as := func(operator string) func(*graphIndex, *onnxpb.NodeProto, bindings) {
		return func(g *graphIndex, n *onnxpb.NodeProto, b bindings) {
			axis, err := strconv.Atoi(b["axis"])
			if epsilon := g.elements(b["epsilon"], 1); err == nil && len(epsilon) == 1 {
				replace(n, operator, present(b["x"], b["gamma"], b["beta"]), integer("axis", axis), number("epsilon", float64(epsilon[0])))
			}
		}
	}
	return []rule{
		{either(plus(layer, beta), layer), as("LayerNormalization")},
		{normalized(x, meanOf(square(x))), as("RMSNormalization")},
	}
}

// gatherRules simplify the uses of Gather that correspond to a layer.
func gatherRules() []rule {
	x, index := variable("x"), parameter("index", isInteger)
	// Keras casts token IDs and counts negative ones from the end. An embedding layer rejects the IDs for which this matters.
	ids := either(toInteger(x), x)
	negative, shifted := call("Less", ids, literal(0)), plus(ids, parameter("size", isInteger))
	wrapped := either(plus(times(toInteger(negative), shifted), times(toInteger(call("Not", negative)), ids)), call("Where", negative, shifted, ids))
	table := parameter("table", func(t *onnxpb.TensorProto) bool { return !isInteger(t) })
	return []rule{
		{call("Gather", table, either(wrapped, toInteger(wrapped), ids)), func(_ *graphIndex, n *onnxpb.NodeProto, b bindings) { n.Input[1] = b["x"] }},
		{call("Gather", call("Reshape", x, literal(-1)), index), (*graphIndex).gatherInOrder},
		{call("Gather", x, index), (*graphIndex).gatherState},
	}
}

// gatherInOrder replaces a Gather of all elements in their order with a Reshape. PyTorch writes as_strided in this way.
func (g *graphIndex) gatherInOrder(n *onnxpb.NodeProto, b bindings) {
	index := g.elements(b["index"], maxState)
	for i, v := range index {
		if v != float32(i) {
			return
		}
	}
	if shape := toInts(g.constants[b["index"]].Dims); len(index) > 0 && len(shape) > 1 {
		replace(n, "Reshape", []string{b["x"]}, integers("shape", shape...))
	}
}

// gatherState makes a Gather from the concatenated states of stacked recurrent layers read the state of one layer.
func (g *graphIndex) gatherState(n *onnxpb.NodeProto, b bindings) {
	stack, index := g.producer[b["x"]], g.elements(b["index"], 1)
	if stack == nil || stack.OpType != "Concat" || len(index) != 1 || inspect(stack).integer("axis", 0) != 0 || inspect(n).integer("axis", 0) != 0 {
		return
	}
	var states []string // one entry per direction
	for _, in := range stack.Input {
		p := g.producer[in]
		if p == nil || !isRecurrent(p) || slices.Index(p.Output, in) != 1 {
			return
		}
		states = append(states, slices.Repeat([]string{in}, inspect(p).directions())...)
	}
	i := int(index[0])
	if i < -len(states) || i >= len(states) {
		return
	}
	i = (i + len(states)) % len(states)
	direction := intConstant([]int64{int64(i - slices.Index(states, states[i]))}, toInts(g.constants[b["index"]].Dims)...).constant
	direction.Name = n.Output[0] + "/direction"
	g.r.graph.Initializer = append(g.r.graph.Initializer, direction)
	n.Input = []string{states[i], direction.Name}
}

// maxState is the maximum number of elements of an initial state or a list of indices that a rule reads.
const maxState = 1 << 18

// dropZeroStates removes the initial states of a recurrent node that are zero, which is the default.
func (g *graphIndex) dropZeroStates(n *onnxpb.NodeProto) {
	for i := initialState; i < min(len(n.Input), peepholes); i++ {
		if g.isZero(n.Input[i]) {
			n.Input[i] = ""
		}
	}
}

// isZero reports whether all elements of a value are known to be zero.
func (g *graphIndex) isZero(value string) bool {
	for range maxChain {
		n := g.producer[value]
		if n != nil && n.OpType == "ConstantOfShape" {
			fill := inspect(n).attribute("value").GetT()
			if fill == nil {
				return true
			}
			v, err := fill.Floats(g.r.files)
			return err == nil && slices.Equal(v, []float32{0})
		}
		if n == nil || len(n.Input) == 0 || !slices.Contains([]string{"Cast", "Expand", "Gather", "Identity", "Reshape", "Slice", "Squeeze", "Tile", "Unsqueeze"}, n.OpType) {
			break
		}
		value = n.Input[0]
	}
	v := g.elements(value, maxState)
	return len(v) > 0 && slices.Min(v) == 0 && slices.Max(v) == 0
}
