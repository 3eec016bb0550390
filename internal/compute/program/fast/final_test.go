package fast

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
)

// The function computes all gradients of activations first, and those of the weights from the first layer on.
func TestGradientsAreReportedDuringTheBackwardPass(t *testing.T) {
	t.Parallel()
	const layers, samples, width = 3, 4, 8
	f := build(t, func(b *program.Builder) (gradients []program.Value) {
		deltas := list(b.Apply(program.Exp, floats(b, samples, width)))
		for len(deltas) < layers {
			deltas = slices.Insert(deltas, 0, matmul(b, deltas[0], floats(b, width, width)))
		}
		for _, delta := range deltas {
			gradients = append(gradients, matmul(b, floats(b, width, samples), delta))
		}
		return gradients
	})
	plan := compileReporting(f)
	w, outputs := NewWorkspace(plan), spoiledTensors(plan.outputs)
	var reported []int
	w.Final = func(output int) {
		reported = append(reported, output)
		if output > 0 && programtest.Diff(outputs[:1], spoiledTensors(plan.outputs[:1])) != "" {
			t.Errorf("layer %d is reported after the first one was computed", output)
		}
	}
	if err := w.Run(plan, noise(f), outputs, nil, nil); err != nil {
		t.Fatal(err)
	}
	if want := []int{2, 1, 0}; !slices.Equal(reported, want) {
		t.Errorf("the layers %v were reported, want %v", reported, want)
	}
}
