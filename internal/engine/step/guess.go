package step

import (
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// The grid of a sum follows the values of earlier steps. A sum that has had only zeros, as all have at the start and LoRA's A has until B
// has moved, still has exact.MinExponent in the state, which any value overflows. An attempt replaces that by a guess. A term has far more
// bits than a float32, so one guess suits values of very different sizes. If it is too small or far too large, the retry takes the exponents
// that the attempt has seen. Guesses never enter the state. The constants are part of the numerics version.
const (
	guessedExponent = 10 // of gradients, changes of weights, losses and metrics
	fewestBits      = 20 // that a guess must leave of the largest value
)

// GuessesExponents reports whether the first update and the first validation usually need only one attempt.
func GuessesExponents(t *Task) bool { return !numerics.UnguessedRanges.In(t.Job.Numerics) }

// exponents are those of the grids of an attempt. An evaluation has none of gradients.
type exponents struct{ grad, scalar []int16 }

// setExponents sets the exponents of a first attempt, given those of the state.
func (a *Attempt) setExponents(t *Task, state exponents) {
	a.GradExps, a.ScalarExps = append(a.GradExps, state.grad...), append(a.ScalarExps, state.scalar...)
	if !GuessesExponents(t) {
		return
	}
	a.unguessed = state
	for i, e := range state.grad {
		a.GradExps[i] = t.scheme.firstExponent(t, a, i, e)
	}
	for i, e := range state.scalar {
		a.ScalarExps[i] = guessed(e, guessedExponent)
	}
}

// guessed returns an exponent of the state, or a guess if its sum has had only zeros.
func guessed(ofState, guess int16) int16 {
	if ofState == exact.MinExponent {
		return guess
	}
	return ofState
}

// guessedTooLarge reports whether a guess of a first attempt has cost too much precision.
//
// The gradient of some tensors, such as the bias of attention's keys, is only rounding noise. So a run, which guesses
// once, judges all gradients by the largest. Calls guess again and again, and judge each by itself.
func (a *Attempt) guessedTooLarge(t *Task, vd *Verdict) bool {
	coarse := func(seen int16, terms int) bool {
		return seen != exact.None && exact.Bits(terms)-guessedExponent+int(seen) < fewestBits
	}
	samples := t.maxUpdateSamples()
	if a.Kind == Evaluate {
		samples = t.maxEvaluatedSamples()
	}
	for i, e := range a.unguessed.scalar {
		if e == exact.MinExponent && coarse(vd.scalar[i], samples) {
			return true
		}
	}
	judgesEach := t.Feed.Calls && !numerics.CoarseGrids.In(t.Job.Numerics)
	for i, e := range a.unguessed.grad {
		switch {
		case e != exact.MinExponent || vd.grad[i] == exact.None:
		case !judgesEach:
			return coarse(slices.Max(vd.grad), t.maxUnits())
		case coarse(vd.grad[i], t.maxUnits()):
			return true
		}
	}
	return false
}
