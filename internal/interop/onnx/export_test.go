package onnx

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

var update = flag.Bool("update", false, "rewrite testdata/graphs.txt")

// everyLayer has each kind of layer at least once, in models that still lack their last layers.
var everyLayer = []struct {
	input  []int
	layers string
}{
	{[]int{8, 8, 3}, `rescaling: {scale: 2}, normalization: {mean: 1, variance: 2}, zero_padding2d: {padding: 1}, cropping2d: {cropping: 1},
		conv2d: {filters: 4, kernel_size: 3, padding: same, dilation_rate: 2}, batch_normalization, prelu, depthwise_conv2d: {kernel_size: 2},
		separable_conv2d: {filters: 4, kernel_size: 2}, max_pooling2d, up_sampling2d, average_pooling2d: {pool_size: 3, strides: 1},
		conv2d_transpose: {filters: 4, kernel_size: 3, strides: 2}, spatial_dropout2d: {rate: 0.1}, leaky_relu: {name: a},
		global_max_pooling2d: {name: b}, global_average_pooling2d: {inputs: [a], name: c}, add: {inputs: [b, c], name: d},
		subtract: {inputs: [d, b], name: e}, multiply: {inputs: [e, b], name: f}, average: {inputs: [f, b], name: g},
		maximum: {inputs: [g, b], name: h}, concat: {inputs: [h, b]}, repeat_vector: {n: 2}, permute: {dims: [2, 1]}, global_max_pooling1d`},
	{[]int{12}, `embedding: {input_dim: 9, output_dim: 4}, position_embedding: {sequence_length: 12}, sine_position_encoding, zero_padding1d: {padding: 1},
		cropping1d: {cropping: 1}, conv1d: {filters: 4, kernel_size: 2, dilation_rate: 2}, separable_conv1d: {filters: 4, kernel_size: 2},
		max_pooling1d, up_sampling1d, average_pooling1d, lstm: {units: 2, return_sequences: true}, gru: {units: 2, return_sequences: true},
		simple_rnn: {units: 2, return_sequences: true}, spatial_dropout1d: {rate: 0.1},
		bidirectional: {layer: {lstm: {units: 2, return_sequences: true}}}, dropout: {rate: 0.1}, gelu, global_average_pooling1d`},
	{[]int{5}, `token_and_position_embedding: {vocabulary_size: 9, sequence_length: 8, embedding_dim: 4, position_offset: 2, mask_zero: true, name: a},
		transformer_decoder: {intermediate_dim: 8, num_heads: 2, rotary: 10000, normalization: rms_normalization}, shared: {layer: a, reverse: true},
		token_pooling: {mode: last}`},
	{[]int{5, 2, 4}, `rms_normalization: {zero_centered: true, name: a}, relative_position_bias: {num_heads: 2, name: b},
		dot_product_attention: {window: 2, inputs: [a, a, a, b]}, flatten`},
	{[]int{3}, `soft_clip, numeric_embedding: {features: [0, 2]}, numeric_embedding: {output_dim: 1, frequencies: 2}`},
	{[]int{2, 2, 4}, `patch_position_embedding, layer_normalization, layer_scale, reshape: {target_shape: [4, 5]}, flatten`},
}

// Layers and activations are added to package nn. Those that ONNX has no operators for need a function that says so.
func TestEveryLayerHasAConversion(t *testing.T) {
	exported := []string{"block", "multi_head_attention", "residual", "transformer_decoder", "transformer_encoder"} // as their parts
	for _, c := range everyLayer {
		snap := snapshotOf(t, "data: {synthetic: {samples: 9}}\nloss: mse\nmodel: ["+c.layers+", dense: {units: 1}]", c.input, nil)
		mustExport(t, snap, Options{Input: c.input})
		spec, _, err := network(snap, c.input)
		if err != nil {
			t.Fatal(err)
		}
		nodes, _, err := spec.Graph(c.input)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes[1:] {
			exported = append(exported, n.Layer.Kind())
		}
	}
	onlyInQwen35 := []string{"causal_conv1d", "gated_delta_rule", "slice"}
	for _, kind := range nn.LayerKinds() {
		if !slices.Contains(exported, kind) && !slices.Contains(onlyInQwen35, kind) {
			t.Errorf("layer %s: add it to everyLayer and to convert in layers.go, and run bench/onnx", kind)
		}
	}
	for _, function := range nn.Activations() {
		if activations[function] == nil {
			t.Errorf("activation %s: add a line in activations.go, and run bench/onnx", function)
		}
	}
}

// snapshotOf returns a checkpoint of a job with the weights that a run starts with.
func snapshotOf(t testing.TB, text string, input []int, how *dataset.Preprocess) *checkpoint.Snapshot {
	t.Helper()
	snap := snapshotFor(t, text, &dataset.Preprocessing{Input: input, Preprocess: how})
	if how == nil { // the data set has nothing to say
		snap.Data = nil
	}
	return snap
}

// snapshotFor is snapshotOf for samples that are described.
func snapshotFor(t testing.TB, text string, about *dataset.Preprocessing) *checkpoint.Snapshot {
	t.Helper()
	j, err := job.Parse("job", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	spec, err := j.NetworkFor(dataset.Info{Inputs: about.Inputs, Labels: about.Labels})
	if err != nil {
		t.Fatal(err)
	}
	network, err := build(spec, about.Input)
	if err != nil {
		t.Fatal(err)
	}
	params := make([]float32, network.NumParams())
	network.Init(1, params)
	snap := &checkpoint.Snapshot{Job: j.Canonical(), Data: about.Encode()}
	for _, p := range network.Tensors() {
		snap.Model = append(snap.Model, checkpoint.Tensor{Name: p.Name, Shape: p.Shape, Data: params[p.Off : p.Off+p.Len]})
	}
	return snap
}

func mustExport(t testing.TB, snap *checkpoint.Snapshot, o Options) *Model {
	t.Helper()
	m, err := Export(snap, o)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// The graphs of these models have been compared with dlnode's own outputs: see bench/onnx, which does it for all kinds of layers.
func TestGraphs(t *testing.T) {
	fill := 3.5
	table := &dataset.Preprocess{Table: &dataset.Columns{
		Columns: []dataset.Column{
			{Name: "age", Center: 38, Scale: 11, Read: &column.Reading{Fill: &fill}},
			{Name: "port", Names: []string{"Cherbourg", "Southampton"}},
		},
		Targets: []dataset.Column{{Name: "price", Center: 250000, Scale: 80000}},
	}}
	photo := &dataset.Preprocess{Image: &picture.Steps{Height: 8, Width: 6, Color: "rgb", Filter: "bilinear"}}
	var got strings.Builder
	for _, c := range []struct {
		name, model, loss string
		input             []int
		how               *dataset.Preprocess
	}{
		{"convolutions", `
  - conv2d: {filters: 4, kernel_size: 3, padding: same, strides: 2, activation: relu, name: a}
  - conv2d: {filters: 4, kernel_size: 3, padding: same, use_bias: false}
  - batch_normalization
  - add: {inputs: [a, batch_normalization]}
  - max_pooling2d
  - flatten
  - dense: {units: 2, activation: softmax}`, "categorical_crossentropy", []int{8, 6, 3}, photo},
		{"sequences with padding", `
  - embedding: {input_dim: 9, output_dim: 2, mask_zero: true}
  - bidirectional: {layer: {gru: {units: 3, return_sequences: true}}}
  - lstm: {units: 3}
  - dense: {units: 1, activation: sigmoid}`, "binary_crossentropy", []int{5}, nil},
		{"a transformer, with padding and adapters", `
  - token_and_position_embedding: {vocabulary_size: 9, sequence_length: 6, embedding_dim: 4, mask_zero: true}
  - transformer_decoder: {intermediate_dim: 8, num_heads: 2, normalize_first: true}
  - global_average_pooling1d
  - dense: {units: 1, activation: sigmoid}
lora: {rank: 2}`, "binary_crossentropy", []int{5}, nil},
		{"recurrent activations", `
  - lstm: {units: 3, activation: elu, return_sequences: true}
  - gru: {units: 3, activation: linear, return_sequences: true}
  - simple_rnn: {units: 2, activation: relu}`, "mean_squared_error", []int{5, 2}, nil},
		{"a table", `
  - dense: {units: 1}`, "mean_squared_error", []int{3}, table},
	} {
		text := "data: {synthetic: {samples: 9}}\nloss: " + c.loss + "\nmodel:" + c.model + "\n"
		m := mustExport(t, snapshotOf(t, text, c.input, c.how), Options{Input: c.input})
		fmt.Fprintf(&got, "-- %s\n%s\n", c.name, textOf(m))
	}
	const file = "testdata/graphs.txt"
	if *update {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got.String() != string(want) {
		t.Errorf("the graphs have changed. If bench/onnx finds no difference, rewrite them: go test ./internal/interop/onnx -run TestGraphs -update\n%s", got.String())
	}
}

// textOf writes a model with a line for each node.
func textOf(m *Model) string {
	var b strings.Builder
	shapes := map[string][]int64{}
	for _, c := range m.file.Graph.Initializer {
		shapes[c.Name] = c.Dims
	}
	for _, in := range m.Inputs {
		fmt.Fprintf(&b, "%s %s%v: %s\n", in.Name, in.Type, in.Shape, in.Content)
	}
	for _, n := range m.file.Graph.Node {
		var inputs []string
		for _, in := range n.Input {
			if shape, ok := shapes[in]; ok && !strings.HasPrefix(in, "constant/") {
				in += fmt.Sprint(shape)
			}
			inputs = append(inputs, in)
		}
		fmt.Fprintf(&b, "%s = %s(%s)", strings.Join(n.Output, ", "), n.OpType, strings.Join(inputs, ", "))
		for _, a := range n.Attribute {
			switch a.Type {
			case onnxpb.AttributeInt:
				fmt.Fprintf(&b, " %s=%d", a.Name, a.GetI())
			case onnxpb.AttributeInts:
				fmt.Fprintf(&b, " %s=%v", a.Name, a.Ints)
			case onnxpb.AttributeFloat:
				fmt.Fprintf(&b, " %s=%v", a.Name, a.GetF())
			case onnxpb.AttributeFloats:
				fmt.Fprintf(&b, " %s=%v", a.Name, a.Floats)
			case onnxpb.AttributeStrings:
				fmt.Fprintf(&b, " %s=%s", a.Name, a.Strings)
			case onnxpb.AttributeString:
				fmt.Fprintf(&b, " %s=%s", a.Name, a.S)
			}
		}
		b.WriteString("\n")
	}
	for _, out := range m.Outputs {
		fmt.Fprintf(&b, "%s%v: %s\n", out.Name, out.Shape, out.Content)
	}
	return b.String()
}

// Whatever the layers, nodes are in an order in which they can be computed, and every name has one value.
func TestValuesAreThereBeforeTheyAreUsed(t *testing.T) {
	longtest.Only(t)
	for _, f := range append(testjobs.Layers(), testjobs.Whole()...) {
		if strings.Contains(f.Name, "gated-delta-rule") { // it has no export
			continue
		}
		j, err := job.Parse(f.Name, f.Text)
		if err != nil {
			t.Fatal(err)
		}
		data, _, err := j.Data.(*dataset.Synthetic).Generate()
		if err != nil {
			t.Fatal(err)
		}
		input := data.Info().Input
		for _, opset := range []int{OldestOpset, DefaultOpset, NewestOpset} {
			m := mustExport(t, snapshotOf(t, string(f.Text), input, nil), Options{Input: input, Opset: opset})
			known := map[string]bool{"": true}
			define := func(name string) {
				if known[name] {
					t.Errorf("%s: %q has two values", f.Name, name)
				}
				known[name] = true
			}
			for _, in := range m.file.Graph.Input {
				define(in.Name)
			}
			for _, c := range m.file.Graph.Initializer {
				define(c.Name)
			}
			for _, n := range m.file.Graph.Node {
				for _, in := range n.Input {
					if !known[in] {
						t.Errorf("%s: %s takes %q, which is not there yet", f.Name, n.Name, in)
					}
				}
				for _, out := range n.Output {
					define(out)
				}
			}
			if !known["output"] {
				t.Errorf("%s: there is no output", f.Name)
			}
		}
	}
}

func TestModelsMayHaveSeveralInputsAndOutputs(t *testing.T) {
	m := mustExport(t, snapshotFor(t, `
data: {csv: {path: houses.csv, targets: [kind, price]}}
model:
  - dense: {units: 4, inputs: a}
  - dense: {units: 4, inputs: b, name: d}
  - add: {inputs: [dense, d]}
  - dense: {units: 2, activation: softmax, name: kind}
  - dense: {units: 1, inputs: add, name: price}
outputs:
  - {layer: kind, loss: sparse_categorical_crossentropy}
  - {layer: price, loss: mean_squared_error}
`, &dataset.Preprocessing{
		Input:  []int{5},
		Inputs: []dataset.Part{{Name: "a", Shape: []int{2}}, {Name: "b", Shape: []int{3}}},
		Labels: []dataset.Label{{Name: "kind", Len: 1, Classes: 2, ClassNames: []string{"flat", "house"}}, {Name: "price", Len: 1}},
	}), Options{})
	var got []string
	for _, in := range m.Inputs {
		got = append(got, fmt.Sprint(in.Name, in.Shape))
	}
	for _, out := range m.Outputs {
		got = append(got, fmt.Sprint(out.Name, out.Shape, out.Classes, ": ", out.Content))
	}
	want := []string{"a[2]", "b[3]", "kind[2] [flat house]: the probability of each class", "price[1] []: numbers"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if text := m.Python("m.onnx"); !strings.Contains(text, `x = {"a": numpy.zeros((1, 2), "float32"), "b": numpy.zeros((1, 3), "float32")}`) || !strings.Contains(text, ".run(None, x))") {
		t.Errorf("the program is\n%s", text)
	}
}

func TestTheFileDependsOnTheCheckpointAlone(t *testing.T) {
	snap := snapshotOf(t, string(testjobs.Layers()[0].Text), []int{60}, nil)
	slices.Reverse(snap.Model)
	a, err := mustExport(t, snap, Options{}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	slices.Reverse(snap.Model)
	b, err := mustExport(t, snap, Options{}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(a, b) {
		t.Error("the same checkpoint gave two files")
	}
	if _, err := onnxpb.Decode(a); err != nil {
		t.Error(err)
	}
}

func TestInvalidExportsAreRejected(t *testing.T) {
	dense := "data: {synthetic: {samples: 9}}\nloss: mean_squared_error\nmodel: [{dense: {units: 1}}]\n"
	conv := "data: {synthetic: {samples: 9}}\nloss: mean_squared_error\nmodel: [{conv2d: {filters: 1, kernel_size: 1}}, flatten, {dense: {units: 1}}]\n"
	if _, err := Export(snapshotOf(t, conv, []int{2, 2, 1}, nil), Options{}); !errors.Is(err, ErrShape) {
		t.Errorf("got %v, want %v", err, ErrShape)
	}
	snap := snapshotOf(t, dense, []int{3}, nil)
	for want, o := range map[string]Options{
		"opset: 12 is not allowed (want 13 to 23)": {Opset: 12},
		"input shape [4]: does not match the model in the checkpoint: tensor dense/kernel would need shape [4 1], but has shape [3 1]": {Input: []int{4}},
		"input shape [0]: input shape": {Input: []int{0}},
	} {
		if _, err := Export(snap, o); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// The versions are those of onnx.helper.find_min_ir_version_for, but at least 8.
func TestIRVersionSupportsTheOpset(t *testing.T) {
	snap := snapshotOf(t, "data: synthetic\nloss: mean_squared_error\nmodel: [{dense: {units: 2}}]\n", []int{3}, nil)
	for opset, want := range map[int]int64{13: 8, 18: 8, 19: 9, 20: 9, 21: 10, 22: 10, 23: 11} {
		file, err := mustExport(t, snap, Options{Input: []int{3}, Opset: opset}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		if m, err := onnxpb.Decode(file); err != nil || m.IrVersion != want {
			t.Errorf("opset %d: got IR version %d, %v, want %d", opset, m.GetIrVersion(), err, want)
		}
	}
}

func TestTheLayersOfQwen35AreRejectedByName(t *testing.T) {
	t.Parallel()
	for _, layer := range []string{"causal_conv1d: {kernel_size: 2}", "slice: {size: 1}", "layer_scale: {logarithmic: true}", "rotary_embedding: {max_wavelength: 10, dim: 2}"} {
		shape := "[4]"
		if strings.HasPrefix(layer, "rotary") {
			shape = "[1, 4]"
		}
		text := "data: {synthetic: {samples: 9}}\nmodel: [projection: {output_shape: " + shape + "}, " + layer + ", flatten, dense: {units: 1}]\nloss: mse"
		kind, _, _ := strings.Cut(layer, ":")
		_, err := Export(snapshotOf(t, text, []int{3, 2}, nil), Options{Input: []int{3, 2}})
		if err == nil || !strings.Contains(err.Error(), kind) || !strings.Contains(err.Error(), "can't be exported") {
			t.Errorf("%s: got the error %v", layer, err)
		}
	}
}

func TestRotaryTablesWithDifferentAttentionFactorsAreNotShared(t *testing.T) {
	t.Parallel()
	const rotary = "rotary_embedding: {max_wavelength: 10, scaling: {factor: 2, low_frequency_factor: 1, high_frequency_factor: 32, original_length: 8, yarn_attention: "
	graph := func(second string) string {
		text := "data: {synthetic: {samples: 9}}\nmodel: [projection: {output_shape: [1, 4]}, " + rotary + "2}}, " + rotary + second + "}}, flatten, dense: {units: 1}]\nloss: mse"
		return textOf(mustExport(t, snapshotOf(t, text, []int{3, 2}, nil), Options{Input: []int{3, 2}}))
	}
	if graph("2") == graph("3") {
		t.Error("the graph does not depend on the attention factor of the second layer")
	}
}

func TestRecurrentActivationsThatONNXLacksAreRejected(t *testing.T) {
	const text = "data: synthetic\nmodel: [bidirectional: {layer: {gru: {units: 2, activation: gelu}}}]\nloss: mse"
	_, err := Export(snapshotOf(t, text, []int{3, 2}, nil), Options{Input: []int{3, 2}})
	if err == nil || !strings.Contains(err.Error(), "activation: gelu can't be exported (use elu, ") {
		t.Errorf("got the error %v", err)
	}
}

func TestValuesFarFromZeroHaveFloat64Ports(t *testing.T) {
	t.Parallel()
	const model = "\ndata: synthetic\nmodel: [{dense: {units: 1}}]\nloss: mean_squared_error\noptimizer: sgd"
	for _, c := range []struct {
		version       int
		center        float64
		input, output string
	}{{14, 1.7e9, "float64", "float64"}, {14, 100, "float32", "float32"}, {12, 1.7e9, "float32", "float32"}} {
		array := &dataset.Array{
			Features: []tabular.Feature{{Center: c.center, Scale: 17}}, Float64: c.input == "float64",
			Targets: []dataset.Column{{Name: "y", Center: c.center, Scale: 17}},
		}
		snap := snapshotOf(t, fmt.Sprint("numerics: ", c.version, model), []int{1}, &dataset.Preprocess{Array: array})
		graph := mustExport(t, snap, Options{}).file.Graph
		typeOf := func(port *onnxpb.ValueInfoProto) string {
			return numpy[onnxpb.DataType(port.Type.TensorType.ElemType)]
		}
		if in, out := typeOf(graph.Input[0]), typeOf(graph.Output[0]); in != c.input || out != c.output {
			t.Errorf("%+v: the input is %s, and the output %s", c, in, out)
		}
	}
}
