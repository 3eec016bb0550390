package step

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/job"
)

// transfer fills a task with the tensors of a checkpoint: SetTensors, or TakeTensors if nothing else uses the checkpoint.
type transfer func(t *task.Task, params []float32, src []checkpoint.Tensor) error

// initStart sets the initial state: random weights, or those of a fork. Pretrained weights are missing until LoadWeights.
func (t *Task) initStart(fill transfer) error {
	s := NewState(t)
	t.start = s
	if t.from == nil {
		if t.Job.Weights == nil {
			t.InitParams(s.params)
			s.startAverage()
		}
		return nil
	}
	inherits, err := t.trainer.inheritSlots(t, s, t.from)
	if err != nil {
		return fmt.Errorf("fork: %w", err)
	}
	if err := fill(&t.Task, s.params, t.from.Model); err != nil {
		return fmt.Errorf("fork: %w (to load only the matching layers, use weights: {from: RUN, skip_mismatch: true} in the job instead of --fork)", err)
	}
	from := *t.from // keeps no vector of the checkpoint alive that the task has a copy of
	from.Sums = nil
	from.Model = t.ModelTensors(s.params)
	t.indexBase(&from)
	if !inherits { // a different optimizer starts from zero
		s.clearSlots(t)
		from.State = nil
	}
	s.startAverage()
	t.from = &from
	if t.recordsBase() || t.HasPeriods() { // before from gets slices of the vectors, which setNext may swap
		s.setNext(Evaluate)
	}
	if err := s.inheritRaw(&from); err != nil {
		return fmt.Errorf("fork: %w", err)
	}
	from.Model = t.modelTensors(s)
	if inherits && t.Trained == t.Model { // otherwise WithNumerics may need the optimizer state of frozen layers
		from.State = append(t.slotTensors(s), s.rawTensors()...)
	}
	if hasState := len(s.slots) > 0 || s.stability != nil; inherits && hasState && t.inheritsSteps() {
		if s.Inherited, err = optimizerSteps(t.from); err != nil {
			return fmt.Errorf("fork: %w", err)
		}
	}
	return nil
}

// copySlots copies the optimizer state of a checkpoint to a new state, and reports whether it suits the task.
func (t *Task) copySlots(s *State, from *checkpoint.Snapshot) bool {
	isSlot := func(x checkpoint.Tensor) bool { return task.IsSlotName(x.Name) && !isStability(x) }
	if len(s.slots) == 0 && s.stability != nil && slices.ContainsFunc(from.State, isSlot) {
		return false // plain SGD lacks no tensor, but the limit and the warm-up are those of another optimizer
	}
	wanted := t.slotTensors(s)
	if !slices.ContainsFunc(from.State, isStability) {
		wanted = slices.DeleteFunc(wanted, isStability)
	}
	return t.sharesDefinitions(from) && tensors.CopyToZeros(wanted, from.State) == nil
}

// sharesDefinitions reports whether a checkpoint's job has the same definitions, which give an optimizer state its
// meaning. A checkpoint without a readable job has the default ones.
func (t *Task) sharesDefinitions(snap *checkpoint.Snapshot) bool {
	var other struct{ Definitions string }
	followsKeras := json.Unmarshal(snap.Job, &other) == nil && other.Definitions == job.KerasDefinitions
	return followsKeras == t.Job.FollowsKeras()
}

// indexBase hashes the frozen tensors of the initial state, unless that has their hashes from its checkpoint or from another node.
func (t *Task) indexBase(start *checkpoint.Snapshot) {
	mayIndex := t.HasFrozenVariables() || !numerics.UnindexedBase.In(t.Job.Numerics)
	if names, _ := t.frozenNames(); len(names) > 0 && mayIndex {
		frozen := slices.DeleteFunc(slices.Clone(start.Model), func(x checkpoint.Tensor) bool { return !names[x.Name] })
		t.baseIndex = tensors.Index(frozen, start.BaseIndex)
		t.baseDigest = t.baseIndex.Digest()
	}
	start.BaseIndex = t.baseIndex
}

// digestStart returns the digest of the initial state, in which the index of the base stands for its tensors.
// It hashes only the files that startSums lacks, and adds them.
func (t *Task) digestStart() [32]byte {
	start := Snapshot(t, t.initial())
	start.Sums = t.startSums
	if t.LacksWeights() && (t.Job.FollowsKeras() || t.Feed.Calls) { // other jobs keep even this provisional fingerprint
		start.State = nil // zeros, which take seconds per gigabyte to hash
	}
	if t.baseIndex != nil {
		frozen, _ := t.frozenNames()
		start.Model = slices.DeleteFunc(start.Model, func(x checkpoint.Tensor) bool { return frozen[x.Name] })
	}
	m := checkpoint.Describe(start)
	t.startSums = m.TensorSums()
	if t.baseIndex == nil {
		return m.Digest()
	}
	return sha256.Sum256(fmt.Appendf(nil, "%x\n%x\n", m.Digest(), t.baseDigest))
}

// optimizerSteps returns the number of steps accumulated in a checkpoint's optimizer state. Adam needs it for bias correction.
func optimizerSteps(snap *checkpoint.Snapshot) (uint64, error) {
	var m Meta
	if err := json.Unmarshal(snap.Meta, &m); err != nil {
		return 0, fmt.Errorf("meta.json: %w", err)
	}
	return m.Inherited + snap.Step + m.Absent, nil
}

// ForkStart returns the initial state of a forked run, or nil if the run was not forked. It is stored with the run's checkpoints, so that
// the run can resume without the checkpoint that it was forked from.
func (t *Task) ForkStart() *checkpoint.Snapshot {
	if t.from == nil {
		return nil
	}
	return Snapshot(t, t.start)
}

// KeepStart writes the initial state of a forked run, unless the store has it. It does nothing for another run.
func (t *Task) KeepStart(store *checkpoint.Store) error {
	start := t.ForkStart()
	if start == nil {
		return nil
	}
	start.Sums = t.startSums
	return store.KeepStart(start)
}

// identifyFrom is like identify, for a task that starts from a checkpoint, which may be nil. If the known sums of that
// checkpoint lead to its own fingerprint, it is the stored initial state of this run, and is not hashed again.
func (t *Task) identifyFrom(from *checkpoint.Snapshot) {
	if from != nil && from.Transition == 0 && from.Sums != nil {
		t.startSums = from.Sums
		t.identify()
		if t.Trajectory == from.Trajectory {
			return
		}
	}
	t.startSums = nil
	t.identify()
}

// redrawsStart reports whether the task keeps no initial parameters, because they are many and the seed determines them.
func (t *Task) redrawsStart() bool {
	return t.from == nil && t.Job.Weights == nil && t.Trained == t.Model && t.StateBytes() > LargeState
}

// initial returns the initial state, which must not be modified.
func (t *Task) initial() *State {
	if t.start.params == nil {
		return t.Start()
	}
	return t.start
}

// Start returns a copy of the initial state. As far as its optimizer state is zero, that uses no memory until the first step.
func (t *Task) Start() *State {
	s := StateFor(t, t.start.Meta.Clone())
	if t.start.params == nil {
		t.InitParams(s.params)
	}
	copy(s.params, t.start.params)
	s.startAverage()
	if t.from != nil {
		raw, average := s.rawAndAverage()
		startRaw, startAverage := t.start.rawAndAverage()
		copyTensors(s.averaged, raw, startRaw)
		copyTensors(s.averaged, average, startAverage)
		_ = tensors.CopyToZeros(t.slotTensors(s), t.slotTensors(t.start)) // they have the same names and shapes
	}
	return s
}

// StartMeta returns the metadata of the initial state, not a copy.
func (t *Task) StartMeta() Meta { return t.start.Meta }
