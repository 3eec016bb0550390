package step

import (
	"context"
	"errors"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/nn"
)

// inputs returns all x and y of a dataset.
func inputs(t testing.TB, d dataset.Dataset) (x, y []float32) {
	t.Helper()
	info := d.Info()
	nx, ny := info.InputLen(), info.Target
	x, y = make([]float32, d.Len()*nx), make([]float32, d.Len()*ny)
	for i := range d.Len() {
		must(d.Read(i, x[i*nx:(i+1)*nx], y[i*ny:(i+1)*ny]))(t)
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
	task := countsTask(t)
	params := task.Start().params
	want := must(task.Evaluate(t.Context(), params, task.Train))(t)
	var counted uint64
	for _, n := range slices.Concat(want.Confusion...) {
		counted += n
	}
	if counted != uint64(task.Train.Len()) {
		t.Errorf("the confusion matrix counts %d of %d samples", counted, task.Train.Len())
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, procs := range []int{1, 2, 5} {
		runtime.GOMAXPROCS(procs)
		for _, micro := range []int{1, 3, 8, 50} {
			other := *task
			other.Plan.Micro = micro
			if got := must(other.Evaluate(t.Context(), params, task.Train))(t); !reflect.DeepEqual(got, want) {
				t.Errorf("%d cores, microbatches of %d: got %v, want %v", procs, micro, got, want)
			}
		}
	}
}

func TestEvaluationReturnsTheMeansOfTheSamples(t *testing.T) {
	task := simTask(t)
	params := task.Start().params
	got := must(task.Evaluate(t.Context(), params, task.Test))(t)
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

func TestEvaluationReadsMostSamplesOnce(t *testing.T) {
	task := must(simTask(t).WithNumerics(Numerics))(t)
	data, _, err := (&dataset.Synthetic{Samples: 320, TestSamples: 1, Features: 6, Classes: 3, Seed: 5}).Generate()
	if err != nil {
		t.Fatal(err)
	}
	// The number of reads would depend on scheduling: workers prefetch samples, and keep those that they have.
	evaluate := func(task *Task) (scalars []float64, passes int) {
		result := must(task.EvaluateWithProgress(t.Context(), task.Start().params, data, func(done, total int) {
			if done == total {
				passes++
			}
		}))(t)
		return result.Scalars, passes
	}
	got, once := evaluate(task)
	want, twice := evaluate(must(task.WithNumerics(4))(t))
	if once != 1 || twice != 2 {
		t.Errorf("%d passes over all samples, and %d with numerics version 4; want 1 and 2", once, twice)
	}
	if math.Abs(got[0]-want[0]) > 1e-10 || got[1] != want[1] {
		t.Errorf("loss and accuracy are %v, want %v", got, want)
	}
}

func TestEvaluationOfNonFiniteLosses(t *testing.T) {
	task := simTask(t)
	params := task.Start().params
	for i := range params {
		params[i] = 1e30
	}
	got := must(task.Evaluate(t.Context(), params, task.Test))(t)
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

func TestPredictorNeedsNoDataset(t *testing.T) {
	for _, c := range []struct {
		loss, end      string
		classes, units int
	}{
		{"sparse_categorical_crossentropy", "softmax", 3, 3}, {"categorical_crossentropy", "softmax", 3, 3},
		{"binary_crossentropy", "sigmoid", 2, 1}, {"mean_squared_error", "linear", 0, 1},
	} {
		t.Run(c.loss, func(t *testing.T) {
			task := textTask(t, `data: {synthetic: {samples: 50, test_samples: 20, features: 6, classes: %d}}
model: [dense: {units: 8, activation: relu}, dense: {units: %d, activation: %s}]
loss: %s`, c.classes, c.units, c.end, c.loss)
			x, _ := inputs(t, task.Test)
			want := must(task.Predict(t.Context(), task.Start().params, x))(t)
			blob := checkpoint.Marshal(Snapshot(task, task.Start()))
			snap := must(checkpoint.Unmarshal(blob))(t)
			p := must(inference.NewPredictor(snap, []int{6}))(t)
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
