package step

import (
	"errors"
	"path"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
)

// A run with pretrained weights is like a fork: its initial state is part of the run fingerprint and is stored with its checkpoints. So
// the run resumes without the weights file, and nodes without the file receive the state from their peers.

// ErrNoWeights is returned when training a task whose pretrained weights have not been loaded.
var ErrNoWeights = errors.New("the job starts from pretrained weights, which have not been loaded (train the task that LoadWeights returns)")

// LacksWeights reports whether the task still needs its initial state, from the job's weights file or from another node.
func (t *Task) LacksWeights() bool { return t.Job.Weights != nil && t.from == nil }

// LoadWeights returns a task that starts from the weights in a file, loaded as the job's weights section specifies. Layers without
// weights in the file are randomly initialized. [Task.Notes] reports what was loaded.
func (t *Task) LoadWeights(path string) (*Task, error) {
	start, notes, err := t.trainer.readStart(t, path)
	if err != nil {
		return nil, err
	}
	loaded, err := t.startingFrom(start, (*task.Task).TakeTensors)
	if err != nil {
		return nil, err
	}
	loaded.startNotes = notes
	return loaded, nil
}

func (*layerTrainer) readStart(t *Task, path string) (*checkpoint.Snapshot, []dataset.Note, error) {
	all, notes, err := t.ReadWeights(path)
	if err != nil {
		return nil, nil, err
	}
	initial := t.initial()
	if w := t.Job.Weights; w != nil && w.OptimizerStep > 0 {
		initial = NewState(t)
		initial.Inherited = uint64(w.OptimizerStep)
		if err := task.ReadOptimizerState(path, t.inheritedSlots(initial), isStability); err != nil {
			return nil, nil, t.Job.Blame("weights.optimizer_step", err)
		}
	}
	start := Snapshot(t, initial)
	start.Model, start.State = all, t.slotTensors(initial) // without the raw weights of use_ema
	return start, notes, nil
}

// inheritedSlots lists the part of a state that weights.optimizer_step loads: that of the job's optimizers, for the
// trainable tensors. The outer step of rounds starts without momentum.
func (t *Task) inheritedSlots(s *State) []checkpoint.Tensor {
	wanted := map[string]bool{stabilityName: true}
	for _, slot := range slices.Concat(t.Optimizer.Slots(), t.tableSlots()) {
		for _, x := range t.Trained.Tensors() {
			wanted[task.SlotName(slot, x.Name)] = x.Use == nn.Weight
		}
	}
	return slices.DeleteFunc(t.slotTensors(s), func(x checkpoint.Tensor) bool { return !wanted[x.Name] })
}

// StartsTrained reports whether the initial weights can already do the task, as those of a fork, a language model or a classifier that
// keeps its head. A new head is recognized by its values, which are those that the seed draws, so the answer is the same for a task that
// was rebuilt from the stored initial state. It is false as long as the task [Task.LacksWeights].
func (t *Task) StartsTrained() bool { return t.trainer.startsTrained(t) }

func (*layerTrainer) startsTrained(t *Task) bool {
	if t.from == nil || t.HasPeriods() { // the scores of a period need no base
		return false
	}
	if t.Job.Weights == nil || t.Job.Pretrained != nil && t.PredictsTokens() { // nothing is drawn, and the head may be large
		return true
	}
	for i, x := range slices.Backward(t.Model.Tensors()) {
		if path.Base(x.Name) != "kernel" {
			continue
		}
		drawn := checkpoint.Tensor{Data: make([]float32, x.Len)}
		for _, draw := range t.Model.InitTensor(t.Job.Seed, i, drawn.Data) {
			draw()
		}
		head, _ := checkpoint.Find(t.from.Model, x.Name) // it has all tensors of the model
		return !head.Values().Equal(drawn.Values())
	}
	return true
}
