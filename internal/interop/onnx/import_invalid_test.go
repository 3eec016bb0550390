package onnx

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// encode returns the file of a graph with an input of images, 2×4×4, that gives the value "y".
func encode(t testing.TB, nodes ...*onnxpb.NodeProto) []byte {
	t.Helper()
	g := &onnxpb.GraphProto{
		Node:   nodes,
		Input:  []*onnxpb.ValueInfoProto{port("x", floatType, []int{2, 4, 4})},
		Output: []*onnxpb.ValueInfoProto{port("y", floatType, []int{2})},
		Initializer: []*onnxpb.TensorProto{
			{Name: "w", DataType: int32(floatType), Dims: []int64{2, 2, 3, 3}, FloatData: make([]float32, 36)},
			{Name: "short", DataType: int32(floatType), Dims: []int64{2, 2, 3, 3}, FloatData: make([]float32, 5)},
			{Name: "many", DataType: int32(floatType), Dims: []int64{1 << 20, 1 << 20, 3, 3}},
			{Name: "half", DataType: int32(floatType), FloatData: []float32{0.5}},
			{Name: "slopes", DataType: int32(floatType), Dims: []int64{3}, FloatData: make([]float32, 3)},
			{Name: "twice", DataType: int32(onnxpb.Int64), Dims: []int64{4}, Int64Data: []int64{1, 2, 8, 8}},
			{Name: "index1", DataType: int32(onnxpb.Int64), Dims: []int64{1}, Int64Data: []int64{1}},
			{Name: "index2", DataType: int32(onnxpb.Int64), Dims: []int64{1}, Int64Data: []int64{2}},
			{Name: "sizes", DataType: int32(onnxpb.Int64), Dims: []int64{3}, Int64Data: []int64{-1, 3, 5}},
		},
	}
	file, err := proto.Marshal(&onnxpb.ModelProto{IrVersion: 8, Graph: g, OpsetImport: []*onnxpb.OperatorSetIdProto{{Version: 17}}})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func op(kind, out, in string, attributes ...*attribute) *onnxpb.NodeProto {
	return &onnxpb.NodeProto{Name: "n", OpType: kind, Input: strings.Fields(in), Output: []string{out}, Attribute: attributes}
}

func TestUnsupportedGraphsAreRejectedWithTheCause(t *testing.T) {
	pooled := op("GlobalAveragePool", "y", "a")
	for want, nodes := range map[string][]*onnxpb.NodeProto{
		"unsupported ONNX operators: CumSum (2), STFT (1), other.Relu (1); the first is node \"n\"\nChange this part of the model": {
			op("CumSum", "a", "x"), op("CumSum", "b", "a"), op("STFT", "c", "b"), {OpType: "Relu", Domain: "other", Input: []string{"c"}, Output: []string{"y"}},
		},
		`node "n", Relu: input 0, "a", is undefined: it is missing, or the graph has a cycle`: {op("Relu", "b", "a"), op("Relu", "a", "b"), op("Add", "y", "a b")},
		`input 0, "nowhere", is undefined`:                                 {op("Relu", "y", "nowhere")},
		`value "x" is defined twice`:                                       {op("Relu", "x", "x"), op("Relu", "y", "x")},
		`the output "y" does not depend on the input`:                      {op("Identity", "y", "w")},
		"the attribute surprise is not supported":                          {op("Relu", "a", "x", integer("surprise", 1)), pooled},
		`constant "short": the data has 5 elements, but shape`:             {op("Conv", "a", "x short"), pooled},
		`constant "many": the data has 0 elements, but shape`:              {op("Conv", "a", "x many"), pooled},
		"strides is [0 1], expected 2 integers between 1 and 4096":         {op("Conv", "a", "x w", integers("strides", 0, 1)), pooled},
		"pads is [0 0 0 1000000], expected 4 integers between 0 and 4096":  {op("Conv", "a", "x w", integers("pads", 0, 0, 0, 1000000)), pooled},
		"2 input channels do not match 2 groups":                           {op("Conv", "a", "x w", integer("group", 2)), pooled},
		"kernel size [3 3] is larger than the input of shape":              {op("Conv", "a", "x w", integers("dilations", 2, 2)), pooled},
		"unsupported padding [1 0 1 0]":                                    {op("MaxPool", "a", "x", integers("kernel_shape", 2, 2), integers("pads", 1, 0, 1, 0)), pooled},
		"target shape [3 5] does not match input shape [2 4 4]":            {op("Reshape", "y", "x sizes")},
		"unsupported parameters [0.2 0.5]: hard_sigmoid requires":          {op("HardSigmoid", "a", "x"), pooled},
		"unsupported range [0.5, 3.4028235e+38]":                           {op("Clip", "a", "x half"), pooled},
		"the output must be a vector per sample, got shape [2 4 4]":        {op("Relu", "y", "x")},
		"unsupported scales for input shape [2 4 4]: [0.5]":                {op("Resize", "a", "x half"), pooled},
		"nearest with pixel repetition, or mode linear with half_pixel":    {op("Resize", "a", "x half half twice", str("mode", "cubic")), pooled},
		"output_padding is [-1 0], expected 2 integers between 0 and 4096": {op("ConvTranspose", "a", "x w", integers("output_padding", -1, 0)), pooled},
		"output_padding: [0, 1]":                                           {op("ConvTranspose", "a", "x w", integers("output_padding", 0, 1)), pooled},
		"sample shape [-4 -4 2] is empty or too large":                     {op("ConvTranspose", "a", "x w", integers("pads", 5, 5, 5, 5)), pooled},
		"unsupported normalization of shape [2 4 4] from axis 1":           {op("LayerNormalization", "a", "x w", integer("axis", 1)), pooled},
		"a cast to INT64 changes the values":                               {op("Cast", "a", "x", integer("to", 7)), pooled},
		"keep_aspect_ratio_policy must be stretch":                         {op("Resize", "a", "x half half twice", str("keep_aspect_ratio_policy", "not_larger")), pooled},
		"the model computes with the batch size":                           {op("Shape", "s", "x", integer("end", 1)), op("Div", "a", "x s"), pooled},
		"mixes the batch axis with other axes":                             {list("s", 4, -1), op("Reshape", "y", "x s")},
		"the batch must be the first axis":                                 {op("Transpose", "a", "x", integers("perm", 1, 0, 2, 3)), pooled},
		"only the first or last step of a sequence can be selected":        {op("Gather", "a", "x index1", integer("axis", 2)), pooled},
		"in PyTorch, set batch_first=True":                                 {op("LSTM", "y", "x w w")},
		"unsupported repeats [1 2 8 8]":                                    {op("Tile", "a", "x twice"), pooled},
		"division by zero":                                                 {list("zero", 0), op("Div", "s", "index1 zero"), op("Reshape", "y", "x s")},
		"input shape [2 4 4] does not match slopes of shape [1 1 3]":       {op("PRelu", "a", "x slopes"), pooled},
		"unsupported slice of shape [2 4 4] along axes [1]":                {op("Slice", "a", "x index1 index2 index1"), pooled},
		"the slice of shape [2 4 4] is empty":                              {op("Slice", "a", "x index1 index1 index2"), pooled},
		"input 1 is missing":                                               {op("Conv", "y", "x")},
	} {
		_, err := Import(encode(t, nodes...), nil, ImportOptions{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v\nwant an error with %s", err, want)
		}
	}
}

// A small file may describe a large model: then it is rejected before there is one.
func TestSmallFilesDontBecomeLargeModels(t *testing.T) {
	for want, node := range map[string]func(i int) *onnxpb.NodeProto{
		"the model has 50000 nodes, at most 4096":                   func(i int) *onnxpb.NodeProto { return op("Relu", fmt.Sprint(i+1), fmt.Sprint(i)) },
		`constant "square": too many layers share the same weights`: func(i int) *onnxpb.NodeProto { return op("MatMul", fmt.Sprint(i+1), fmt.Sprint(i)+" square") },
	} {
		g := &onnxpb.GraphProto{
			Input:       []*onnxpb.ValueInfoProto{port("0", floatType, []int{1000})},
			Output:      []*onnxpb.ValueInfoProto{port("4000", floatType, []int{1000})},
			Initializer: []*onnxpb.TensorProto{{Name: "square", DataType: int32(floatType), Dims: []int64{1000, 1000}, RawData: make([]byte, 4e6)}},
		}
		if strings.Contains(want, "nodes") {
			g.Output[0].Name = "50000"
		}
		for i := range 50000 {
			g.Node = append(g.Node, node(i))
		}
		file, err := proto.Marshal(&onnxpb.ModelProto{IrVersion: 8, Graph: g})
		if err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err = Import(file, nil, ImportOptions{})
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %s", err, want)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > 200<<20 {
			t.Errorf("rejecting %d bytes took %d bytes of memory", len(file), used)
		}
	}
}

// A file of ten gigabytes takes no time and no memory, whatever its beginning.
func TestHugeFilesAreRejectedUnread(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(64 << 20))
	path := filepath.Join(t.TempDir(), "huge.onnx")
	for size, want := range map[int64]string{10 << 30: "the ONNX size limit is 2147483647 bytes", 2 << 29: "not an ONNX file"} {
		for _, start := range []string{"", "\x08\x08\x3a\xff\xff\xff\xff\x07"} {
			if err := os.WriteFile(path, []byte(start), 0o644); err != nil {
				t.Fatal(err)
			}
			if err := os.Truncate(path, size); err != nil {
				t.Fatal(err)
			}
			if _, err := ReadFile(path); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%d bytes: got %v, want an error with %q", size, err, want)
			}
		}
	}
}

// Bytes of real models change, and nothing panics.
func TestCorruptFilesAreImportedOrRejected(t *testing.T) {
	const seed = 1
	random := rand.New(rand.NewPCG(seed, 0))
	for _, f := range testjobs.Whole() {
		j, err := job.Parse(f.Name, f.Text)
		if err != nil {
			t.Fatal(err)
		}
		data, _, err := j.Data.(*dataset.Synthetic).Generate()
		if err != nil {
			t.Fatal(err)
		}
		file, err := mustExport(t, snapshotOf(t, string(f.Text), data.Info().Input, nil), Options{Input: data.Info().Input}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		imported := 0
		for range *corruptions {
			bad := slices.Clone(file)
			for range 1 + random.IntN(3) {
				bad[random.IntN(1+random.IntN(1+random.IntN(len(bad))))] = byte(random.IntN(256)) // mostly in the nodes, which come first
			}
			if _, err := Import(bad, nil, ImportOptions{}); err == nil {
				imported++
			}
		}
		if imported == *corruptions {
			t.Errorf("%s: no corruption was found in %d files", f.Name, imported)
		}
	}
}

var corruptions = flag.Int("corruptions", 100, "files of each model in TestCorruptFilesAreImportedOrRejected")

// Whatever is in a file, it is imported or rejected.
func FuzzImport(f *testing.F) {
	pool := op("GlobalAveragePool", "y", "b")
	f.Add(encode(f, op("Conv", "a", "x w", integers("pads", 1, 1, 1, 1)), op("Relu", "b", "a"), pool))
	f.Add(encode(f, op("Transpose", "a", "x", integers("perm", 0, 2, 3, 1)), op("Transpose", "b", "a", integers("perm", 0, 3, 1, 2)), pool))
	f.Add(encode(f, op("Shape", "a", "x"), op("Gather", "c", "a sizes"), op("Concat", "d", "c sizes", integer("axis", 0)), op("Reshape", "y", "x d")))
	f.Add(encode(f, op("MaxPool", "a", "x", integers("kernel_shape", 3, 3), integers("strides", 2, 2), integer("ceil_mode", 1)), op("Mul", "b", "a half"), pool))
	f.Add(encode(f, op("Flatten", "a", "x"), op("Unsqueeze", "b", "a", integers("axes", 1)), op("Squeeze", "c", "b", integers("axes", 1)), op("Softmax", "y", "c")))
	f.Add(encode(f, op("ConvTranspose", "a", "x w", integers("strides", 2, 2), integers("pads", 1, 0, 0, 1)), op("Slice", "b", "a index1 index2 index2"), pool))
	f.Add(encode(f, op("Resize", "a", "x half half twice"), op("PRelu", "b", "a half"), pool))
	f.Add(encode(f, op("Transpose", "a", "x", integers("perm", 0, 2, 3, 1)), op("LayerNormalization", "c", "a slopes"), op("Transpose", "b", "c", integers("perm", 0, 3, 1, 2)), pool))
	fuzz.Large.Run(f, func(t *testing.T, file []byte) {
		m, err := Import(file, nil, ImportOptions{})
		if err == nil && len(m.Layers) == 0 {
			t.Error("a model without layers")
		}
	})
}
