package step

import (
	"encoding/json"
	"fmt"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/tensors"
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
		Meta: b, Job: t.canonical, Data: t.preprocessing, Model: t.ModelTensors(s.params), State: t.stateTensors(s),
		Frozen: t.sharedTensors(s),
	}
}

// minSharedBytes is the size of frozen tensors from which checkpoints share them.
const minSharedBytes = 4 << 20

// sharedTensors returns the frozen tensors that the checkpoint of s shares with the stored initial state. The final one shares none, so
// that other programs can read it. Nor do those of older numerics versions, whose files stay as their release wrote them.
func (t *Task) sharedTensors(s *State) map[string]bool {
	if t.from == nil || s.Transition == 0 || s.Next == Done || numerics.Of(t.Job.Numerics) <= numerics.V3 {
		return nil
	}
	names, size := map[string]bool{}, int64(0)
	for _, x := range t.Model.Tensors() {
		if x.Use == nn.Frozen {
			names[x.Name], size = true, size+4*int64(x.Len)
		}
	}
	if size < minSharedBytes {
		return nil
	}
	return names
}

func (t *Task) slotTensors(s *State) (all []checkpoint.Tensor) {
	for i, name := range t.scheme.slots(t) {
		all = append(all, tensors.Of(t.Trained, "optimizer/"+name+"/", s.slots[i])...)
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
		all = append(all, tensors.Of(t.Trained, prefix, s.best)...)
	}
	return all
}

// FromSnapshot returns the state in a checkpoint of this run.
func FromSnapshot(t *Task, snap *checkpoint.Snapshot) (*State, error) {
	s := NewState(t)
	if err := Overwrite(t, s, snap); err != nil {
		return nil, err
	}
	return s, nil
}

// Overwrite is like FromSnapshot, but uses the memory of s. After an error, s is undefined.
func Overwrite(t *Task, s *State, snap *checkpoint.Snapshot) error {
	if snap.Trajectory != t.Trajectory {
		return fmt.Errorf("the checkpoint belongs to run %x, but this is run %x", snap.Trajectory[:4], t.Trajectory[:4])
	}
	var m Meta
	if err := json.Unmarshal(snap.Meta, &m); err != nil {
		return fmt.Errorf("meta.json: %w", err)
	}
	s.setMeta(m)
	if err := tensors.Copy(tensors.Of(t.Trained, "", s.params), snap.Model); err != nil {
		return err
	}
	return tensors.Copy(t.stateTensors(s), snap.State)
}

// LoadModel returns the weights in a checkpoint as one vector, in the order of nn.Model.Tensors.
func (t *Task) LoadModel(snap *checkpoint.Snapshot) ([]float32, error) {
	p := make([]float32, t.Model.NumParams())
	return p, tensors.Copy(tensors.Of(t.Model, "", p), snap.Model)
}

// Digest returns the SHA-256 of the whole state, as in the manifest of its checkpoint.
func Digest(t *Task, s *State) [32]byte { return checkpoint.Digest(Snapshot(t, s)) }
