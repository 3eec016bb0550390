package onnx

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// outputsOf returns what a model with several outputs computes of samples, all outputs of a sample one after the other.
func outputsOf(t *testing.T, spec nn.Spec, input []int, weights []checkpoint.Tensor, x []float32) []float32 {
	t.Helper()
	network, err := build(spec, input)
	if err != nil {
		t.Fatal(err)
	}
	params := make([]float32, network.NumParams())
	for _, p := range network.Tensors() {
		w, _ := checkpoint.Find(weights, p.Name)
		copy(params[p.Off:], w.Data)
	}
	n := len(x) / network.InputLen()
	return slices.Clone(network.NewWorkspace(n).Forward(params, &nn.Batch{N: n, X: x}, nn.Key{}, false))
}

func TestModelsOfSeveralInputsAndOutputsRoundTrip(t *testing.T) {
	const text = `
data: {csv: {path: houses.csv, pictures: photo, size: [4, 6], targets: [kind, price]}}
model:
  - conv2d: {filters: 4, kernel_size: 3, activation: relu, inputs: photo}
  - global_average_pooling2d
  - dense: {units: 4, inputs: table, name: d}
  - add: {inputs: [global_average_pooling2d, d]}
  - dense: {units: 3, activation: softmax, name: kind}
  - dense: {units: 1, inputs: add, name: price}
outputs:
  - {layer: kind, loss: sparse_categorical_crossentropy}
  - {layer: price, loss: mean_squared_error}
`
	about := &dataset.Preprocessing{
		Input:  []int{4*6*3 + 5},
		Inputs: []dataset.Part{{Name: "photo", Shape: []int{4, 6, 3}}, {Name: "table", Shape: []int{5}}},
		Labels: []dataset.Label{{Name: "kind", Len: 1, Classes: 3}, {Name: "price", Len: 1}},
	}
	snap := snapshotFor(t, text, about)
	file, err := mustExport(t, snap, Options{}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	m, err := Import(file, nil, ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	made := m.Job("houses", "weights.safetensors", "run")
	j, err := job.Parse("job", []byte(made))
	if err != nil {
		t.Fatalf("%v\n%s", err, made)
	}
	for _, line := range []string{
		"data: {csv: {path: data.csv, pictures: [photo], size: [4, 6], color: rgb, targets: [kind, price]}} # replace with your data: a table with 5 features in addition to images",
		"  - {layer: kind, target: kind, loss: sparse_categorical_crossentropy, metrics: [accuracy]}",
		"  - {layer: price, target: price, loss: mean_squared_error}",
	} {
		if !strings.Contains(made, line+"\n") {
			t.Errorf("the job is missing %s\n%s", line, made)
		}
	}
	x := make([]float32, 2*about.Input[0])
	for i := range x {
		x[i] = float32(rand.NormFloat64())
	}
	info := dataset.Info{Inputs: about.Inputs, Labels: about.Labels}
	theirs, err := job.Parse("job", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	before, err := theirs.NetworkFor(info)
	if err != nil {
		t.Fatal(err)
	}
	after, err := j.NetworkFor(info)
	if err != nil {
		t.Fatal(err)
	}
	want, got := outputsOf(t, before, about.Input, snap.Model, x), outputsOf(t, after, m.Input, m.Weights, x)
	if d := furthest(want, got); !(d < 1e-5) || len(got) != 8 {
		t.Errorf("the outputs differ by %.1e of their scale: %v, want %v", d, got, want)
	}
}
