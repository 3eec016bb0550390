package onnx

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/job"
)

// Each of these models takes images with the channels last, as those of Keras do. Only later operators say so, or none.
func TestChannelsLastImageInputs(t *testing.T) {
	for _, layers := range []string{
		"flatten",
		"{activation: swish}, flatten",
		"{concat: {name: c, inputs: [input, input]}}, {conv2d: {filters: 2, kernel_size: 2}}, flatten",
		"{activation: {name: a, kind: swish}}, {conv2d: {filters: 3, kernel_size: 1}}, {multiply: {inputs: [a, conv2d]}}, flatten",
	} {
		text, input := fmt.Sprintf("data: {synthetic: {samples: 9}}\nloss: mean_squared_error\nmodel: [%s, {dense: {units: 2}}]\n", layers), []int{6, 5, 3}
		snap := snapshotOf(t, text, input, nil)
		file, err := mustExport(t, snap, Options{Input: input}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		m, err := Import(file, nil, ImportOptions{Loss: "mean_squared_error"})
		if err != nil {
			t.Errorf("%s: %v", layers, err)
			continue
		}
		if !slices.Equal(m.Input, input) {
			t.Errorf("%s: takes samples of shape %v, want %v", layers, m.Input, input)
			continue
		}
		j, err := job.Parse("job", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		spec, err := j.Network()
		if err != nil {
			t.Fatal(err)
		}
		x := make([]float32, volume(input))
		for i := range x {
			x[i] = float32(rand.NormFloat64())
		}
		if d := furthest(run(t, spec.Layers, input, snap.Model, x), run(t, m.Layers, m.Input, m.Weights, x)); !(d < 1e-5) {
			t.Errorf("%s: outputs differ by %.1e of their scale", layers, d)
		}
	}
}
