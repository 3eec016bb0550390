package fit

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

func build(t *testing.T, input []int, outputs int, layers ...nn.LayerSpec) *nn.Model {
	t.Helper()
	m, err := nn.Build(nn.Spec{Layers: layers, Loss: "mean_squared_error"}, input, nn.Target{Len: outputs})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func open(t *testing.T, path string) *weights.File {
	t.Helper()
	f, err := weights.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() }) // only read from
	return f
}

// normalization returns one with PyTorch's epsilon.
func normalization() *nn.BatchNormalization {
	l := nn.NewBatchNormalization()
	l.Epsilon = 1e-5
	return l
}

func layerNormalization() *nn.LayerNormalization {
	l := nn.NewLayerNormalization()
	l.Epsilon = 1e-5
	return l
}

func sequences(l *nn.LSTM) *nn.LSTM {
	l.ReturnSequences = true
	return l
}

// recorded has what models of PyTorch and Keras compute, from testdata/models.py.
var recorded = map[string]struct {
	input, outputs int // input is an index of shapes
	rename         []Rule
	layers         func() []nn.LayerSpec
}{
	"torch image": {0, 3, []Rule{{"0", "conv2d"}, {"1", "batch_normalization"}, {"5", "dense"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewConv2D(4, nn.Pair{3, 3}, "linear"), normalization(), nn.NewActivation("relu"), nn.NewMaxPooling2D(nn.Pair{2, 1}),
			nn.NewFlatten(), nn.NewDropout(0.5), nn.NewDense(3, "linear")}
	}},
	"torch convolutions": {0, 5 * 4 * 2, []Rule{{"0", "depthwise_conv2d"}, {"1", "prelu"}, {"2", "conv2d"}, {"3", "conv2d_transpose"}}, func() []nn.LayerSpec {
		each, slopes, groups := nn.NewDepthwiseConv2D(nn.Pair{3, 3}, "linear"), nn.NewPReLU(), nn.NewConv2D(4, nn.Pair{1, 1}, "linear")
		each.DepthMultiplier, slopes.SharedAxes, groups.Groups = 2, []int{1, 2}, 2
		return []nn.LayerSpec{each, slopes, groups, nn.NewConv2DTranspose(2, nn.Pair{2, 2}, "linear"), nn.NewFlatten()}
	}},
	"torch row": {4, 8 * 4, []Rule{{"*", "conv1d.*"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewConv1D(4, 2, "linear"), nn.NewFlatten()}
	}},
	"torch square": {1, 4, []Rule{{"0", "dense"}, {"2", "layer_normalization"}, {"3", "dense_1"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewDense(4, "tanh"), layerNormalization(), nn.NewDense(4, "linear")}
	}},
	"torch lstm": {2, 2, []Rule{{"rnn", "lstm"}, {"out", "dense"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewLSTM(4), nn.NewDense(2, "linear")}
	}},
	"torch gru": {3, 2, []Rule{{"words", "embedding"}, {"rnn", "gru"}, {"out", "dense"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewEmbedding(7, 3), nn.NewGRU(4), nn.NewDense(2, "linear")}
	}},
	"torch both_ways": {2, 2, []Rule{{"rnn", "bidirectional"}, {"out", "dense"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewBidirectional(nn.NewGRU(4)), nn.NewDense(2, "linear")}
	}},
	"torch two_layers": {2, 2, []Rule{{"rnn", "lstm"}, {"out", "dense"}}, func() []nn.LayerSpec {
		second := nn.NewLSTM(4)
		second.Name = "lstm_l1"
		return []nn.LayerSpec{sequences(nn.NewLSTM(4)), second, nn.NewDense(2, "linear")}
	}},
	"torch vector": {0, 3, []Rule{{"0", "conv2d"}, {"2", "batch_normalization"}, {"3", "dense"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewConv2D(4, nn.Pair{3, 3}, "linear"), nn.NewFlatten(), normalization(), nn.NewDense(3, "linear")}
	}},
	"torch steps": {4, 3, []Rule{{"0", "conv1d"}, {"3", "dense"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewConv1D(4, 2, "linear"), nn.NewMaxPooling1D(2), nn.NewFlatten(), nn.NewDense(3, "linear")}
	}},
	"torch joined": {0, 3, []Rule{{"conv", "conv2d"}, {"out", "dense"}}, func() []nn.LayerSpec {
		data, both := nn.NewFlatten(), nn.NewConcat()
		data.Inputs, both.Inputs = "input", nn.NamesOf("flatten", "flatten_1")
		return []nn.LayerSpec{nn.NewConv2D(2, nn.Pair{3, 3}, "linear"), nn.NewFlatten(), data, both, nn.NewDense(3, "linear")}
	}},
	"torch generator": {1, 4 * 3 * 3, []Rule{{"0", "dense"}, {"1", "batch_normalization"}, {"4", "conv2d_transpose"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewDense(24, "linear"), normalization(), nn.NewActivation("relu"), nn.NewReshape(3, 2, 4),
			nn.NewConv2DTranspose(3, nn.Pair{2, 2}, "linear"), nn.NewFlatten()}
	}},
	"keras keras_image": {0, 3, nil, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewConv2D(4, nn.Pair{3, 3}, "linear"), nn.NewBatchNormalization(), nn.NewFlatten(), nn.NewDense(3, "linear")}
	}},
	"keras keras_both_ways": {2, 2, []Rule{{"dense_1", "dense"}}, func() []nn.LayerSpec {
		return []nn.LayerSpec{nn.NewBidirectional(sequences(nn.NewLSTM(4))), nn.NewGRU(3), nn.NewDense(2, "linear")}
	}},
}

var shapes = [][]int{{6, 5, 3}, {4}, {5, 3}, {5}, {9, 3}}

func TestOutputsMatchTheSourceFramework(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/models.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases map[string]struct {
		File string
		X, Y []float32
	}
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	if len(cases) != len(recorded) {
		t.Errorf("%d models are recorded, %d tested", len(cases), len(recorded))
	}
	for name, c := range recorded {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want := cases[name]
			m := build(t, shapes[c.input], c.outputs, c.layers()...)
			f := open(t, "testdata/models/"+want.File)
			p, err := New(m, shapes[c.input], f, Options{Rename: c.rename})
			if err != nil {
				t.Fatal(err)
			}
			if p.Params() != m.NumParams() || len(withoutCounters(p.Unused)) > 0 {
				t.Errorf("not all is taken: %v", p.Lines())
			}
			params := make([]float32, m.NumParams())
			if err := p.Load(f, params); err != nil {
				t.Fatal(err)
			}
			got := m.NewWorkspace(2).Forward(params, &nn.Batch{N: 2, X: want.X, Y: make([]float32, 2*c.outputs)}, nn.Key{}, false)
			for i, y := range want.Y {
				if !(math.Abs(float64(got[i]-y)) < 1e-5) {
					t.Fatalf("output %d is %v, want %v", i, got[i], y)
				}
			}
		})
	}
}

func TestMismatchesAreReported(t *testing.T) {
	t.Parallel()
	f := open(t, "testdata/models/square.pt")
	named := func(name string, units int) *nn.Dense {
		l := nn.NewDense(units, "linear")
		l.Name = name
		return l
	}
	plain := named("3", 4)
	plain.UseBias = false
	for _, c := range []struct {
		name, want string
		layers     []nn.LayerSpec
		o          Options
	}{
		{"other names", "are 0, 2, 3; the model's layers are dense, dense_1 (use matching names", []nn.LayerSpec{nn.NewDense(4, "relu"), nn.NewDense(4, "linear")}, Options{}},
		{"another shape", "layer 3: shape mismatch: 3.weight is [4 4] in the file, but 3/kernel of shape [4 5] needs [5 4]", []nn.LayerSpec{named("0", 4), named("3", 5)}, Options{}},
		{"no shape fits", "loaded from the file: layer 3: shape mismatch: 3.weight is [4 4]", []nn.LayerSpec{named("3", 5)}, Options{SkipMismatch: true}},
		{"a bias too many", "unexpected tensor 3.bias [4] in the file", []nn.LayerSpec{plain}, Options{}},
		{"a rule about nothing", "weights.rename: fc: the file has no such layer or tensor", []nn.LayerSpec{named("0", 4)}, Options{Rename: []Rule{{"fc", "0"}}}},
		{"a layer that is not there", "weights.layers: 7*: the model has no such layer", []nn.LayerSpec{named("0", 4)}, Options{Layers: []string{"0", "7*"}}},
	} {
		m := build(t, []int{4}, c.layers[len(c.layers)-1].(*nn.Dense).Units, c.layers...)
		if p, err := New(m, []int{4}, f, c.o); err == nil {
			t.Errorf("%s: no error, but %v", c.name, p.Lines())
		} else if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.name, err, c.want)
		}
	}
}

// The last layer has other classes, and one is left out.
func TestUnloadedLayersKeepTheirValues(t *testing.T) {
	t.Parallel()
	f := open(t, "testdata/models/square.pt")
	first, norm, last := nn.NewDense(4, "tanh"), layerNormalization(), nn.NewDense(5, "linear")
	first.Name, norm.Name, last.Name = "0", "2", "3"
	m := build(t, []int{4}, 5, first, norm, last)
	p, err := New(m, []int{4}, f, Options{SkipMismatch: true, Layers: []string{"0", "3"}})
	if err != nil {
		t.Fatal(err)
	}
	params := slices.Repeat([]float32{9}, m.NumParams())
	if err := p.Load(f, params); err != nil {
		t.Fatal(err)
	}
	for i, x := range params {
		if kept := x == 9; kept != (i >= 20) { // 16 weights and 4 biases of layer 0
			t.Errorf("parameter %d is %v", i, x)
		}
	}
	want := []string{
		"1 of 3 layers load 20 of 53 parameters from the file",
		"randomly initialized: 2 (not listed in weights.layers), 3 (shape mismatch: 3.weight is [4 4] in the file, but 3/kernel of shape [4 5] needs [5 4])",
		"unused tensors in the file: 2.weight, 2.bias, 3.weight, 3.bias",
	}
	if got := p.Lines(); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestNamesOfLayers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		tensor string
		rules  []Rule
		want   name
	}{
		{"layer1.0.conv1.weight", nil, name{"layer1.0.conv1", "", "weight"}},
		{"sequential/dense/kernel", nil, name{"dense", "", "kernel"}},
		{"params/Conv_0/kernel", []Rule{{"Conv_*", "conv*"}}, name{"conv0", "", "kernel"}},
		{"lstm/lstm_cell/bias", nil, name{"lstm", "", "bias"}},
		{"m/both/backward_gru/gru_cell/bias", nil, name{"both", "backward", "bias"}},
		{"forward_pass/kernel", nil, name{"forward_pass", "", "kernel"}},
		{"rnn.weight_ih_l1_reverse", []Rule{{"rnn", "a"}}, name{"a_l1", "backward", "weight_ih"}},
		{"module.fc.weight", []Rule{{"module.*", "*"}}, name{"fc", "", "weight"}},
		{"layer1.0.conv1.weight", []Rule{{"layer*.*", "block*_*"}}, name{"block1_0.conv1", "", "weight"}},
		{"layer1.0.conv1.weight", []Rule{{"layer*.*.conv*", "b*.*.c*"}}, name{"b1.0.c1", "", "weight"}},
		{"onnx::MatMul_20", []Rule{{"onnx::MatMul_20", "dense/kernel"}}, name{"dense", "", "kernel"}},
		{"weight", []Rule{{"weight", "dense.weight"}}, name{"dense", "", "weight"}},
		{"a.weight", []Rule{{"a", "*"}}, name{"", "", "weight"}},
	} {
		if got, _ := renamed(c.tensor, c.rules, make([]bool, len(c.rules))); got != c.want {
			t.Errorf("%s becomes %+v, want %+v", c.tensor, got, c.want)
		}
	}
}

func TestTheLongestRuleCounts(t *testing.T) {
	t.Parallel()
	file := []weights.Tensor{{Name: "layer1.conv1.weight"}, {Name: "layer1.bn.weight"}}
	parts, err := rename(file, []Rule{{"layer*", "block*"}, {"layer*.conv*", "c*_*"}}, nil)
	if err != nil || len(parts["c1_1"]) != 1 || len(parts["block1.bn"]) != 1 {
		t.Errorf("%+v, %v", parts, err)
	}
}
