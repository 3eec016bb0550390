package onnx

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

func list(name string, v ...int) *onnxpb.NodeProto {
	return op("Constant", name, "", integers("value_ints", v...))
}

// The nodes are those of torch.onnx.export(dynamo=False) for ZeroPad2d((0, 1, 2, 3)): left, right, above, below.
func TestPaddingIsConstantFolded(t *testing.T) {
	zero := &attribute{Name: "value",
		T: &onnxpb.TensorProto{DataType: int32(onnxpb.Int64), Dims: []int64{1}, Int64Data: []int64{0}}}
	file := encode(t,
		list("own", 0, 1, 2, 3), list("two", 2), list("rank", 4), op("Shape", "length", "own"), op("Mul", "all", "rank two"), op("Sub", "more", "all length"),
		op("ConstantOfShape", "others", "more", zero), op("Concat", "pads", "own others", integer("axis", 0)),
		list("pairs", -1, 2), op("Reshape", "rows", "pads pairs"),
		list("last", -1), list("end", -1<<62), list("first", 0), op("Slice", "back", "rows last end first last"),
		op("Transpose", "turned", "back", integers("perm", 1, 0)), op("Reshape", "flat", "turned last"), op("Cast", "borders", "flat", integer("to", 7)),
		op("Pad", "padded", "x borders"), op("Conv", "c", "padded w"), op("GlobalAveragePool", "y", "c"))
	m, err := Import(file, nil, ImportOptions{Loss: "mean_squared_error"})
	if err != nil {
		t.Fatal(err)
	}
	if l, ok := m.Layers[0].(*nn.ZeroPadding2D); !ok || l.Padding != (nn.Borders{{2, 3}, {0, 1}}) {
		t.Errorf("the first layer is %+v", m.Layers[0])
	}
}

func TestIndicesAreThoseOfPython(t *testing.T) {
	for _, c := range []struct {
		length, start, end, step int
		want                     []int
	}{
		{5, 0, 1 << 62, 1, []int{0, 1, 2, 3, 4}},
		{5, -2, 5, 1, []int{3, 4}},
		{5, 1, -1, 2, []int{1, 3}},
		{5, -1, -1 << 62, -1, []int{4, 3, 2, 1, 0}},
		{5, 9, 1, -2, []int{4, 2}},
		{5, 0, 5, 1 << 62, []int{0}},
		{5, 3, 3, 1, nil},
		{0, 0, 5, 1, nil},
	} {
		if got := indices(c.length, c.start, c.end, c.step); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

// A gate for each channel, as in squeeze-and-excitation. Programs add the axes for height and width one by one.
func TestChannelsGetGates(t *testing.T) {
	file := encode(t,
		op("Conv", "c", "x w"), op("ReduceMax", "most", "c", integers("axes", 2, 3), integer("keepdims", 0)), op("Sigmoid", "gate", "most"),
		list("end", -1), op("Unsqueeze", "tall", "gate end"), op("Unsqueeze", "wide", "tall end"),
		op("Mul", "gated", "c wide"), op("GlobalAveragePool", "mean", "gated"),
		op("Squeeze", "less", "mean end"), op("Squeeze", "logits", "less end"), op("LogSoftmax", "y", "logits", integer("axis", 1)))
	m, err := Import(file, nil, ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var kinds []string
	for _, l := range m.Layers {
		kinds = append(kinds, l.Kind())
	}
	if want := []string{"conv2d", "global_max_pooling2d", "activation", "multiply", "global_average_pooling2d", "activation"}; !slices.Equal(kinds, want) {
		t.Errorf("the layers are %v, want %v", kinds, want)
	}
	if len(m.Notes) != 1 || m.Loss != "sparse_categorical_crossentropy" {
		t.Errorf("loss %s, notes %q", m.Loss, m.Notes)
	}
}
