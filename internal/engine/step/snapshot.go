package step

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// Snapshot returns what a checkpoint of the state holds. It shares the vectors with the state.
func Snapshot(t *Task, s *State) *checkpoint.Snapshot { return snapshot(t, s, s.Meta) }

// EpochSnapshot is like Snapshot for the state at the end of an epoch, but follows checkpoint.short_history.
func EpochSnapshot(t *Task, s *State) *checkpoint.Snapshot {
	meta := s.Meta
	if t.Job.Checkpoint.ShortHistory {
		meta.History = s.History[len(s.History)-1-len(EpochsWithin(s.History)):]
	}
	return snapshot(t, s, meta)
}

// SetHistory replaces the history in a snapshot, so that a run can continue from a result of EpochSnapshot.
func SetHistory(snap *checkpoint.Snapshot, history []report.Epoch) (err error) {
	var meta storedMeta
	if err := json.Unmarshal(snap.Meta, &meta); err != nil {
		return fmt.Errorf("meta.json: %w", err)
	}
	meta.History = history
	snap.Meta, err = json.Marshal(meta)
	return err
}

func snapshot(t *Task, s *State, meta Meta) *checkpoint.Snapshot {
	s.refresh()
	b, err := json.Marshal(storedMeta{meta, t.DataUse()})
	if err != nil {
		panic(fmt.Sprintf("step: the state cannot be encoded: %v", err))
	}
	snap := &checkpoint.Snapshot{
		Trajectory: t.Trajectory, Transition: s.Transition, Step: s.Step, Epoch: len(s.History),
		Meta: b, Job: t.canonical, Data: t.preprocessing, State: t.stateTensors(s),
		Frozen: t.sharedTensors(s), SharedBase: t.sharesBase(), BaseIndex: t.baseIndex, Intermediate: s.Next != Done,
	}
	if !t.LacksWeights() {
		snap.Model = t.modelTensors(s)
	}
	if t.HasFrozenVariables() && s.Transition > 0 {
		t.omitFrozenVariables(snap)
	}
	return snap
}

// sharesBase reports whether the checkpoints have a shared base. No other file can store quantized tensors.
func (t *Task) sharesBase() bool {
	isQuantized := func(x checkpoint.Tensor) bool { return x.Values().Quantized() }
	return t.Job.Checkpoint.SharedBase || t.HasFrozenVariables() ||
		slices.ContainsFunc(tensors.Held(t.Trained), isQuantized)
}

// minSharedBytes is the size of frozen tensors from which checkpoints share them with the initial state.
const minSharedBytes = 4 << 20

// sharedTensors returns the frozen tensors that the checkpoint of s shares instead of storing them. With a shared base,
// these are all frozen tensors. Otherwise an intermediate checkpoint shares them with the stored initial state. The
// final checkpoint then shares none, so that other frameworks can read it.
func (t *Task) sharedTensors(s *State) map[string]bool {
	always := t.sharesBase()
	intermediate := s.Transition != 0 && s.Next != Done
	withStart := t.from != nil && intermediate
	if !always && !withStart {
		return nil
	}
	names, size := t.frozenNames()
	if !always && size < minSharedBytes {
		return nil
	}
	return names
}

// frozenNames returns the names of the model's frozen tensors, and their bytes in float32.
func (t *Task) frozenNames() (names map[string]bool, size int64) {
	names = map[string]bool{}
	for _, x := range t.Model.Tensors() {
		if x.Use == nn.Frozen {
			names[x.Name], size = true, size+4*int64(x.Len)
		}
	}
	for _, x := range t.FrozenVariables() {
		names[x.Name], size = true, size+4*int64(x.Values().Len())
	}
	return names, size
}

// slotTensors lists the optimizer state under its names in a checkpoint.
func (t *Task) slotTensors(s *State) []checkpoint.Tensor { return t.trainer.slotTensors(t, s) }

func (l *layerTrainer) slotTensors(t *Task, s *State) (all []checkpoint.Tensor) {
	for i, name := range ruleSlots(l.stepping.slots(t), t.Optimizer) {
		for _, x := range t.Trained.Tensors() {
			if !x.Sparse {
				all = append(all, slotTensor(name, x, s.slots[i][x.Off:]))
			}
		}
	}
	for i, name := range t.tableSlots() {
		for k, table := range t.tables() {
			all = append(all, slotTensor(name, table.Tensor, s.tables[k].slots[i]))
		}
	}
	return append(all, s.stability.tensors()...)
}

// slotTensor returns a tensor's part of a vector of the optimizer state, which values begins with.
func slotTensor(slot string, of nn.Tensor, values []float32) checkpoint.Tensor {
	return checkpoint.Tensor{Name: task.SlotName(slot, of.Name), Shape: of.Shape, Data: values[:of.Len:of.Len]}
}

func (t *Task) stateTensors(s *State) []checkpoint.Tensor {
	all := slices.Concat(t.slotTensors(s), s.rawTensors(), t.periodStartTensors(s))
	if s.best != nil {
		prefix := "best/"
		if t.keepsLast() && s.restored() {
			prefix = "last/"
		}
		all = append(all, t.ParamTensors(prefix, s.best)...)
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

// TakeSnapshot is like FromSnapshot for a checkpoint that was read only for this call. It releases the memory of a large optimizer state
// as it copies it, and leaves snap.State undefined.
func TakeSnapshot(t *Task, snap *checkpoint.Snapshot) (*State, error) {
	if t.StateBytes() <= LargeState || snap.Transition == 0 { // a store may share the initial state with the task
		return FromSnapshot(t, snap)
	}
	s := NewState(t)
	if err := overwrite(t, s, snap, tensors.Move); err != nil {
		return nil, err
	}
	return s, nil
}

// Overwrite is like FromSnapshot, but uses the memory of s. After an error, s is undefined.
func Overwrite(t *Task, s *State, snap *checkpoint.Snapshot) error {
	return overwrite(t, s, snap, tensors.Copy)
}

func overwrite(t *Task, s *State, snap *checkpoint.Snapshot, fillState func(dst, src []checkpoint.Tensor) error) error {
	if snap.Trajectory != t.Trajectory {
		return fmt.Errorf("the checkpoint belongs to run %x, but this is run %x", snap.Trajectory[:4], t.Trajectory[:4])
	}
	var m Meta
	if err := json.Unmarshal(snap.Meta, &m); err != nil {
		return fmt.Errorf("meta.json: %w", err)
	}
	if err := t.trainer.checkMeta(t, &m); err != nil {
		return fmt.Errorf("meta.json: %w", err)
	}
	s.setMeta(m)
	if err := tensors.Copy(s.model().replace(t.ParamTensors("", s.params)), snap.Model); err != nil {
		return err
	}
	return fillState(t.stateTensors(s), snap.State)
}

// LoadModel returns the weights in a checkpoint as one vector, at the offsets of nn.Model.Tensors.
func (t *Task) LoadModel(snap *checkpoint.Snapshot) ([]float32, error) {
	if err := t.CheckIsModel(); err != nil {
		return nil, err
	}
	p := make([]float32, t.Model.NumParams())
	return p, tensors.Copy(tensors.Of(t.Model, "", p), snap.Model)
}

// WithWeights returns a task for Evaluate and Predict, and its parameters, with the weights in a checkpoint. Unlike LoadModel, it shares
// the memory of tensors with the checkpoint.
func (t *Task) WithWeights(snap *checkpoint.Snapshot) (*Task, []float32, error) {
	whole, params, err := t.WithTensors(snap.Model)
	loaded := *t
	loaded.Task = *whole
	return &loaded, params, err
}

// Digest returns the SHA-256 of the whole state, as in the manifest of its checkpoint.
func Digest(t *Task, s *State) [32]byte { return checkpoint.Digest(Snapshot(t, s)) }
