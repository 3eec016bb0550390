package step

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// The job has no data section, like one built in Go for an in-memory dataset.
func TestModelsOfDataInMemoryPredictAndRejectOtherLengths(t *testing.T) {
	t.Parallel()
	j, train, _, err := testjobs.Small()
	if err != nil {
		t.Fatal(err)
	}
	j.Data = nil
	task, err := NewTask(j, train, nil)
	if err != nil {
		t.Fatal(err)
	}
	p, err := inference.NewPredictor(Snapshot(task, task.Start()), train.Info().Input)
	if err != nil {
		t.Fatal(err)
	}
	in, params := task.Model.InputLen(), make([]float32, task.Model.NumParams())
	for n, want := range map[int]string{0: "", 2 * in: "", in + 1: "not a multiple of"} {
		x := make([]float32, n)
		_, first := p.Predict(t.Context(), x)
		_, second := task.Predict(t.Context(), params, x)
		for _, err := range []error{first, second} {
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%d numbers: got %v, want %q", n, err, want)
			}
		}
	}
	if _, err := task.Predict(t.Context(), params[1:], nil); err == nil {
		t.Error("parameters of the wrong length were accepted")
	}
}

// Memory is reused from batch to batch, and from call to call.
func TestSamplesArePredictedTogetherAsAlone(t *testing.T) {
	t.Parallel()
	j, train, _, err := testjobs.Small()
	if err != nil {
		t.Fatal(err)
	}
	task, err := NewTask(j, train, nil)
	if err != nil {
		t.Fatal(err)
	}
	p, err := inference.NewPredictor(Snapshot(task, task.Start()), train.Info().Input)
	if err != nil {
		t.Fatal(err)
	}
	in, n := task.Model.InputLen(), 3*task.Plan.Micro+1
	x := make([]float32, n*in)
	for i := range x {
		x[i] = float32(i%7) - 3
	}
	var alone []float32
	for i := range n {
		y, err := p.Predict(t.Context(), x[i*in:(i+1)*in])
		if err != nil {
			t.Fatal(err)
		}
		alone = append(alone, y...)
	}
	for range 2 {
		if y, err := p.Predict(t.Context(), x); err != nil || !slices.Equal(y, alone) {
			t.Fatalf("together %v, %v, alone %v", y, err, alone)
		}
	}
}
