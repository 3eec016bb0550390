package step

import "slices"

// The base of a fine-tuning is validated before the first step, so that users see what training gains. All ranks share that attempt, as
// they share any validation. It changes no state, and its results are only reported.

// HasBase reports whether a run begins by validating its initial weights.
func (t *Task) HasBase() bool { return t.Validation != nil && t.StartsTrained() }

// BaseAttempt returns the first attempt at validating the initial state. Usual losses fit its fixed-point range, so it
// needs no retry.
func BaseAttempt(t *Task) *Attempt {
	return &Attempt{Kind: Evaluate, Base: true, ScalarExps: slices.Repeat([]int16{t.countExponent()}, len(t.metrics))}
}

// BaseResults returns the loss and the metrics of a successful BaseAttempt, in the order of [Task.Scalars].
func BaseResults(t *Task, s *State, a *Attempt, vd *Verdict) []float64 {
	return t.validated(s, a, vd).Scalars
}
