package step

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

const (
	emaJob = `
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.1, use_ema: %v, ema_momentum: 0.5}}
batch: {global: 16, microbatch: 4}
epochs: %d
%s`
	emaNumbers = `
data: {synthetic: {samples: 80, test_samples: 4, features: 6, classes: 3}}`
	emaValidation = `
validation: {split: 0.2}`
	emaDense = emaNumbers + `
model: [dense: {units: 16, activation: relu}, batch_normalization, dense: {units: 3, activation: softmax}]`
	emaSparse = `
data: {synthetic: {samples: 80, test_samples: 4, features: 6, classes: 3, vocabulary: 20}}
model: [embedding: {input_dim: 20, output_dim: 3, sparse: true}, flatten, dense: {units: 3, activation: softmax}]`
)

// emaCases are the remaining fields of emaJob.
var emaCases = map[string]string{
	"dense":         emaDense + emaValidation,
	"no validation": emaDense,
	"sparse":        emaSparse + emaValidation,
	"quantized":     emaDense + emaValidation + "\nsync: {local_steps: 1}",
	"rounds":        emaDense + emaValidation + "\nsync: {local_steps: 2, virtual_workers: 2}",
	"backbone":      emaDense + emaValidation + "\ntrainable_from: dense_1",
	"lora":          emaDense + emaValidation + "\nlora: {rank: 2, layers: ['dense*']}",
}

// checkpointsOf is like statesOf, and also suits sparse tables.
func checkpointsOf(t *testing.T, task *Task) (all []*checkpoint.Snapshot) {
	t.Helper()
	for r := solo(t, task, 1); ; r.advance(t) {
		s := NewState(task)
		CopyState(s, r.state, r.parallel)
		all = append(all, Snapshot(task, s))
		if r.Done() {
			return all
		}
	}
}

func valuesOf(t *testing.T, all []checkpoint.Tensor, name string) []float32 {
	t.Helper()
	x, ok := checkpoint.Find(all, name)
	if !ok {
		t.Fatalf("there is no tensor %s", name)
	}
	values := []checkpoint.Tensor{{Name: name, Shape: x.Shape, Data: make([]float32, x.Values().Len())}}
	if err := tensors.Copy(values, all); err != nil {
		t.Fatal(err)
	}
	return values[0].Data
}

// The run without use_ema provides the raw weights.
func TestEveryCheckpointHasTheAverageOfTheRawWeightsAsItsModel(t *testing.T) {
	t.Parallel()
	for name, fields := range emaCases {
		task := textTask(t, emaJob, true, 4, fields)
		got, plain := checkpointsOf(t, task), checkpointsOf(t, textTask(t, emaJob, false, 4, fields))
		for _, x := range task.Model.Tensors() {
			average, step := valuesOf(t, plain[0].Model, x.Name), uint64(0)
			for version, snap := range got {
				raw, model := valuesOf(t, plain[version].Model, x.Name), valuesOf(t, snap.Model, x.Name)
				if x.Use != nn.Weight || x.Sparse {
					if !slices.Equal(model, raw) {
						t.Fatalf("%s, version %d: use_ema changes %s", name, version, x.Name)
					}
					continue
				}
				if !slices.Equal(valuesOf(t, snap.State, "raw/"+x.Name), raw) {
					t.Fatalf("%s, version %d: use_ema changes the raw weights of %s", name, version, x.Name)
				}
				for ; step < snap.Step; step++ {
					rate := max(0.5, 9/float32(step+1+9))
					for i := range average {
						average[i] += float32(rate * (raw[i] - average[i]))
					}
				}
				if !slices.EqualFunc(model, average, func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-6 }) {
					t.Fatalf("%s, version %d: %s is %v, want %v", name, version, x.Name, model, average)
				}
			}
		}
	}
}

func TestValidationAndObserversGetTheAverage(t *testing.T) {
	t.Parallel()
	for name, fields := range emaCases {
		task := textTask(t, emaJob, true, 3, fields)
		models := map[uint64][]float32{} // by step
		for _, snap := range checkpointsOf(t, task) {
			models[snap.Step] = must(task.LoadModel(snap))(t)
		}
		var memory EpochMemory
		inOrder := func(n int, do func(int)) {
			for i := range n {
				do(i)
			}
		}
		fit := must(FitStates(t.Context(), task, 1, func(e EpochState) {
			want := tensors.Of(task.Model, "", models[e.Step])
			for _, x := range append(e.Tensors(), memory.Copy(e, inOrder).Tensors()...) {
				if !slices.Equal(x.Data, valuesOf(t, want, x.Layer+"/"+x.Name)) {
					t.Errorf("%s, step %d: an observer gets another %s/%s", name, e.Step, x.Layer, x.Name)
				}
			}
			if task.Validation == nil {
				return
			}
			loss := must(task.Evaluate(t.Context(), models[e.Step], task.Validation))(t).Scalars[0]
			if math.Abs(loss-float64(e.Validation[0])) > 1e-6*loss {
				t.Errorf("%s, step %d: val_loss is %v, that of the average %v", name, e.Step, e.Validation[0], loss)
			}
		}))(t)
		if !slices.Equal(fit.Params, models[fit.Steps]) {
			t.Errorf("%s: Fit does not return the average", name)
		}
	}
}

func TestTheBestWeightsAreAnAverage(t *testing.T) {
	t.Parallel()
	const stopping = "\nearly_stopping: {monitor: loss, mode: max, patience: 2, restore_best: true}" // the first epoch
	for _, fields := range []string{emaDense, emaSparse + emaValidation} {
		all := checkpointsOf(t, textTask(t, emaJob, true, 9, fields+stopping))
		best := all[slices.IndexFunc(all, func(s *checkpoint.Snapshot) bool { return s.Epoch == 1 })]
		if last := all[len(all)-1]; last.Epoch != 3 || !reflect.DeepEqual(last.Model, best.Model) {
			t.Errorf("the run ends after epoch %d, and not with the average of epoch 1: %s", last.Epoch, fields)
		}
	}
}

func TestARunWithAnAverageResumesAndExtendsFromEveryState(t *testing.T) {
	t.Parallel()
	const stopping = "\nearly_stopping: {monitor: loss, mode: max, patience: 9, restore_best: true}"
	for name, fields := range emaCases {
		for _, fields := range []string{fields, fields + stopping} {
			short, long := textTask(t, emaJob, true, 2, fields), textTask(t, emaJob, true, 3, fields)
			want := must(Fit(t.Context(), long, 1, nil))(t).State
			for version, snap := range checkpointsOf(t, short) {
				r := newSolo(long, must(long.GoOn(short, snap))(t), 1)
				t.Cleanup(r.Close)
				if must(r.fit(t.Context(), nil))(t).State != want {
					t.Errorf("%s: the run that continues from version %d ends in another state", name, version)
				}
			}
		}
	}
}

func TestAForkStartsWithTheAverageAndKeepsTheRawWeightsOfTheSameOptimizer(t *testing.T) {
	t.Parallel()
	const kernel = "dense_1/kernel"
	for _, fields := range []string{emaDense, emaDense + emaValidation} { // the latter begins with an evaluation
		task := textTask(t, emaJob, true, 1, fields)
		averaged := must(Fit(t.Context(), task, 1, nil))(t).Snapshot()
		plain := must(Fit(t.Context(), textTask(t, emaJob, false, 1, fields), 1, nil))(t).Snapshot()
		average, raw := valuesOf(t, averaged.Model, kernel), valuesOf(t, plain.Model, kernel)
		adagrad := optim.NewAdagrad(0.1)
		adagrad.UseEMA = true
		for name, c := range map[string]struct {
			from      *checkpoint.Snapshot
			optimizer job.Section
			raw       []float32
			inherited uint64
		}{
			"the same optimizer": {averaged, task.Job.Optimizer, raw, averaged.Step},
			"another optimizer":  {averaged, adagrad, average, 0},
			"use_ema is new":     {plain, task.Job.Optimizer, raw, plain.Step},
		} {
			j := *task.Job
			j.Optimizer = c.optimizer
			fork := must(Fork(&j, task.AllData, task.Test, c.from))(t)
			start := Snapshot(fork, fork.Start())
			if !reflect.DeepEqual(start.Model, c.from.Model) {
				t.Errorf("%s: the fork starts with another model", name)
			}
			if !slices.Equal(valuesOf(t, start.State, "raw/"+kernel), c.raw) || fork.start.Inherited != c.inherited {
				t.Errorf("%s: the fork has other raw weights, or inherits %d steps", name, fork.start.Inherited)
			}
			resumed, rebuilt := must(fork.WithStart(fork.ForkStart()))(t), must(fork.WithNumerics(j.Numerics))(t)
			if resumed.Trajectory != fork.Trajectory || rebuilt.Trajectory != fork.Trajectory {
				t.Errorf("%s: the fork is another run when it is built again", name)
			}
		}
	}
}

func TestLoadedWeightsAreBothRawWeightsAndAverage(t *testing.T) {
	t.Parallel()
	task := textTask(t, emaJob, true, 1, emaDense+"\nweights: {from: w}")
	start := must(task.LoadWeights(saveWeights(t, "dense_1/kernel", 16, 3)))(t).ForkStart()
	model, raw := valuesOf(t, start.Model, "dense_1/kernel"), valuesOf(t, start.State, "raw/dense_1/kernel")
	if want := slices.Repeat([]float32{2}, 16*3); !slices.Equal(model, want) || !slices.Equal(raw, want) {
		t.Errorf("the run starts with the average %v and the raw weights %v, want 2", model, raw)
	}
}

func TestTheAverageTakesOneVectorOfTheDenseParameters(t *testing.T) {
	t.Parallel()
	with, without := textTask(t, emaJob, true, 1, emaSparse), textTask(t, emaJob, false, 1, emaSparse)
	if got, want := with.StateBytes()-without.StateBytes(), int64(4*(6*3*3+3)); got != want {
		t.Errorf("use_ema adds %d bytes to the state, want %d", got, want)
	}
}

func TestASparseOptimizerHasNoAverage(t *testing.T) {
	t.Parallel()
	_, err := openTask(t, parseJob(t, emaJob, true, 1, emaSparse+"\nsparse_optimizer: {adagrad: {use_ema: true}}"))
	const want = "sparse_optimizer.adagrad.use_ema: sparse tables are not averaged"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}
