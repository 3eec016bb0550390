package onnx

import (
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// run returns what layers with weights compute of samples.
func run(t testing.TB, layers []nn.LayerSpec, input []int, weights []checkpoint.Tensor, x []float32) []float32 {
	t.Helper()
	network, err := build(nn.Spec{Layers: layers}, input)
	if err != nil {
		t.Fatal(err)
	}
	params := make([]float32, network.NumParams())
	for _, p := range network.Tensors() {
		w, ok := checkpoint.Find(weights, p.Name)
		if !ok || !slices.Equal(w.Shape, p.Shape) {
			t.Fatalf("%s has the shape %v, want %v", p.Name, w.Shape, p.Shape)
		}
		copy(params[p.Off:], w.Data)
	}
	n := len(x) / network.InputLen()
	w := network.NewWorkspace(n)
	return slices.Clone(w.Forward(params, &nn.Batch{N: n, X: x}, nn.Key{}, false))
}

// furthest returns the greatest difference, divided by the greatest value.
func furthest(a, b []float32) float64 {
	var largest, scale float64
	for i := range a {
		largest = max(largest, math.Abs(float64(a[i]-b[i])))
		scale = max(scale, math.Abs(float64(a[i])))
	}
	return largest / scale
}

// oneWay matches the names of models that are exported with known operators, but can't be imported.
var oneWay = regexp.MustCompile("attention|bidirectional|lora|transformer|position")

// What is exported and imported again computes the same. That also tests both without another framework.
func TestModelsRoundTrip(t *testing.T) {
	longtest.Only(t)
	same := 0
	for _, f := range append(testjobs.Layers(), testjobs.Whole()...) {
		if strings.Contains(string(f.Text), "gated_delta_rule") { // see TestTheLayersOfQwen35AreRejectedByName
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
		snap := snapshotOf(t, string(f.Text), input, nil)
		for _, w := range snap.Model {
			for i := range w.Data {
				w.Data[i] += rand.Float32() / 8 // biases and statistics, too
			}
		}
		file, err := mustExport(t, snap, Options{Input: input}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		m, err := Import(file, nil, ImportOptions{})
		if err != nil && (strings.Contains(err.Error(), "unsupported ONNX operators") || oneWay.MatchString(f.Name)) {
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", f.Name, err)
			continue
		}
		spec, err := j.Network()
		if err != nil {
			t.Fatal(err)
		}
		x := make([]float32, 3*volume(input))
		for i := range x {
			x[i] = float32(rand.NormFloat64())
			if l, ok := m.Layers[0].(*nn.Embedding); ok {
				x[i] = float32(rand.IntN(l.InputDim))
			}
		}
		want, got := run(t, spec.Layers, input, snap.Model, x), run(t, m.Layers, m.Input, m.Weights, x)
		if d := furthest(want, got); !(d < 1e-5) {
			t.Errorf("%s: outputs differ by %.1e of their scale", f.Name, d)
		}
		same++
	}
	if same < 100 {
		t.Errorf("%d models came back, want at least 100", same)
	}
}
