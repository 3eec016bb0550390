package step

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/train/report"
)

// Kind says what a state change does.
type Kind string

// Farewell changes no state. It is the closing all-reduce of a group, without a gradient: a
// node closes its links only when all members have received everything.
const (
	Update   Kind = "update"   // one optimizer step
	Evaluate Kind = "evaluate" // loss and metrics of the validation samples
	Restore  Kind = "restore"  // take back the weights of the best epoch
	Finish   Kind = "finish"   // the last state change of a run
	Done     Kind = "done"     // the run has ended: no state change follows
	Farewell Kind = "farewell"
)

// State is all that training changes and all that a checkpoint holds. Every node has one. At
// the same version (Transition) they are equal bit for bit.
type State struct {
	Meta
	params []float32   // all tensors that training can change, one after the other as nn.Model.Tensors lists them
	slots  [][]float32 // the optimizer's, each as long as params
	best   []float32   // params of the best epoch, see Task.restore; nil if there is none yet, or the job needs none

	inRounds bool // units of work are computed from the second moment, too
}

// Params returns the parameters, not a copy: all tensors that training can change.
func (s *State) Params() []float32 { return s.params }

// Slots returns the optimizer's vectors, not copies. Each is as long as Params.
func (s *State) Slots() [][]float32 { return s.slots }

// Meta is the small part of a state, as in a checkpoint's meta.json.
type Meta struct {
	Transition uint64          `json:"transition"`               // the state version: every state change adds 1, and nodes copy from the greatest
	Step       uint64          `json:"step"`                     // optimizer steps done, skipped ones included
	Next       Kind            `json:"next"`                     // the next state change
	GradExps   []int16         `json:"grad_exponents"`           // of the grid of each tensor's gradient
	TrainExps  []int16         `json:"train_exponents"`          // of the grids of loss and metrics in updates
	EvalExps   []int16         `json:"evaluation_exponents"`     // likewise in evaluations
	Repeats    uint64          `json:"repeated_attempts"`        // state changes retried with larger exponents
	Skipped    uint64          `json:"skipped_updates"`          // steps without an update, because the gradient was not finite
	Inherited  uint64          `json:"inherited_steps,omitzero"` // steps of the runs before that the slots of a fork remember
	Running    []report.Number `json:"epoch_sums"`               // sums of loss and metrics, this epoch so far
	Samples    uint64          `json:"epoch_samples"`            // number of samples in them
	History    []report.Epoch  `json:"history"`
	Stopping   stopping        `json:"early_stopping"`
	HasBest    bool            `json:"has_best"`                   // State.best is there
	Plateau    plateau         `json:"reduce_on_plateau,omitzero"` // absent where the job has none
}

// initStart sets the starting state: initial weights, or those of a fork.
func (t *Task) initStart(from *checkpoint.Snapshot) error {
	s := NewState(t)
	if from == nil && t.Job.Weights == nil {
		t.InitParams(s.params)
	}
	if from != nil {
		if err := tensors.Copy(t.ModelTensors(s.params), from.Model); err != nil {
			return fmt.Errorf("fork: %w (to take only what fits, use weights: {from: RUN, skip_mismatch: true} in the job, without --fork)", err)
		}
		if err := tensors.Copy(t.slotTensors(s), from.State); err != nil { // of another optimizer
			for _, v := range s.slots {
				clear(v)
			}
		} else if len(s.slots) > 0 && numerics.Of(t.Job.Numerics) != numerics.Released {
			if s.Inherited, err = optimizerSteps(from); err != nil {
				return fmt.Errorf("fork: %w", err)
			}
		}
	}
	t.start = s
	return nil
}

// optimizerSteps returns the number of steps that the optimizer's slots in a checkpoint remember. Adam
// corrects its moments by it.
func optimizerSteps(snap *checkpoint.Snapshot) (uint64, error) {
	var m Meta
	if err := json.Unmarshal(snap.Meta, &m); err != nil {
		return 0, fmt.Errorf("meta.json: %w", err)
	}
	return m.Inherited + snap.Step, nil
}

// ForkStart returns the starting state of a forked run, nil if the run was not forked. In the run's
// directory of checkpoints, it lets the run go on without the checkpoint that it was forked from.
func (t *Task) ForkStart() *checkpoint.Snapshot {
	if t.from == nil {
		return nil
	}
	return Snapshot(t, t.start)
}

// NewState returns the state at version 0, with all vectors zero.
func NewState(t *Task) *State {
	n := t.Trained.NumParams()
	s := &State{params: pages.Float32s(n)}
	for range t.scheme.slots(t) {
		s.slots = append(s.slots, pages.Float32s(n))
	}
	_, s.inRounds = t.scheme.(*rounds)
	s.Meta = Meta{
		Next:     Update,
		GradExps: exact.StartExponents(len(t.windows)), TrainExps: t.startExponents(Update),
		EvalExps: t.startExponents(Evaluate), Running: make([]report.Number, t.numSums(Update)),
		History: []report.Epoch{},
	}
	return s
}

// StateFor returns a state with the given small part and memory for the vectors that belong to it.
func StateFor(t *Task, m Meta) *State {
	s := NewState(t)
	if s.Meta = m; s.HasBest {
		s.best = pages.Float32s(len(s.params))
	}
	return s
}

// Start returns a copy of the starting state.
func (t *Task) Start() *State {
	s := StateFor(t, t.start.Meta.Clone())
	copy(s.params, t.start.params)
	copy(s.best, t.start.best)
	if t.from != nil { // otherwise the slots are 0, and take no memory until the first step
		for i, v := range t.start.slots {
			copy(s.slots[i], v)
		}
	}
	return s
}

// StartMeta returns the small part of the initial state, not a copy.
func (t *Task) StartMeta() Meta { return t.start.Meta }

// Clone returns a copy that shares no memory with m.
func (m Meta) Clone() Meta {
	m.GradExps, m.TrainExps, m.EvalExps = slices.Clone(m.GradExps), slices.Clone(m.TrainExps), slices.Clone(m.EvalExps)
	m.Running, m.History = slices.Clone(m.Running), slices.Clone(m.History)
	return m
}

// CopyState makes dst equal to src. It allocates no vector that dst already has.
func CopyState(dst, src *State, parallel ParallelFor) {
	dst.Meta = src.Meta.Clone()
	switch {
	case src.best == nil:
		dst.best = nil
	case len(dst.best) != len(src.best):
		dst.best = pages.Float32s(len(src.best))
	}
	copyVectors(parallel, Vectors(dst), Vectors(src))
}

// EpochEnded returns the epoch that the last state change has ended or evaluated, nil if it
// did neither. k is that change's kind, s the state after it.
func EpochEnded(s *State, k Kind) *report.Epoch {
	if n := len(s.History); n > 0 && (k == Evaluate || k == Update && s.Step == s.History[n-1].Step) {
		e := s.History[n-1]
		return &e
	}
	return nil
}

// EpochsWithin returns the epochs that ended within the same round as the last one of a history, before it.
func EpochsWithin(history []report.Epoch) []report.Epoch {
	last := max(len(history)-1, 0)
	first := last
	for first > 0 && history[first-1].WithinRound {
		first--
	}
	return history[first:last]
}

// Progress returns the current epoch, from 1, and the number of steps of the whole job, which
// is smaller than planned if the job has stopped early.
func Progress(t *Task, s *State) (epoch int, steps uint64) {
	switch s.Next {
	case Update:
		return len(s.History) + 1, t.TotalSteps()
	case Evaluate:
		return len(s.History), t.TotalSteps()
	}
	return len(s.History), s.Step
}

// Vectors lists the vectors of a state, not copies: parameters, slots, best weights if there are any.
func Vectors(s *State) [][]float32 {
	all := append([][]float32{s.params}, s.slots...)
	if s.best != nil {
		all = append(all, s.best)
	}
	return all
}
