package onnx

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"google.golang.org/protobuf/proto"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/job"
)

// exported reads a file that testdata/exported.py wrote.
func exported(t *testing.T, name string) []byte {
	t.Helper()
	file, err := os.ReadFile(filepath.Join("testdata", "exported", name+".onnx"))
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func kindsOf(m *Imported) string {
	var kinds []string
	for _, l := range m.Layers {
		kinds = append(kinds, l.Kind())
	}
	return strings.Join(kinds, " ")
}

// exportedLayers lists the layers of the files that PyTorch's default exporter and Keras wrote.
var exportedLayers = map[string]string{
	"keras_tensorflow_cnn":       "rescaling rescaling conv2d rescaling rescaling max_pooling2d flatten dense",
	"keras_tensorflow_conv1d":    "conv1d max_pooling1d zero_padding1d conv1d global_average_pooling1d dense",
	"keras_tensorflow_embedding": "embedding global_average_pooling1d dense",
	"keras_tensorflow_layernorm": "dense layer_normalization dense",
	"keras_tensorflow_lstm":      "lstm dense",
	"keras_tensorflow_mlp":       "dense rescaling rescaling dense dense",
	"keras_tensorflow_upsample":  "up_sampling2d up_sampling2d depthwise_conv2d average_pooling2d global_max_pooling2d dense",
	"keras_torch_cnn":            "rescaling rescaling conv2d rescaling rescaling rescaling max_pooling2d flatten dense",
	"keras_torch_conv1d":         "conv1d max_pooling1d zero_padding1d conv1d global_average_pooling1d dense",
	"keras_torch_mlp":            "dense rescaling rescaling rescaling dense dense",
	"keras_torch_upsample":       "up_sampling2d up_sampling2d zero_padding2d depthwise_conv2d average_pooling2d global_max_pooling2d dense",
	"torch_bigru":                "bidirectional token_pooling dense",
	"torch_bilstm":               "bidirectional bidirectional reshape token_pooling reshape token_pooling concat dense",
	"torch_convnext":             "conv2d layer_normalization depthwise_conv2d layer_normalization dense dense rescaling add depthwise_conv2d layer_normalization dense dense rescaling add global_average_pooling2d reshape layer_normalization flatten dense",
	"torch_dynamic_batch":        "conv2d reshape global_average_pooling1d dense",
	"torch_embedding":            "embedding global_average_pooling1d dense",
	"torch_embedding_conv":       "embedding conv1d global_max_pooling1d dense",
	"torch_generator":            "dense reshape permute batch_normalization conv2d_transpose reshape dense token_pooling",
	"torch_gru":                  "gru gru dense",
	"torch_lstm":                 "lstm dense",
	"torch_maxpool":              "conv2d average_pooling2d global_max_pooling2d dense",
	"torch_maxpool1d":            "conv1d reshape global_max_pooling2d dense",
	"torch_mlp":                  "dense layer_normalization activation dense",
	"torch_pool1d":               "conv1d max_pooling1d average_pooling1d reshape global_average_pooling2d dense",
	"torch_rms":                  "dense rms_normalization dense",
	"torch_squeeze":              "dense",
	"torch_unflatten":            "reshape permute conv2d flatten dense",
	"torch_unsqueeze":            "reshape conv1d flatten dense",
	"torch_upsample":             "up_sampling2d conv2d up_sampling2d conv2d_transpose flatten dense",
	"torch_view":                 "conv2d max_pooling2d flatten dense",
}

func TestExportedModelsComputeWhatONNXRuntimeDoes(t *testing.T) {
	for name, want := range exportedLayers {
		t.Run(name, func(t *testing.T) {
			file := exported(t, name)
			m, err := Import(file, nil, ImportOptions{Loss: "mean_squared_error"})
			if err != nil {
				t.Fatal(err)
			}
			if got := kindsOf(m); got != want {
				t.Errorf("the layers are %q, want %q", got, want)
			}
			model, err := onnxpb.Decode(file)
			if err != nil {
				t.Fatal(err)
			}
			var recorded struct{ X, Y []float32 }
			if err := json.Unmarshal([]byte(model.MetadataProps["recorded"]), &recorded); err != nil {
				t.Fatal(err)
			}
			j, err := job.Parse(name, []byte(m.Job("name", "weights.safetensors", "")))
			if err != nil {
				t.Fatal(err)
			}
			spec, err := j.Network()
			if err != nil {
				t.Fatal(err)
			}
			if got := run(t, spec.Layers, m.Input, m.Weights, recorded.X); len(got) != len(recorded.Y) || !(furthest(recorded.Y, got) < 1e-5) {
				t.Errorf("the output is %v, want %v", got, recorded.Y)
			}
		})
	}
}

// Nodes of exported models get other operators, inputs and attributes, and nothing panics.
func TestMiswiredGraphsAreImportedOrRejected(t *testing.T) {
	const seed = 1
	t.Log("seed", seed)
	random, kinds := rand.New(rand.NewPCG(seed, 0)), slices.Sorted(maps.Keys(operators))
	for _, name := range slices.Sorted(maps.Keys(exportedLayers)) {
		good := exported(t, name)
		for range *corruptions / 10 {
			m, err := onnxpb.Decode(good)
			if err != nil {
				t.Fatal(err)
			}
			for range 1 + random.IntN(2) {
				n, other := m.Graph.Node[random.IntN(len(m.Graph.Node))], m.Graph.Node[random.IntN(len(m.Graph.Node))]
				switch values := slices.Concat(other.Input, other.Output, []string{""}); random.IntN(4) {
				case 0:
					n.OpType = kinds[random.IntN(len(kinds))]
				case 1:
					n.Attribute = other.Attribute
				case 2:
					n.OpType, n.Attribute = other.OpType, other.Attribute
				case 3:
					if len(n.Input) > 0 {
						n.Input[random.IntN(len(n.Input))] = values[random.IntN(len(values))]
					}
				}
			}
			file, err := proto.Marshal(m)
			if err != nil {
				t.Fatal(err)
			}
			if m, err := Import(file, nil, ImportOptions{}); err == nil && len(m.Layers) == 0 {
				t.Errorf("%s became a model without layers", name)
			}
		}
	}
}

func TestGroupNormalizationIsRejected(t *testing.T) {
	_, err := Import(exported(t, "torch_norms"), nil, ImportOptions{})
	if want := `unsupported ONNX operators: InstanceNormalization (1); the first is node "node_`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %s", err, want)
	}
}

func TestRecurrentSettingsAreRejectedByName(t *testing.T) {
	for want, change := range map[string]func(n *onnxpb.NodeProto){
		"direction must be":          func(n *onnxpb.NodeProto) { inspect(n).attribute("direction").S = []byte("reverse") },
		"the activations must be":    func(n *onnxpb.NodeProto) { inspect(n).attribute("activations").Strings[1] = []byte("Relu") },
		"the attribute clip":         func(n *onnxpb.NodeProto) { n.Attribute = append(n.Attribute, number("clip", 1)) },
		"sequence_lens":              func(n *onnxpb.NodeProto) { n.Input[lengths] = n.Input[1] },
		"initial state must be zero": func(n *onnxpb.NodeProto) { n.Input[initialState] = n.Input[1] },
		"additional output":          func(n *onnxpb.NodeProto) { n.Output[0], n.Output[2] = n.Output[2], n.Output[0] },
	} {
		m, err := onnxpb.Decode(exported(t, "keras_tensorflow_lstm"))
		if err != nil {
			t.Fatal(err)
		}
		change(m.Graph.Node[slices.IndexFunc(m.Graph.Node, isRecurrent)])
		file, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Import(file, nil, ImportOptions{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %s", err, want)
		}
	}
}

// dlnode loads pixels divided by 255. A file that does the same must not divide them again, however it writes the division.
func TestPixelsAreDividedOnce(t *testing.T) {
	constant := func(v float64) *onnxpb.NodeProto { return op("Constant", "c", "", number("value_float", v)) }
	for _, c := range []struct {
		nodes             []*onnxpb.NodeProto
		layers, note, job string
	}{
		{[]*onnxpb.NodeProto{constant(255), op("Div", "a", "x c")}, "", "this is omitted", "data.npz, scale: 255}"},
		{[]*onnxpb.NodeProto{constant(1. / 255), op("Mul", "a", "c x")}, "", "this is omitted", "data.npz, scale: 255}"},
		{[]*onnxpb.NodeProto{constant(255), op("Div", "b", "x c"), op("Div", "a", "b c")}, "rescaling ", "this is omitted", "data.npz, scale: 255}"},
		{[]*onnxpb.NodeProto{constant(127.5), op("Div", "a", "x c")}, "rescaling ", "expects pixels from 0 to 255", "# - rescaling: {scale: 255}"},
	} {
		m, err := Import(encode(t, append(c.nodes, op("Conv", "d", "a w"), op("GlobalAveragePool", "y", "d"))...), nil, ImportOptions{Loss: "mean_squared_error"})
		if err != nil {
			t.Fatal(err)
		}
		text := m.Job("name", "weights.safetensors", "")
		if kindsOf(m) != c.layers+"conv2d global_average_pooling2d" || len(m.Notes) != 1 || !strings.Contains(m.Notes[0], c.note) || !strings.Contains(text, c.job) {
			t.Errorf("%v: the job is\n%s", c.nodes, text)
		}
	}
}

func TestExternalDataMayBeInTheCacheOfDVC(t *testing.T) {
	dir, object := t.TempDir(), ".dvc/cache/5e/"+strings.Repeat("5e", 15)
	if err := os.CopyFS(dir, fstest.MapFS{object: {Data: []byte("tensors")}, "model/m.onnx": {}}); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(dir, "model", "m.data")
	if err := os.Symlink(filepath.Join(dir, object), link); err != nil {
		t.Skip(err)
	}
	if _, err := os.Readlink(link); err != nil { // Wine creates none, and reports no error
		t.Skip(err)
	}
	files, err := ExternalData(filepath.Join(dir, "model", "m.onnx"))
	if err != nil {
		t.Fatal(err)
	}
	if data, err := fs.ReadFile(files, "m.data"); string(data) != "tensors" {
		t.Errorf("got %q, %v", data, err)
	}
}

// The cache of the Hugging Face Hub has links to blobs. Other links must stay in the model's directory.
func TestExternalDataFollowsTheLinkOfTheModel(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"blobs/1": {}, "blobs/2": {Data: []byte("tensors")}, "snapshot/plain.onnx": {}, "other": {}}); err != nil {
		t.Fatal(err)
	}
	for link, target := range map[string]string{"m.onnx": "../blobs/1", "m.data": "../blobs/2", "outside": "../other"} {
		if err := os.Symlink(filepath.FromSlash(target), filepath.Join(dir, "snapshot", link)); err != nil {
			t.Skip(err)
		}
	}
	for _, c := range [][3]string{{"m.onnx", "m.data", "tensors"}, {"m.onnx", "outside", "outside of the model's"}, {"plain.onnx", "m.data", "outside of the model's"}} {
		files, err := ExternalData(filepath.Join(dir, "snapshot", c[0]))
		if err != nil {
			t.Fatal(err)
		}
		if data, err := fs.ReadFile(files, c[1]); !strings.Contains(fmt.Sprint(string(data), err), c[2]) {
			t.Errorf("%v: got %q, %v", c, data, err)
		}
	}
}
