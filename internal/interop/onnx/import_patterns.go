package onnx

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// graphIndex finds the node or the constant behind each value of a graph.
type graphIndex struct {
	r         *importer
	producer  map[string]*onnxpb.NodeProto
	constants map[string]*onnxpb.TensorProto
}

func (r *importer) index() *graphIndex {
	g := &graphIndex{r, map[string]*onnxpb.NodeProto{}, map[string]*onnxpb.TensorProto{}}
	for _, t := range r.graph.Initializer {
		g.constants[t.Name] = t
	}
	for _, n := range r.graph.Node {
		for _, out := range n.Output {
			g.producer[out] = n
		}
		if n.OpType == "Constant" && len(n.Output) == 1 {
			if t, err := r.constant(inspect(n)); err == nil { // the conversion of the node reports the error
				g.constants[n.Output[0]] = t.constant
			}
		}
	}
	delete(g.producer, "")
	return g
}

// maxChain limits how many nodes are followed backwards from a value, because the graph may have a cycle.
const maxChain = 8

// source follows a value back through Identity nodes and casts to float32, which Keras inserts between most operators.
func (g *graphIndex) source(value string) string {
	for range maxChain {
		n := g.producer[value]
		if n == nil || len(n.Input) != 1 || n.OpType != "Identity" && !castsTo(n, floatType) {
			break
		}
		value = n.Input[0]
	}
	return value
}

// castsTo reports whether a node is a Cast to one of the types.
func castsTo(n *onnxpb.NodeProto, types ...onnxpb.DataType) bool {
	return n.OpType == "Cast" && slices.Contains(types, onnxpb.DataType(inspect(n).integer("to", 0)))
}

// elements returns the elements of a value if it is a readable constant with at most limit of them, and nil otherwise.
func (g *graphIndex) elements(value string, limit int) []float32 {
	t := g.constants[g.source(value)]
	if t == nil {
		return nil
	}
	if _, size, err := t.Shape(); err != nil || size > limit {
		return nil
	}
	v, err := t.Floats(g.r.files)
	if err != nil {
		return nil // the conversion of the node reports the error
	}
	return v
}

// A pattern matches the expression that computes a value. It returns one extension of b for each way in which it matches.
type pattern func(g *graphIndex, value string, b bindings) []bindings

// bindings maps the variables of a pattern to what they matched.
type bindings map[string]string

// with binds a variable. It returns nil if the variable is already bound to something else.
func (b bindings) with(name, value string) []bindings {
	if bound, ok := b[name]; ok && bound != value {
		return nil
	}
	extended := bindings{name: value}
	maps.Copy(extended, b)
	return []bindings{extended}
}

// variable matches any value, but the same one wherever the name appears.
func variable(name string) pattern {
	return func(g *graphIndex, value string, b bindings) []bindings { return b.with(name, g.source(value)) }
}

// parameter is like variable, but matches only a constant that is accepted by ok.
func parameter(name string, ok func(*onnxpb.TensorProto) bool) pattern {
	return func(g *graphIndex, value string, b bindings) []bindings {
		if t := g.constants[g.source(value)]; t == nil || !ok(t) {
			return nil
		}
		return variable(name)(g, value, b)
	}
}

// literal matches the scalar constant c.
func literal(c float64) pattern {
	return func(g *graphIndex, value string, b bindings) []bindings {
		if v := g.elements(value, 1); len(v) == 1 && math.Abs(float64(v[0])-c) < 1e-5 {
			return []bindings{b}
		}
		return nil
	}
}

// either matches what any of the patterns matches.
func either(patterns ...pattern) pattern {
	return func(g *graphIndex, value string, b bindings) (all []bindings) {
		for _, p := range patterns {
			all = append(all, p(g, value, b)...)
		}
		return all
	}
}

// call matches an operator whose inputs match the patterns.
func call(operator string, inputs ...pattern) pattern {
	return func(g *graphIndex, value string, b bindings) []bindings {
		n := g.producer[g.source(value)]
		if n == nil || n.OpType != operator || !isStandard(n) || len(n.Input) != len(inputs) {
			return nil
		}
		matches := []bindings{b}
		for i, p := range inputs {
			var next []bindings
			for _, b := range matches {
				next = append(next, p(g, n.Input[i], b)...)
			}
			matches = next
		}
		return matches
	}
}

// plus and times match a sum and a product, in either order.
func plus(a, b pattern) pattern  { return either(call("Add", a, b), call("Add", b, a)) }
func times(a, b pattern) pattern { return either(call("Mul", a, b), call("Mul", b, a)) }

// timesAll matches a product of three factors, in any order.
func timesAll(a, b, c pattern) pattern {
	return either(times(times(a, b), c), times(times(a, c), b), times(times(b, c), a))
}

// toInteger matches a cast to an integer type that can hold any index.
func toInteger(x pattern) pattern {
	return func(g *graphIndex, value string, b bindings) []bindings {
		if n := g.producer[g.source(value)]; n == nil || !castsTo(n, indexTypes...) {
			return nil
		}
		return call("Cast", x)(g, value, b)
	}
}

// meanOf matches a mean that keeps the one axis that it reduces. It binds the variable "axis" to the number of that axis.
func meanOf(x pattern) pattern {
	return func(g *graphIndex, value string, b bindings) (all []bindings) {
		n := g.producer[g.source(value)]
		if n == nil || n.OpType != "ReduceMean" || !isStandard(n) || len(n.Input) == 0 || inspect(n).integer("keepdims", 1) == 0 {
			return nil
		}
		axes := inspect(n).attribute("axes").GetInts()
		if v := g.elements(n.Input[len(n.Input)-1], 1); len(n.Input) == 2 && len(v) == 1 {
			axes = []int64{int64(v[0])}
		}
		if len(axes) != 1 {
			return nil
		}
		for _, b := range b.with("axis", strconv.FormatInt(axes[0], 10)) {
			all = append(all, x(g, n.Input[0], b)...)
		}
		return all
	}
}
