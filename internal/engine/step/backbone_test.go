package step

import (
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// backboneTask returns a task whose first layers are frozen, and early stopping that restores the best weights.
func backboneTask(t *testing.T) *Task {
	t.Helper()
	frozen, small := nn.NewDense(200, "tanh"), nn.NewDense(8, "relu")
	frozen.Trainable, small.Trainable = false, false
	task := changedTask(t, testjobs.Stopping, func(j *job.Job) {
		j.Numerics = numerics.Newest
		j.Model = []job.Section{frozen, small, nn.NewDropout(0.2), nn.NewDense(16, "relu"), nn.NewDense(3, "softmax")}
	})
	if task.Backbone == nil {
		t.Fatal("the task has no backbone")
	}
	return task
}

// withoutBackboneRun returns the same job as a task that computes all layers in each step.
func withoutBackboneRun(t *testing.T, split *Task) *Task {
	t.Helper()
	whole := split.withoutBackbone().Task
	whole.Optimizer = optim.OfVersion(numerics.Newest, whole.Job.Optimizer.(optim.Spec), task.OptimizerWindows(whole.Model), whole.Job.ClipNorm).
		ForRun(whole.TotalSteps(), whole.StepsPerEpoch())
	return must(taskOf(whole, nil, nil))(t)
}

// cached returns how many samples have features in the cache that this process has computed.
func cached(task *Task) int {
	return len(task.Backbone.Export(0, math.MaxInt)) / (entryHead + 4*(task.Backbone.Model.OutputLen()+task.Model.TargetLen()))
}

const entryHead = 13 // bytes of a sample in Backbone.Export, besides label and features

func TestCachedFeaturesGiveIdenticalResults(t *testing.T) {
	t.Parallel()
	task := backboneTask(t)
	want := must(Fit(t.Context(), withoutBackboneRun(t, task), 2, nil))(t)
	for _, room := range []int64{1 << 30, 5000, 0} { // the second is full after some samples
		task := backboneTask(t)
		task.Backbone.Limit(room)
		got := must(Fit(t.Context(), task, 3, nil))(t)
		if got.Model != want.Model || got.Steps != want.Steps || !slices.Equal(got.Params, want.Params) {
			t.Errorf("with %d bytes for features: model %x after %d steps, want %x after %d", room, got.Model[:4], got.Steps, want.Model[:4], want.Steps)
		}
		kept := cached(task)
		if n := task.Train.Len() + task.Validation.Len(); room == 1<<30 && kept != n || room == 5000 && (kept == 0 || kept == n) || room == 0 && kept != 0 {
			t.Errorf("with %d bytes, the features of %d of %d samples are cached", room, kept, n)
		}
	}
}

func TestImportedFeaturesAreVerifiedAndCached(t *testing.T) {
	t.Parallel()
	one, other := backboneTask(t), backboneTask(t)
	want := must(Fit(t.Context(), one, 2, nil))(t)
	all := one.Train.Len() + one.Validation.Len()
	var n int
	for batches := 0; ; batches++ { // in batches of about twenty samples
		b := one.Backbone.Export(int64(n), 1000)
		wrong := slices.Clone(b)
		for i := entryHead; i < len(wrong); i++ {
			wrong[i] ^= 1
		}
		if _, err := other.Backbone.Import(t.Context(), wrong); len(b) > 0 && err == nil {
			t.Fatal("corrupt features were accepted")
		}
		took := must(other.Backbone.Import(t.Context(), b))(t)
		n += took
		if took == 0 {
			if n != all || batches < 3 {
				t.Errorf("features of %d samples in %d batches, want %d", n, batches, all)
			}
			break
		}
	}
	got := must(Fit(t.Context(), other, 2, nil))(t)
	if got.Model != want.Model || cached(other) != 0 {
		t.Errorf("with the features of another process: model %x, want %x; %d samples were computed again", got.Model[:4], want.Model[:4], cached(other))
	}
	for _, b := range [][]byte{{1}, make([]byte, entryHead+4*(one.Backbone.Model.OutputLen()+1))} {
		if _, err := other.Backbone.Import(t.Context(), b); err == nil {
			t.Errorf("a malformed message of %d bytes was accepted", len(b))
		}
	}
}

// The backbone runs while samples are loaded, but that is compute time, not waiting for data.
func TestBackboneTimeDoesNotCountAsWaiting(t *testing.T) {
	t.Parallel()
	task := backboneTask(t)
	e := NewEngine(task, 1)
	ticks := 0
	tick := func() time.Duration { ticks++; return time.Duration(ticks) * time.Second }
	e.SetClock(tick)
	task.Backbone.Now = func() time.Time { return time.Time{}.Add(tick()) }
	w := e.workers[0]
	if err := w.load(microbatch{kind: Update, step: 0, index: 0}); err != nil {
		t.Fatal(err)
	}
	if all, computed := time.Duration(ticks-1)*time.Second, w.current.backboneTime(); computed <= 0 || time.Duration(w.loadTime.Load()) != all-computed {
		t.Errorf("loading took %v, of which the backbone took %v: waited %v", all, computed, time.Duration(w.loadTime.Load()))
	}
	if err := w.load(microbatch{kind: Update, step: 0, index: 0}); err != nil || w.current.backboneTime() != 0 {
		t.Errorf("cached features took %v to compute (%v)", w.current.backboneTime(), err)
	}
}

// The simulator replaces the datasets of a task to record which samples each node reads.
func TestTheBackboneReadsTheCurrentDatasetOfTheTask(t *testing.T) {
	t.Parallel()
	task := backboneTask(t)
	var clock atomic.Int64
	task.Train = slow{task.Train, &clock}
	if err := newSamples(task).load(microbatch{kind: Update, step: 0, index: 0}); err != nil || clock.Load() == 0 {
		t.Errorf("no sample was read from the replaced dataset (%v)", err)
	}
}

func TestFrozenTensorsAfterTheBackboneLeaveTheStateSinceNumerics4(t *testing.T) {
	frozen := nn.NewDense(3, "softmax")
	frozen.Trainable = false
	for version, want := range map[int]int{3: 0, 4: 8*3 + 3} {
		task := changedTask(t, testjobs.Stopping, func(j *job.Job) {
			j.Numerics = version
			j.Model = []job.Section{nn.NewDense(8, "relu"), frozen}
		})
		if got := task.Model.NumParams() - len(task.Start().params); got != want {
			t.Errorf("numerics %d: the state omits %d parameters, want %d", version, got, want)
		}
	}
}
