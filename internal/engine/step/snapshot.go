package step

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/nn"
)

// Snapshot returns what a checkpoint of the state holds. It shares the vectors with the state.
func Snapshot(t *Task, s *State) *checkpoint.Snapshot {
	b, err := json.Marshal(s.Meta)
	if err != nil {
		panic(fmt.Sprintf("step: the state cannot be encoded: %v", err))
	}
	return &checkpoint.Snapshot{
		Trajectory: t.Trajectory, Transition: s.Transition, Step: s.Step, Epoch: len(s.History),
		Meta: b, Job: t.canonical, Data: t.preprocessing, Model: t.modelTensors(s.params), State: t.stateTensors(s),
	}
}

func (t *Task) slotTensors(s *State) (all []checkpoint.Tensor) {
	for i, name := range t.scheme.slots(t) {
		all = append(all, tensors(t.trained, "optimizer/"+name+"/", s.slots[i])...)
	}
	return all
}

func (t *Task) stateTensors(s *State) []checkpoint.Tensor {
	all := t.slotTensors(s)
	if s.best != nil {
		prefix := "best/"
		if t.keepsLast() && s.restored() {
			prefix = "last/"
		}
		all = append(all, tensors(t.trained, prefix, s.best)...)
	}
	return all
}

func tensors(m *nn.Model, prefix string, flat []float32) (all []checkpoint.Tensor) {
	for _, w := range m.Tensors() {
		all = append(all, checkpoint.Tensor{Name: prefix + w.Name, Shape: w.Shape, Data: flat[w.Off : w.Off+w.Len : w.Off+w.Len]})
	}
	return all
}

// FromSnapshot returns the state in a checkpoint of this run.
func FromSnapshot(t *Task, snap *checkpoint.Snapshot) (*State, error) {
	if snap.Trajectory != t.Trajectory {
		return nil, fmt.Errorf("the checkpoint is of run %x, this is run %x", snap.Trajectory[:4], t.Trajectory[:4])
	}
	var m Meta
	if err := json.Unmarshal(snap.Meta, &m); err != nil {
		return nil, fmt.Errorf("meta.json: %w", err)
	}
	s := stateFor(t, m)
	if err := copyTensors(tensors(t.trained, "", s.params), snap.Model); err != nil {
		return nil, err
	}
	return s, copyTensors(t.stateTensors(s), snap.State)
}

// copyTensors fills dst from the tensors of the same names in src.
func copyTensors(dst, src []checkpoint.Tensor) error {
	byName := make(map[string]checkpoint.Tensor, len(src))
	for _, s := range src {
		byName[s.Name] = s
	}
	for _, d := range dst {
		s, ok := byName[d.Name]
		if !ok {
			return fmt.Errorf("the checkpoint has no tensor %s, which the model needs", d.Name)
		}
		if !slices.Equal(s.Shape, d.Shape) {
			return fmt.Errorf("tensor %s has shape %v in the checkpoint and %v in the model", d.Name, s.Shape, d.Shape)
		}
		copy(d.Data, s.Data)
	}
	return nil
}

// LoadModel returns the weights in a checkpoint: all tensors as nn.Model.Tensors lists them.
func (t *Task) LoadModel(snap *checkpoint.Snapshot) ([]float32, error) {
	p := make([]float32, t.Model.NumParams())
	return p, copyTensors(tensors(t.Model, "", p), snap.Model)
}

// Digest returns SHA-256 of the whole state, as in the manifest of its checkpoint.
func Digest(t *Task, s *State) [32]byte { return checkpoint.Digest(Snapshot(t, s)) }
