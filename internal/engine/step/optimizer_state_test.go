package step

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
)

// continuedJob takes the optimizer, the epochs and further fields. Its steps don't depend on the order of the samples.
// Its layers have names that mean something else in the files of other frameworks.
const continuedJob = `
definitions: keras
data: {synthetic: {samples: 10, features: 6, classes: 2}}
model:
  - dense: {units: 6, trainable: false, name: frozen}
  - reshape: {target_shape: [3, 2]}
  - bidirectional: {layer: {simple_rnn: {units: 2, return_sequences: true, name: my_cell}}}
  - batch_normalization
  - dense: {units: 4, trainable: false, name: also_frozen}
  - flatten
  - dense: {units: 2, activation: softmax, name: optimizer}
loss: sparse_categorical_crossentropy
batch: {global: 8, microbatch: 1}
validation: {split: 0.2}
optimizer: %s
epochs: %d
%s
`

const afterThreeSteps = "weights: {from: w, optimizer_step: 3}\n"

// threeSteps returns the state of the trainable tensors after three steps of continuedJob, and then its weights.
func threeSteps(t *testing.T, optimizer string) []checkpoint.Tensor {
	task := textTask(t, continuedJob, optimizer, 3, "")
	snap := Snapshot(task, finalState(t, task))
	state := slices.DeleteFunc(snap.State, func(x checkpoint.Tensor) bool {
		return strings.Contains(x.Name, "frozen") || strings.Contains(x.Name, "moving_")
	})
	return append(state, snap.Model...)
}

func TestOptimizerStepContinuesARun(t *testing.T) {
	near := func(a, b float32) bool { return max(a-b, b-a) < 1e-6 } // the exponents of the exact sums start anew
	for _, optimizer := range []string{"sgd", "{sgd: {momentum: 0.9}}", "rmsprop", "adagrad", "adam", "lamb"} {
		task := textTask(t, continuedJob, optimizer, 2, afterThreeSteps)
		loaded := must(task.LoadWeights(saveTensors(t, threeSteps(t, optimizer)...)))(t)
		restarted := must(task.WithStart(loaded.ForkStart()))(t)
		if restarted.Trajectory != loaded.Trajectory {
			t.Errorf("%s: the stored initial state is that of another run", optimizer)
		}
		got, want := finalState(t, restarted), finalState(t, textTask(t, continuedJob, optimizer, 5, ""))
		if !slices.EqualFunc(got.params, want.params, near) {
			t.Errorf("%s: got %v, want %v", optimizer, got.params, want.params)
		}
		if got.Base != nil || len(loaded.startNotes) != 1 {
			t.Errorf("%s: got the base %v and the notes %v", optimizer, got.Base, loaded.startNotes)
		}
	}
}

func TestOptimizerStepWithSync(t *testing.T) {
	file := threeSteps(t, "adam")
	want, _ := checkpoint.Find(file, "optimizer/v/optimizer/kernel")
	for _, steps := range []string{"1", "2"} {
		sync := "sync: {virtual_workers: 2, local_steps: " + steps + "}"
		task := textTask(t, continuedJob, "{adam: {clipnorm: 1}}", 4, afterThreeSteps+sync)
		task = must(task.LoadWeights(saveTensors(t, file...)))(t)
		got, _ := checkpoint.Find(Snapshot(task, task.Start()).State, want.Name)
		if s := finalState(t, task); !slices.Equal(got.Data, want.Data) || s.Inherited != 3 || s.Step != 4 {
			t.Errorf("%s: %d + %d steps from %v, want 3 + 4 from %v", sync, s.Inherited, s.Step, got.Data, want.Data)
		}
	}
}

func TestOptimizerStepNeedsTheWholeState(t *testing.T) {
	file := threeSteps(t, "adam")
	file[0].Shape = []int{len(file[0].Data)}
	for want, file := range map[string][]checkpoint.Tensor{"has no tensor ": file[1:], "shape mismatch: ": file} {
		_, err := textTask(t, continuedJob, "adam", 1, afterThreeSteps).LoadWeights(saveTensors(t, file...))
		if err == nil || !strings.Contains(err.Error(), want+"optimizer/m/bidirectional/forward_my_cell/kernel") {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestAForkInheritsOnlyAnOptimizerStateOfTheSameDefinitions(t *testing.T) {
	task := textTask(t, continuedJob, "{sgd: {momentum: 0.9}}", 3, "")
	snap := Snapshot(task, finalState(t, task))
	for definitions, want := range map[string]uint64{"keras": 3, "dlnode": 0} {
		j := *task.Job
		j.Definitions = definitions
		if got := must(Fork(&j, task.AllData, nil, snap))(t).StartMeta().Inherited; got != want {
			t.Errorf("%s: inherited %d steps, want %d", definitions, got, want)
		}
	}
}

func TestConflictingFieldsOfOptimizersAreRejected(t *testing.T) {
	const text = `
data: {synthetic: {samples: 10, features: 2, classes: 2, vocabulary: 5}}
model: [embedding: {input_dim: 5, output_dim: 1, sparse: true}, flatten, softmax]
loss: sparse_categorical_crossentropy
%s
`
	for fields, want := range map[string]string{
		"optimizer: {adam: {use_ema: true}}\ndefinitions: keras": "adam.use_ema: is not supported with definitions",
		"optimizer: {adam: {clipnorm: 1}}\nclip_norm: 1":         "adam.clipnorm: cannot be combined with clip_norm",
		"optimizer: {adam: {clipnorm: 1}}":                       "adam.clipnorm: is not supported with an embedding",
		"sparse_optimizer: {sgd: {clipnorm: 1}}":                 "sgd.clipnorm: sparse tables are not clipped",
	} {
		if _, err := openTask(t, parseJob(t, text, fields)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
