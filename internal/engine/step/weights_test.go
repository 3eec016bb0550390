package step

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// pretrainedTask returns a small task whose job has weights, and a file with them: the second layer's are all 2.
func pretrainedTask(t *testing.T, w job.Weights) (task *Task, path string) {
	t.Helper()
	task = changedTask(t, testjobs.Small, func(j *job.Job) { j.Batch, j.Epochs, j.Weights = job.Batch{Global: 100, Microbatch: 50}, 2, &w })
	return task, saveWeights(t, "dense_1/kernel", 16, 3)
}

// saveWeights writes a tensor that is all 2.
func saveWeights(t *testing.T, name string, shape ...int) (path string) {
	t.Helper()
	w := checkpoint.Tensor{Name: name, Shape: shape, Data: make([]float32, shape[0]*shape[1])}
	for i := range w.Data {
		w.Data[i] = 2
	}
	return saveTensors(t, w)
}

func saveTensors(t *testing.T, all ...checkpoint.Tensor) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "w")
	f, err := os.Create(path)
	if err == nil {
		_, err = tensorfile.NewEncoder(all).WriteTo(f)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestARunStartsFromWeightsAndNeedsThemOnce(t *testing.T) {
	t.Parallel()
	task, path := pretrainedTask(t, job.Weights{From: "w"})
	if _, err := Fit(t.Context(), task, 1, nil); !errors.Is(err, ErrNoWeights) {
		t.Errorf("without the weights: %v", err)
	}
	loaded := must(task.LoadWeights(path))(t)
	drawn := make([]float32, task.Model.NumParams())
	task.Model.Init(task.Job.Seed, drawn)
	was, is := tensors.Of(task.Model, "", drawn), Snapshot(loaded, loaded.Start()).Model
	for i, w := range is {
		taken := w.Name == "dense_1/kernel"
		if w.Data[0] == 2 != taken || (w.Data[0] == was[i].Data[0]) == taken {
			t.Errorf("%s begins with %v; without the file with %v", w.Name, w.Data[0], was[i].Data[0])
		}
	}
	again, err := task.WithStart(loaded.ForkStart())
	if err != nil || again.Trajectory != loaded.Trajectory || again.Trajectory == task.Trajectory {
		t.Errorf("the initial state alone is of run %x, the file of %x (%v)", again.Trajectory, loaded.Trajectory, err)
	}
	if diff := task.Identity().Differences("a", "b", loaded.Identity()); len(diff) != 1 || !strings.Contains(diff[0], "weights.from") {
		t.Errorf("two nodes with different weights differ in %q", diff)
	}
	notes, err := loaded.Notes()
	if err != nil || len(notes) < 2 || notes[1].Text != "weights: 1 of 2 layers load 48 of 163 parameters from the file" {
		t.Errorf("the notes are %v (%v)", notes, err)
	}
}

// Frozen layers are not in the state, but in the task.
func TestFrozenLayersLoadWeights(t *testing.T) {
	t.Parallel()
	task := textTask(t, `data: {synthetic: {samples: 60, test_samples: 1, features: 300, classes: 3}}
model: [dense: {units: 4, activation: relu, trainable: false}, dense: {units: 3, activation: softmax}]
weights: {from: w}
loss: sparse_categorical_crossentropy
batch: {global: 30, microbatch: 15}`)
	if task.Backbone == nil {
		t.Fatal("the task has no backbone")
	}
	loaded := must(task.LoadWeights(saveWeights(t, "dense/kernel", 300, 4)))(t)
	fit, err := Fit(t.Context(), loaded, 1, nil)
	if err != nil || fit.Params[0] != 2 || fit.Params[1199] != 2 {
		t.Errorf("the frozen layer ends with %v (%v)", fit.Params[:4], err)
	}
}

func TestMismatchedWeightsAreRejected(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		w    job.Weights
		want string
	}{
		{job.Weights{SHA256: strings.Repeat("0", 64)}, "weights.sha256"},
		{job.Weights{Rename: job.Renames{{From: "fc", To: "dense"}}}, "weights.rename: fc"},
		{job.Weights{Layers: []string{"dense"}}, "no weights can be loaded from the file"},
	} {
		task, path := pretrainedTask(t, c.w)
		if _, err := task.LoadWeights(path); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v, want %q", c.w, err, c.want)
		}
	}
}

func TestOnlyALoadedHeadStartsTrained(t *testing.T) {
	t.Parallel()
	task, head := pretrainedTask(t, job.Weights{From: "w"})
	body := saveWeights(t, "dense/kernel", task.Model.Tensors()[0].Shape...)
	for path, want := range map[string]bool{head: true, body: false} {
		loaded := must(task.LoadWeights(path))(t)
		resumed := must(task.WithStart(loaded.ForkStart()))(t)
		if loaded.StartsTrained() != want || resumed.StartsTrained() != want {
			t.Errorf("got %v, and %v from the stored state; want %v", loaded.StartsTrained(), resumed.StartsTrained(), want)
		}
	}
	if simTask(t).StartsTrained() {
		t.Error("random weights count as trained")
	}
}

func TestAForkValidatesLikeItsSourceInOnePass(t *testing.T) {
	t.Parallel()
	task := simTask(t)
	final := finalState(t, task)
	fork := must(task.WithStart(Snapshot(task, final)))(t)
	if !fork.StartsTrained() {
		t.Error("a fork doesn't count as trained")
	}
	r, a := newSolo(fork, fork.Start(), 2), BaseAttempt(fork)
	defer r.Close()
	if err := r.try(t.Context(), a); err != nil || r.verdict.Retry != nil {
		t.Fatalf("the first attempt fails with %v, or is retried", err)
	}
	got := BaseResults(fork, r.state, a, r.verdict)
	for i, want := range final.History[final.Stopping.BestEpoch-1].Validation {
		if !(math.Abs(got[i]-float64(want)) < 1e-9) {
			t.Errorf("%s is %v, want %v", task.Scalars()[i], got[i], want)
		}
	}
}
