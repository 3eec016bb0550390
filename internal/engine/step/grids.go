package step

import (
	"math"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// The grids of the state follow a shrinking value by one bit in each step, so after one huge gradient or loss they are
// far too coarse. An attempt that leaves too few bits of the largest term of a sum is retried like one that overflows,
// with the exponents that it has seen. The state then continues from these.
//
// The constants are part of the numerics version.
const (
	keptGradientBits = 32 // more than float32 has, since an optimizer such as Adam also needs the small elements
	keptScalarBits   = 24 // of losses and metrics, whose terms are single samples and vary more
)

// slacks has the results of exact.Slack for the gradients and the scalars of an attempt.
type slacks struct{ grad, scalar int }

// slacksOf returns the slacks of a kind of attempts.
func (t *Task) slacksOf(k Kind) slacks {
	if numerics.CoarseGrids.In(t.Job.Numerics) {
		return slacks{math.MaxInt, math.MaxInt}
	}
	if k == Evaluate {
		return slacks{scalar: exact.Slack(t.maxEvaluatedSamples(), keptScalarBits)}
	}
	return slacks{exact.Slack(t.maxUnits(), keptGradientBits), exact.Slack(t.maxUpdateSamples(), keptScalarBits)}
}

// isTooCoarse reports whether the grids of an attempt have cost too much precision. Those of a retry never have, and
// neither have those of a log entry or of the validation of the base, which know no exponents of the state.
func (a *Attempt) isTooCoarse(t *Task, vd *Verdict) bool {
	if a.Overflow != nil {
		return false
	}
	state, slack := a.unguessed, t.slacksOf(a.Kind)
	return state.grad != nil && exact.Coarse(state.grad, vd.grad, slack.grad) ||
		state.scalar != nil && exact.Coarse(state.scalar, vd.scalar, slack.scalar) ||
		a.guessedTooLarge(t, vd)
}

// commitGrids adapts some exponents of a state to what an attempt has seen.
func commitGrids(exps, seen []int16, slack int) {
	exact.Lower(exps, seen, slack)
	exact.Commit(exps, seen)
}
