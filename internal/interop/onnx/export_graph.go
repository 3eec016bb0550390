package onnx

import (
	"encoding/binary"
	"fmt"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// attribute is a parameter of an operator.
type attribute = onnxpb.AttributeProto

// graph is an ONNX graph under construction. Nodes and their outputs are named after their layer and operator, as in "conv2d/Relu".
type graph struct {
	*onnxpb.GraphProto
	opset int
	scope string // the current layer
	names        // of values
}

func newGraph(opset int) *graph {
	return &graph{GraphProto: &onnxpb.GraphProto{Name: "model"}, opset: opset, names: names{}}
}

// names counts how often each name was requested.
type names map[string]int

// unique returns name, with a numeric suffix if it is already in use.
func (n names) unique(name string) string {
	free := name
	for n[free] > 0 {
		free = fmt.Sprintf("%s_%d", name, n[name])
		n[name]++
	}
	n[free] = 1
	return free
}

// node appends an operator and returns the name of its output.
func (g *graph) node(op string, inputs []string, attributes ...*attribute) string {
	return g.nodeOf(1, op, inputs, attributes...)[0]
}

// nodeOf is node for an operator with several outputs.
func (g *graph) nodeOf(outputs int, op string, inputs []string, attributes ...*attribute) []string {
	n := &onnxpb.NodeProto{OpType: op, Input: inputs, Attribute: attributes}
	for range outputs {
		n.Output = append(n.Output, g.unique(g.scope+"/"+op))
	}
	n.Name = n.Output[0]
	g.Node = append(g.Node, n)
	return n.Output
}

// on is node for an operator without attributes.
func (g *graph) on(op string, inputs ...string) string { return g.node(op, inputs) }

// floats adds a float32 constant and returns its name.
func (g *graph) floats(name string, shape []int, data []float32) string {
	return g.constant(name, onnxpb.Float, shape, data)
}

// doubles adds a 1D float64 constant.
func (g *graph) doubles(name string, data ...float64) string {
	return g.constant(name, onnxpb.Double, []int{len(data)}, data)
}

// scalar adds a scalar constant.
func (g *graph) scalar(v float32) string {
	return g.floats(fmt.Sprintf("constant/%v", v), nil, []float32{v})
}

// ints adds a 1D int64 constant, such as a list of axes.
func (g *graph) ints(data ...int) string {
	return g.constant(fmt.Sprint("constant/", data), onnxpb.Int64, []int{len(data)}, toInt64s(data))
}

// constant adds an initializer, unless one of that name exists, and returns the name. data is a slice of the given element type.
func (g *graph) constant(name string, kind onnxpb.DataType, shape []int, data any) string {
	if g.names[name] == 0 {
		g.names[name] = 1
		raw, _ := binary.Append(nil, binary.LittleEndian, data) // can't fail for fixed-size elements
		g.Initializer = append(g.Initializer, &onnxpb.TensorProto{Name: name, DataType: int32(kind), Dims: toInt64s(shape), RawData: raw})
	}
	return name
}

// cast converts a value to another type.
func (g *graph) cast(x string, to onnxpb.DataType) string {
	return g.node("Cast", []string{x}, integer("to", int(to)))
}

// transpose reorders the axes of a value.
func (g *graph) transpose(x string, axes ...int) string {
	return g.node("Transpose", []string{x}, integers("perm", axes...))
}

// permute reorders the axes of each sample of a batch. They are counted from 1.
func (g *graph) permute(x string, axes []int) string {
	return g.transpose(x, append([]int{0}, axes...)...)
}

// reshape reshapes each sample of a batch.
func (g *graph) reshape(x string, sample ...int) string {
	return g.on("Reshape", x, g.ints(append([]int{-1}, sample...)...))
}

// result makes a value an output of the graph.
func (g *graph) result(value, name string, kind onnxpb.DataType, shape []int) {
	for _, n := range g.Node {
		for _, names := range [][]string{n.Input, n.Output} {
			for i := range names {
				if names[i] == value {
					names[i] = name
				}
			}
		}
	}
	g.Output = append(g.Output, port(name, kind, shape))
}

// port describes an input or output with a dynamic batch size.
func port(name string, kind onnxpb.DataType, sample []int) *onnxpb.ValueInfoProto {
	dims := []*onnxpb.TensorShapeProto_Dimension{{DimParam: "batch"}}
	for _, d := range sample {
		dims = append(dims, &onnxpb.TensorShapeProto_Dimension{DimValue: int64(d)})
	}
	return &onnxpb.ValueInfoProto{Name: name, Type: &onnxpb.TypeProto{
		TensorType: &onnxpb.TypeProto_Tensor{ElemType: int32(kind), Shape: &onnxpb.TensorShapeProto{Dim: dims}},
	}}
}

func integer(name string, v int) *attribute {
	return &attribute{Name: name, Type: onnxpb.AttributeInt, I: new(int64(v))}
}

func integers(name string, v ...int) *attribute {
	return &attribute{Name: name, Type: onnxpb.AttributeInts, Ints: toInt64s(v)}
}

func toInt64s(list []int) (out []int64) {
	for _, v := range list {
		out = append(out, int64(v))
	}
	return out
}

func number(name string, v float64) *attribute {
	return &attribute{Name: name, Type: onnxpb.AttributeFloat, F: new(float32(v))}
}

func str(name, v string) *attribute {
	return &attribute{Name: name, Type: onnxpb.AttributeString, S: []byte(v)}
}
