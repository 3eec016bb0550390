package step

import (
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/train/report"
)

// Kind is the kind of a state change.
type Kind string

// The kinds. Farewell changes no state: it is the closing all-reduce of a group, without a gradient, so that a node closes its links only
// when all members have received everything.
const (
	Update   Kind = "update"   // one optimizer step
	Evaluate Kind = "evaluate" // loss and metrics of the validation samples
	Restore  Kind = "restore"  // restore the weights of the best epoch
	Finish   Kind = "finish"   // the last state change of a run
	Done     Kind = "done"     // the run has ended: no state change follows
	Pause    Kind = "pause"    // changes only the version, in a run with a feed: see FeedPosition.Pauses
	Farewell Kind = "farewell"
)

// State is everything that training changes and a checkpoint holds. Every node has one, and states of the same version (Transition) are
// bit-identical.
type State struct {
	Meta
	params []float32   // see Task.ParamTensors
	slots  [][]float32 // the optimizer state: denseSlots vectors for params[:dense], then those for params[dense:]
	best   []float32   // params of the best epoch, see Task.restore; nil if there is none yet, or the job needs none

	stability   stability   // the rest of the optimizer state, in pooled layers
	periodStart [][]float32 // params and the optimizer state as they were at Meta.PeriodStart; nil without that

	dense      int          // the number of parameters outside the sparse tables
	denseSlots int          // see slots
	tables     []stateTable // the sparse tables
	averaged   []nn.Tensor  // the tensors with a moving average: see ema.go

	updater *traced.Updater // the memory of a program's updates; nil before the first

	resident *traced.Resident // that may hold the variables of a program: see mirror.go; nil without a device
	loss     error            // see Lost

	watchedSlots []int // the slots on which units of work depend, so that each WatchSum covers them
}

// Params returns the parameters, not a copy: all tensors that training can change. See also [ModelParams].
func (s *State) Params() []float32 {
	s.willWrite()
	return s.params
}

// PassParams returns the parameters for a computation of an engine. A program ignores them, so they stay on its device.
func PassParams(s *State) []float32 { return s.params }

// Slots returns the vectors of the optimizer state, not copies. Without sparse tables or a program, each is as
// long as Params.
func (s *State) Slots() [][]float32 {
	s.willWrite()
	return s.slots
}

// Meta is a state without its vectors, as stored in a checkpoint's meta.json.
type Meta struct {
	Transition uint64          `json:"transition"`               // the state version: every state change adds 1, and nodes copy from the highest
	Step       uint64          `json:"step"`                     // optimizer steps done, skipped ones included
	Next       Kind            `json:"next"`                     // the next state change
	GradExps   []int16         `json:"grad_exponents"`           // of the grid of each tensor's gradient
	TrainExps  []int16         `json:"train_exponents"`          // of the grids of loss and metrics in updates
	EvalExps   []int16         `json:"evaluation_exponents"`     // likewise in evaluations
	Repeats    uint64          `json:"repeated_attempts"`        // state changes retried with other exponents
	Skipped    uint64          `json:"skipped_updates"`          // steps without an update, because the gradient was not finite
	Inherited  uint64          `json:"inherited_steps,omitzero"` // in a fork, steps of earlier runs accumulated in the optimizer state
	Running    []report.Number `json:"epoch_sums"`               // sums of loss and metrics, this epoch so far
	Samples    uint64          `json:"epoch_samples"`            // number of samples in them
	History    []report.Epoch  `json:"history"`
	Stopping   stopping        `json:"early_stopping"`
	HasBest    bool            `json:"has_best"`                   // State.best is set
	Plateau    plateau         `json:"reduce_on_plateau,omitzero"` // omitted if the job doesn't use it

	Base       []report.Number `json:"base,omitempty"`         // validation loss and metrics of trained initial weights: see base.go
	BaseIsBest bool            `json:"base_is_best,omitempty"` // the best weights are those, and not the weights of Stopping.BestEpoch

	// RowGroups holds the digest of each row group of a table that is read in place, or 0 if no step has read it. Its
	// elements are never modified: see row_groups.go.
	RowGroups []uint64 `json:"row_groups,omitempty"`

	// Periods holds the scores of the latest periods, also those of earlier nights. Its elements are never modified.
	Periods     []report.Period `json:"periods,omitempty"`
	PeriodStart *PeriodStart    `json:"period_start,omitempty"` // nil before the first period is scored

	// Absent counts the batches that the short updates of pooled layers have lacked: see updatesBefore.
	Absent uint64 `json:"absent_batches,omitzero"`

	Feed FeedPosition `json:"feed,omitzero"` // omitted until a batch of a feed is consumed

	Failure string `json:"failure,omitempty"` // the error in the last update of a program, with which the run ends
}

// SavedEpoch returns the epoch whose weights the run keeps if it ends now. 0 means the initial weights.
func (m *Meta) SavedEpoch() int {
	switch {
	case m.BaseIsBest:
		return 0
	case m.HasBest:
		return m.Stopping.BestEpoch
	}
	return len(m.History)
}

// NewState returns the state at version 0, with all vectors zero.
func NewState(t *Task) *State {
	s := &State{dense: t.DenseLen(), averaged: t.averagedTensors()}
	s.denseSlots, _ = t.trainer.slotShape(t)
	s.allocate(t)
	s.Meta = Meta{
		Next:     Update,
		GradExps: exact.StartExponents(len(t.windows)), TrainExps: t.startExponents(Update),
		EvalExps: t.startExponents(Evaluate), History: []report.Epoch{},
	}
	t.trainer.initState(t, s)
	return s
}

// allocate sets the vectors, and the tables that are parts of them.
func (s *State) allocate(t *Task) {
	n, skipped := t.ParamsLen(), 0
	if n > s.dense {
		const cacheLine = 16 // elements; a row of that length then takes one cache line and not two
		skipped = -s.dense & (cacheLine - 1)
	}
	s.params = pages.Float32s(max(1, skipped+n))[skipped:][:n] // its address identifies even a state without weights
	s.clearSlots(t)
}

// clearSlots replaces the optimizer state by new vectors of zeros, which use no memory until they are written.
func (s *State) clearSlots(t *Task) {
	s.slots, s.stability = nil, t.newStability()
	vectors, length := t.trainer.slotShape(t)
	for range vectors {
		s.slots = append(s.slots, pages.Float32s(length))
	}
	for range t.tableSlots() {
		s.slots = append(s.slots, pages.Float32s(len(s.params)-s.dense))
	}
	s.findTables(t)
}

// findTables sets the tables to their parts of the vectors.
func (s *State) findTables(t *Task) {
	s.tables = nil
	for _, x := range t.tables() {
		table := stateTable{name: x.Name, width: x.Shape[1], params: s.params[x.Off:][:x.Len]}
		for _, slot := range s.slots[s.denseSlots:] {
			table.slots = append(table.slots, slot[x.Off-s.dense:][:x.Len])
		}
		s.tables = append(s.tables, table)
	}
}

// tableSlots returns the names of the vectors of the optimizer state of the sparse tables.
func (t *Task) tableSlots() []string {
	if len(t.tables()) == 0 {
		return nil
	}
	return ruleSlots(t.TableOptimizers[0].Slots(), t.TableOptimizers[0])
}

// ruleSlots returns the names of the vectors of an optimizer's state, without the moving average.
func ruleSlots(names []string, o optim.Optimizer) []string {
	if o.UsesEMA() {
		return names[:len(names)-1]
	}
	return names
}

// StateFor returns a state with the given metadata and zero vectors.
func StateFor(t *Task, m Meta) *State {
	s := NewState(t)
	s.setMeta(m)
	return s
}

// setMeta sets the metadata, and allocates or drops the optional vectors accordingly. The caller then fills them.
func (s *State) setMeta(m Meta) {
	s.Meta = m
	s.willReplace()
	s.forgetChecksums()
	s.allocatePeriodStart()
	if !s.HasBest {
		s.best = nil
	} else if s.best == nil {
		s.best = pages.Float32s(len(s.params))
	}
}

// Clone returns a copy that shares no memory with m.
func (m Meta) Clone() Meta {
	m.GradExps, m.TrainExps, m.EvalExps = slices.Clone(m.GradExps), slices.Clone(m.TrainExps), slices.Clone(m.EvalExps)
	m.Running, m.History, m.Base = slices.Clone(m.Running), slices.Clone(m.History), slices.Clone(m.Base)
	m.Feed.ValidationSums = slices.Clone(m.Feed.ValidationSums)
	return m
}

// CopyState makes dst equal to src. It allocates no vector that dst already has.
func CopyState(dst, src *State, parallel ParallelFor) {
	dst.setMeta(src.Meta.Clone())
	copyVectors(parallel, Vectors(dst), Vectors(src))
	copyChecksums(dst, src)
	dst.loss = src.Lost()
}

// EpochEnded returns the epoch that the last state change has ended or evaluated, nil if it
// did neither. k is that change's kind, s the state after it.
func EpochEnded(s *State, k Kind) *report.Epoch {
	validatesEpoch := k == Evaluate && s.PeriodStart == nil && s.Feed.ValidationBatches == 0
	if n := len(s.History); n > 0 && (validatesEpoch || k == Update && s.Step == s.History[n-1].Step) {
		e := s.History[n-1]
		return &e
	}
	return nil
}

// EpochsWithin returns the earlier epochs that ended within the same round as the last epoch of a history.
func EpochsWithin(history []report.Epoch) []report.Epoch {
	last := max(len(history)-1, 0)
	first := last
	for first > 0 && history[first-1].WithinRound {
		first--
	}
	return history[first:last]
}

// Progress returns the current epoch (1-based) and the total number of steps, which is smaller than planned after early stopping.
func Progress(t *Task, s *State) (epoch int, steps uint64) {
	switch {
	case s.Next == Update, s.Next == Evaluate && t.HasPeriods():
		return len(s.History) + 1, t.expectedSteps(s)
	case s.Next == Evaluate:
		return max(1, len(s.History)), t.expectedSteps(s)
	}
	return len(s.History), s.Step
}

// Vectors lists the vectors of a state, not copies: parameters, optimizer state, and any best weights or start of a
// period. Only those of a state that has just got its metadata may be written.
func Vectors(s *State) [][]float32 {
	s.refresh()
	all := append(s.learned(), s.periodStart...)
	if s.best != nil {
		all = append(all, s.best)
	}
	return all
}
