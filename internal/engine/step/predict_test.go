package step

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// The job has no data section, like one built in Go for an in-memory dataset.
func TestModelsOfDataInMemoryPredictAndRejectOtherLengths(t *testing.T) {
	t.Parallel()
	task := changedTask(t, testjobs.Small, func(j *job.Job) { j.Data = nil })
	p := must(inference.NewPredictor(Snapshot(task, task.Start()), task.Train.Info().Input))(t)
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
	task := simTask(t)
	p := must(inference.NewPredictor(Snapshot(task, task.Start()), task.Train.Info().Input))(t)
	x, _ := inputs(t, dataset.Slice(task.Train, 0, 3*task.Plan.Micro+1))
	ofTask := func(ctx context.Context, x []float32) ([]float32, error) {
		return task.Predict(ctx, task.start.params, x)
	}
	for _, predict := range []func(context.Context, []float32) ([]float32, error){p.Predict, ofTask} {
		var alone []float32
		for sample := range slices.Chunk(x, task.Model.InputLen()) {
			alone = append(alone, must(predict(t.Context(), sample))(t)...)
		}
		for range 2 {
			if y := must(predict(t.Context(), x))(t); !slices.Equal(y, alone) {
				t.Fatalf("together %v, alone %v", y, alone)
			}
		}
	}
}
