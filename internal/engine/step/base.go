package step

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/train/report"
)

// Initial weights that are already trained, the base, are validated before the first step. That is the run's first state change, so all
// nodes know the results, and the base is a candidate for the best weights. Under numerics.UnrankedStart, the same attempt changes no state,
// and its results are only reported.

// HasBase reports whether a run begins by validating its initial weights. Keras never does.
func (t *Task) HasBase() bool {
	return t.Validation != nil && !t.Job.FollowsKeras() && t.StartsTrained()
}

// recordsBase reports whether that validation is a state change.
func (t *Task) recordsBase() bool { return !numerics.UnrankedStart.In(t.Job.Numerics) && t.HasBase() }

// ValidatesBase reports whether the attempt validates the initial weights.
func (a *Attempt) ValidatesBase() bool {
	return a.Kind == Evaluate && a.Step == 0 && !a.ScoresPeriod && !a.isOfCall
}

// baseExponents returns the exponents of the first such attempt. Usual losses fit their range, so it needs no retry.
func (t *Task) baseExponents() []int16 {
	return slices.Repeat([]int16{t.countExponent()}, len(t.metrics))
}

// commitBase records the results of such an attempt.
func (t *Task) commitBase(s *State, a *Attempt, vd *Verdict) {
	for _, x := range BaseResults(t, s, a, vd) {
		s.Base = append(s.Base, report.Number(x))
	}
	s.setNext(Update)
}

// baseIsBest reports whether the base is better than the best epoch, by the metric of early stopping, or all epochs have NaN.
// The base does not count against the patience, since a run may get worse before it gets better.
func (t *Task) baseIsBest(s *State) bool {
	es := t.Job.EarlyStopping
	base := t.Monitored(report.Epoch{Validation: s.Base}, es.Monitor) // NaN without a base, and for a training metric
	return es.StartFromEpoch == 0 && improves(base, s.Stopping.Best, s.Stopping.BestEpoch == 0, 0, es.Maximizes())
}

// BaseAttempt returns the first attempt at validating the base without a state change.
func BaseAttempt(t *Task) *Attempt {
	return &Attempt{Kind: Evaluate, Base: true, ScalarExps: t.baseExponents()}
}

// BaseResults returns the loss and the metrics of a successful validation of the base, in the order of [Task.Scalars].
func BaseResults(t *Task, s *State, a *Attempt, vd *Verdict) []float64 {
	return t.validated(s, a, vd).Scalars
}
