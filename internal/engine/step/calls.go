package step

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/train/report"
)

// With feed.calls, an epoch is a function of the program's variables and of its batches. The writer may then begin a
// new run between any two epochs, as after a restart from its own checkpoint, and still gets the same bits. Three parts
// of an update would otherwise depend on the run: the exponents of its grids, their number of bits, and the noise of
// the quantization.

// endCall lets the next epoch begin as the first one did.
func (t *Task) endCall(s *State) {
	if t.Feed.Calls {
		s.GradExps = exact.StartExponents(len(t.windows))
	}
}

// beginsEvaluation reports whether a batch begins a call that only evaluates, where an attempt would begin an update.
func (t *Task) beginsEvaluation(s *State, a *Attempt, l *batches.Label) bool {
	beginsCall := t.Feed.Calls && a.Kind == Update && a.fed == nil && s.Step == s.lastEpochEnd()
	return beginsCall && t.Feed.Validation && l.Has(batches.Validates)
}

// NextAttemptFor is [NextAttempt] with the kind that [SetBatch] gives it for some batches. l is nil if there are none.
func NextAttemptFor(t *Task, s *State, l *batches.Label) *Attempt {
	a := NextAttempt(t, s)
	if l != nil && t.beginsEvaluation(s, a, l) {
		return firstAttempt(t, s, Evaluate)
	}
	return a
}

// skipTraining adds the epoch of a call that only evaluates. It has no steps, and so no logs of training.
func (t *Task) skipTraining(s *State) {
	logs := slices.Repeat([]report.Number{report.Number(math.NaN())}, len(t.scalarNames))
	rate := report.Number(LearningRate(t, s))
	s.History = append(s.History, report.Epoch{Epoch: len(s.History) + 1, Step: s.Step, LR: rate, Train: logs})
	s.setNext(Evaluate)
}

// largestBatch returns the most samples in a fed batch of a kind of attempts.
func (t *Task) largestBatch(k Kind) int {
	if t.Feed.Calls && k == Update {
		return t.Plan.Global
	}
	return t.Feed.LargestBatch
}

// updateKey returns the position by which the noise of an update is keyed.
func (t *Task) updateKey(a *Attempt) uint64 {
	if t.Feed.Calls && len(a.fed) > 0 {
		return a.fed[0].batch.Key() + a.stepInEpoch
	}
	return t.stepKey(a.Step)
}

// lastEpochEnd returns the number of steps of all epochs that have ended.
func (m *Meta) lastEpochEnd() uint64 {
	if len(m.History) == 0 {
		return 0
	}
	return m.History[len(m.History)-1].Step
}

// HasOnlyEvaluated reports whether the last epoch of a state is a call whose writer needs no state.
func HasOnlyEvaluated(t *Task, s *State) bool {
	return t.Feed.Calls && len(s.History) > 0 && len(s.History[len(s.History)-1].Validation) > 0
}
