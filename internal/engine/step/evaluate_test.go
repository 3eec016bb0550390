package step

import (
	"context"
	"errors"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// inputs returns all x and y of a dataset.
func inputs(t testing.TB, d dataset.Dataset) (x, y []float32) {
	t.Helper()
	info := d.Info()
	nx, ny := info.InputLen(), info.Target
	x, y = make([]float32, d.Len()*nx), make([]float32, d.Len()*ny)
	for i := range d.Len() {
		if _, err := d.Read(i, x[i*nx:(i+1)*nx], y[i*ny:(i+1)*ny]); err != nil {
			t.Fatal(err)
		}
	}
	return x, y
}

// bitsOf returns the bits of values, to compare NaN too.
func bitsOf(values []float64) (bits []uint64) {
	for _, v := range values {
		bits = append(bits, math.Float64bits(v))
	}
	return bits
}

func TestEvaluationDoesNotDependOnThreadsOrMicrobatches(t *testing.T) {
	task := simTask(t)
	want, err := task.Evaluate(t.Context(), task.Start().params, task.Train)
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, procs := range []int{1, 2, 5} {
		runtime.GOMAXPROCS(procs)
		for _, micro := range []int{1, 3, 8, 40} {
			other := *task
			other.Plan.Micro = micro
			got, err := other.Evaluate(t.Context(), task.Start().params, task.Train)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(bitsOf(got.Scalars), bitsOf(want.Scalars)) {
				t.Errorf("%d cores, microbatches of %d: got %v, want %v", procs, micro, got, want)
			}
		}
	}
}

func TestEvaluationReturnsTheMeansOfTheSamples(t *testing.T) {
	task := simTask(t)
	params := task.Start().params
	got, err := task.Evaluate(t.Context(), params, task.Test)
	if err != nil {
		t.Fatal(err)
	}
	x, y := inputs(t, task.Test)
	n := task.Test.Len()
	w := task.Model.NewWorkspace(n)
	w.Forward(params, &nn.Batch{N: n, X: x, Y: y}, nn.Key{}, false)
	for i, values := range [][]float64{w.Losses(), w.MetricValues(0)} {
		var sum float64
		for _, v := range values {
			sum += v
		}
		if mean := sum / float64(n); math.Abs(got.Scalars[i]-mean) > 1e-12*math.Abs(mean) {
			t.Errorf("%s is %v, want the mean %v", task.Scalars()[i], got.Scalars[i], mean)
		}
	}
}

func TestEvaluationOfNonFiniteLosses(t *testing.T) {
	task := simTask(t)
	params := task.Start().params
	for i := range params {
		params[i] = 1e30
	}
	got, err := task.Evaluate(t.Context(), params, task.Test)
	if err != nil {
		t.Fatal(err)
	}
	if got := got.Scalars; !math.IsNaN(got[0]) || !(got[1] >= 0 && got[1] <= 1) {
		t.Errorf("loss and accuracy are %v, want NaN and a number from 0 to 1", got)
	}
}

func TestEvaluationRejectsDataOfAnotherShape(t *testing.T) {
	task := simTask(t)
	_, other, err := (&dataset.Synthetic{Samples: 9, TestSamples: 9, Features: 5, Classes: 3, Seed: 5}).Generate()
	if err != nil {
		t.Fatal(err)
	}
	_, err = task.Evaluate(t.Context(), task.Start().params, other)
	want := "dataset synthetic has input shape [5] and label size 1, but the model expects [6] and 1"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestEvaluationCanBeCancelled(t *testing.T) {
	task := simTask(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	params := task.Start().params
	if _, err := task.Evaluate(ctx, params, task.Train); !errors.Is(err, context.Canceled) {
		t.Errorf("Evaluate: got %v, want %v", err, context.Canceled)
	}
	x, _ := inputs(t, task.Train)
	if _, err := task.Predict(ctx, params, x); !errors.Is(err, context.Canceled) {
		t.Errorf("Predict: got %v, want %v", err, context.Canceled)
	}
}

func TestPredictionDependsOnItsSampleOnly(t *testing.T) {
	task := simTask(t)
	params := task.Start().params
	x, _ := inputs(t, task.Train)
	all, err := task.Predict(t.Context(), params, x)
	if err != nil {
		t.Fatal(err)
	}
	in, out := task.Model.InputLen(), task.Model.OutputLen()
	for i := range task.Train.Len() {
		one, err := task.Predict(t.Context(), params, x[i*in:(i+1)*in])
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(one, all[i*out:(i+1)*out]) {
			t.Fatalf("sample %d: predicted alone %v, with others %v", i, one, all[i*out:(i+1)*out])
		}
	}
}

func TestPredictorNeedsNoDataset(t *testing.T) {
	for _, loss := range []string{"sparse_categorical_crossentropy", "categorical_crossentropy", "binary_crossentropy", "mean_squared_error"} {
		t.Run(loss, func(t *testing.T) {
			task := taskWithLoss(t, loss)
			x, _ := inputs(t, task.Test)
			want, err := task.Predict(t.Context(), task.Start().params, x)
			if err != nil {
				t.Fatal(err)
			}
			blob := checkpoint.Marshal(Snapshot(task, task.Start()))
			snap, err := checkpoint.Unmarshal(blob)
			if err != nil {
				t.Fatal(err)
			}
			p, err := inference.NewPredictor(snap, []int{6})
			if err != nil {
				t.Fatal(err)
			}
			got, err := p.Predict(t.Context(), x)
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("got %v, %v, want %v", got, err, want)
			}
			if _, err := inference.NewPredictor(snap, []int{7}); err == nil || !strings.Contains(err.Error(), "samples of shape [7] are incompatible with the model in the checkpoint: tensor dense/kernel") {
				t.Errorf("samples of another shape: got %v", err)
			}
		})
	}
}

// taskWithLoss returns a small task with a loss.
func taskWithLoss(t *testing.T, loss string) *Task {
	t.Helper()
	classes, units, end := 3, 3, "softmax"
	switch loss {
	case "binary_crossentropy":
		classes, units, end = 2, 1, "sigmoid"
	case "mean_squared_error":
		classes, units, end = 0, 1, "linear"
	}
	j := job.Default()
	j.Loss, j.Data = loss, &dataset.Synthetic{Samples: 50, TestSamples: 20, Features: 6, Classes: classes, Seed: 5}
	j.Model = []job.Section{nn.NewDense(8, "relu"), nn.NewDense(units, end)}
	j.Optimizer = simTask(t).Job.Optimizer
	train, test, err := task.OpenData(t.Context(), j, dataset.Env{})
	if err != nil {
		t.Fatal(err)
	}
	task, err := NewTask(j, train, test)
	if err != nil {
		t.Fatal(err)
	}
	return task
}
