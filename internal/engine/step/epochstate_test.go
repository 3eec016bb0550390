package step

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// With one step an epoch and plain gradient descent, each epoch's parameters follow from those before and the gradient.
func TestEpochStatesHaveTheGradientOfTheLastStep(t *testing.T) {
	t.Parallel()
	const rate = 0.125
	task := changedTask(t, testjobs.Small, func(j *job.Job) {
		j.Batch, j.Epochs, j.Validation = job.Batch{Global: 200, Microbatch: 8}, 4, &job.Validation{Split: 0.2}
		j.Optimizer = &optim.SGD{LearningRate: optim.Constant(rate)}
	})
	before, epochs := task.Start().params, 0
	_, err := FitStates(t.Context(), task, 2, func(e EpochState) {
		epochs++
		for i, w := range e.Tensors() {
			window := task.Model.Tensors()[i]
			if w.Layer+"/"+w.Name != window.Name || len(w.Gradient) != window.Len || len(e.Validation) == 0 {
				t.Fatalf("epoch %d, %s: %d values of the gradient, evaluation %v", e.Epoch.Epoch, window.Name, len(w.Gradient), e.Validation)
			}
			for k, p := range w.Data {
				if want := float64(before[window.Off+k]) - rate*float64(w.Gradient[k]); math.Abs(float64(p)-want) > 1e-6 {
					t.Fatalf("epoch %d: %s[%d] is %v, want %v", e.Epoch.Epoch, window.Name, k, p, want)
				}
			}
		}
		before = slices.Clone(e.model.params)
	})
	if err != nil || epochs != 4 {
		t.Errorf("%d epochs, want 4 (%v)", epochs, err)
	}
}

// An epoch of three steps ends within a pass through the data, and the next one continues from there.
func TestEpochsOfAnyLengthHaveTheSameSteps(t *testing.T) {
	t.Parallel()
	trained := func(epochs, stepsPerEpoch, wantSteps int) []float32 {
		task := changedTask(t, testjobs.Small, func(j *job.Job) {
			j.Batch, j.Optimizer = job.Batch{Global: 30, Microbatch: 8}, &optim.SGD{LearningRate: optim.Constant(0.1)}
			j.Validation, j.EarlyStopping, j.ReduceOnPlateau = nil, nil, nil
			j.Epochs, j.StepsPerEpoch = epochs, stepsPerEpoch
		})
		if task.TotalSteps() != uint64(wantSteps) {
			t.Fatalf("%d epochs of %d steps: %d steps, want %d", epochs, stepsPerEpoch, task.TotalSteps(), wantSteps)
		}
		var last []float32
		must(FitStates(t.Context(), task, 2, func(e EpochState) { last = slices.Clone(e.model.params) }))(t)
		return last
	}
	if want := trained(3, 0, 21); !slices.Equal(trained(7, 3, 21), want) { // 200 samples in steps of 30
		t.Error("epochs of 3 steps lead to another model than as many steps of whole epochs")
	}
}

func TestAnEpochStatePredictsAsItsCheckpoint(t *testing.T) {
	t.Parallel()
	for name, task := range map[string]*Task{"whole": simTask(t), "with frozen first layers": backboneTask(t)} {
		t.Run(name, func(t *testing.T) {
			task.Job.EarlyStopping = nil // so that the last epoch has the final weights
			x, _ := inputs(t, task.Test)
			var last []float32
			fitted, err := FitStates(t.Context(), task, 2, func(e EpochState) {
				var err error
				if last, err = e.Predictor().Predict(t.Context(), x); err != nil {
					t.Error(err)
				}
				if got, want := len(e.Tensors()), len(task.Model.Tensors()); got != want {
					t.Errorf("%d tensors, want %d", got, want)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			p, err := inference.NewPredictor(fitted.Snapshot(), task.Train.Info().Input)
			if err != nil {
				t.Fatal(err)
			}
			want, err := p.Predict(t.Context(), x)
			if err != nil || !slices.Equal(last, want) {
				t.Errorf("the last epoch predicts %v, its checkpoint %v (%v)", last[:3], want[:3], err)
			}
			plain, err := Fit(t.Context(), task, 2, nil)
			if err != nil || plain.State != fitted.State {
				t.Errorf("state %x, without a function %x (%v)", fitted.State, plain.State, err)
			}
		})
	}
}

func TestOnlyGradientsOfWeightsAreShown(t *testing.T) {
	t.Parallel()
	task := changedTask(t, testjobs.Small, func(j *job.Job) {
		j.Model = slices.Insert(j.Model, 1, job.Section(nn.NewBatchNormalization()))
		j.Batch, j.Epochs = job.Batch{Global: 40, Microbatch: 8}, 1
	})
	if _, err := FitStates(t.Context(), task, 1, func(e EpochState) {
		for _, w := range e.Tensors() {
			if learns := w.Name != "moving_mean" && w.Name != "moving_variance"; learns != (w.Gradient != nil) {
				t.Errorf("%s/%s has a gradient: %v", w.Layer, w.Name, w.Gradient != nil)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
}
