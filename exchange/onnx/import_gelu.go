package onnx

import (
	"math"

	"github.com/dlnode/dlnode/exchange/internal/onnxpb"
)

// findGelus replaces the pattern x/2·(1 + erf(x/√2)), which older opsets use, with a Gelu node. Nodes that only the pattern used
// become dead.
func (r *importer) findGelus() {
	g := &graphIndex{r, map[string]*onnxpb.NodeProto{}, map[string][]*onnxpb.NodeProto{}, map[string]*onnxpb.TensorProto{}}
	for _, t := range r.graph.Initializer {
		g.constants[t.Name] = t
	}
	for _, n := range r.graph.Node {
		for _, out := range n.Output {
			g.producer[out] = n
		}
		for _, in := range n.Input {
			g.consumers[in] = append(g.consumers[in], n)
		}
	}
	for _, n := range r.graph.Node {
		if n.OpType != "Erf" || len(n.Input) != 1 || len(n.Output) != 1 {
			continue
		}
		x := g.otherInput(n.Input[0], "Div", math.Sqrt2)
		if x == "" {
			x = g.otherInput(n.Input[0], "Mul", 1/math.Sqrt2)
		}
		if last := g.halfTimes(x, g.only(n.Output[0])); last != nil && x != "" {
			last.OpType, last.Input, last.Attribute = "Gelu", []string{x}, nil
		}
	}
}

// graphIndex records the producer and the consumers of each value.
type graphIndex struct {
	r         *importer
	producer  map[string]*onnxpb.NodeProto
	consumers map[string][]*onnxpb.NodeProto

	constants map[string]*onnxpb.TensorProto
}

// only returns the single consumer of a value if that is a binary operator, or nil.
func (g *graphIndex) only(value string) *onnxpb.NodeProto {
	if all := g.consumers[value]; len(all) == 1 && len(all[0].Input) == 2 && len(all[0].Output) == 1 {
		return all[0]
	}
	return nil
}

// halfTimes follows erf through the addition of 1 and the multiplications by x and 1/2, in any order, and returns the last node.
func (g *graphIndex) halfTimes(x string, add *onnxpb.NodeProto) *onnxpb.NodeProto {
	if add == nil || g.otherInput(add.Output[0], "Add", 1) == "" {
		return nil
	}
	value, half, times := add.Output[0], false, false
	for !half || !times {
		n := g.only(value)
		if n == nil || n.OpType != "Mul" {
			return nil
		}
		other := n.Input[0]
		if other == value {
			other = n.Input[1]
		}
		switch {
		case other == x && !times:
			times = true
		case g.is(other, 0.5) && !half:
			half = true
		case g.otherInput(other, "Mul", 0.5) == x && !half && !times:
			half, times = true, true
		default:
			return nil
		}
		value = n.Output[0]
	}
	return g.producer[value]
}

// otherInput returns x if value is computed as op(x, c), and "" otherwise.
func (g *graphIndex) otherInput(value, op string, c float64) string {
	n := g.producer[value]
	switch {
	case n == nil || n.OpType != op || len(n.Input) != 2:
	case g.is(n.Input[1], c):
		return n.Input[0]
	case g.is(n.Input[0], c) && op != "Div":
		return n.Input[1]
	}
	return ""
}

// is reports whether a value is the scalar constant c.
func (g *graphIndex) is(value string, c float64) bool {
	t := g.constants[value]
	if n := g.producer[value]; n != nil && n.OpType == "Constant" {
		if made, err := g.r.constant(&node{NodeProto: n, r: g.r, read: map[string]bool{}}); err == nil {
			t = made.constant
		}
	}
	if t == nil {
		return false
	}
	if _, size, err := t.Shape(); err != nil || size != 1 {
		return false
	}
	v, err := t.Floats(g.r.files)
	return err == nil && len(v) == 1 && math.Abs(float64(v[0])-c) < 1e-5
}
