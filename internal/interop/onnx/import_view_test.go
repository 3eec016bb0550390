package onnx

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// chain is a graph under construction, with the value of its last node for one sample.
type chain struct {
	nodes []*onnxpb.NodeProto
	last  string
	dims  []int
	data  []float32
}

func (c *chain) add(kind, others string, attributes ...*attribute) {
	out := fmt.Sprint("v", len(c.nodes))
	c.nodes, c.last = append(c.nodes, op(kind, out, c.last+" "+others, attributes...)), out
}

func (c *chain) ints(v ...int) string {
	name := fmt.Sprint("c", len(c.nodes))
	c.nodes = append(c.nodes, list(name, v...))
	return name
}

// grow appends a random operator that moves elements, or that requires a layout.
func (c *chain) grow(random *rand.Rand) {
	switch rank := len(c.dims); random.IntN(6) {
	case 0:
		c.dims = slices.Repeat([]int{1}, 1+random.IntN(4))
		for _, factor := range []int{2, 2, 3} {
			c.dims[random.IntN(len(c.dims))] *= factor
		}
		c.add("Reshape", c.ints(append([]int{0}, c.dims...)...))
	case 1:
		axes, perm, dims := random.Perm(rank), []int{0}, []int{}
		for _, axis := range axes {
			perm, dims = append(perm, axis+1), append(dims, c.dims[axis])
		}
		c.data, c.dims = ndarray.Permute(c.data, c.dims, axes...), dims
		c.add("Transpose", "", integers("perm", perm...))
	case 2:
		axis := random.IntN(rank + 1)
		c.dims = slices.Insert(c.dims, axis, 1)
		c.add("Unsqueeze", c.ints(axis+1))
	case 3:
		if rank == 2 || rank == 3 {
			c.add("MaxPool", "", integers("kernel_shape", slices.Repeat([]int{1}, rank-1)...))
		}
	case 4:
		c.add("Relu", "") // the elements are positive
	case 5:
		c.add("Max", c.last)
	}
}

func TestShapeOperatorsKeepTheOrderOfONNX(t *testing.T) {
	const seed, size = 1, 12
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	x, identity := make([]float32, size), make([]float32, size*size)
	for i := range x {
		x[i], identity[i*size+i] = float32(i+1), 1
	}
	for range 300 {
		c := &chain{last: "x", dims: []int{size}, data: x}
		for range 10 {
			c.grow(random)
		}
		c.add("Flatten", "")
		c.add("MatMul", "identity")
		file, err := proto.Marshal(&onnxpb.ModelProto{IrVersion: 8, Graph: &onnxpb.GraphProto{
			Node:        c.nodes,
			Input:       []*onnxpb.ValueInfoProto{port("x", floatType, []int{size})},
			Output:      []*onnxpb.ValueInfoProto{port(c.last, floatType, []int{size})},
			Initializer: []*onnxpb.TensorProto{{Name: "identity", DataType: int32(floatType), Dims: []int64{size, size}, FloatData: identity}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		m, err := Import(file, nil, ImportOptions{Loss: "mean_squared_error"})
		if err != nil {
			t.Fatalf("%v: %v", c.nodes, err)
		}
		if got := run(t, m.Layers, m.Input, m.Weights, x); !slices.Equal(got, c.data) {
			t.Fatalf("%v became %s: got %v, want %v", c.nodes, kindsOf(m), got, c.data)
		}
	}
}
