package step

import (
	"errors"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// rounds is the stepping of jobs with several local steps. In a round, each virtual worker
//
//  1. copies the parameters and Adam's second moment from the state,
//  2. takes the round's steps on its share of each batch (see deal), with the job's Adam or AdamW but without a first moment,
//  3. contributes its change of the parameters, and its second moment as sums of rows and columns.
//
// The outer step applies the mean change with Nesterov momentum, as in DiLoCo (Douillard et al. 2023, arXiv 2311.08105), and rebuilds the
// second moment. Unlike in DiLoCo, a virtual worker keeps no state between rounds, so any node can compute it.
//
// In a pooled job, a local step takes a whole batch instead of a share: see pooled_rounds.go.
type rounds struct {
	localSteps int // the most in a round
	inner      optim.Optimizer
	moments    moments
}

// The constants of rounds. They are part of the numerics version.
const (
	outerMomentum = 0.8

	// Weights change fastest early in training, so a round has at most one step per rampSteps earlier steps, but at least shortestRound.
	rampSteps     = 16
	shortestRound = 4

	// The first guess for the sums of second moments suits gradients with a norm of 100, with the default beta_2.
	guessedMoment = 6

	// Second moments start at zero, and can outgrow the usual headroom from one round to the next.
	earlySteps    = rampSteps * shortestRound
	earlyHeadroom = 8
)

// The vectors of the optimizer state in rounds.
const (
	secondMoment = iota
	outerVelocity
	movingAverage // only with use_ema
)

func (*rounds) slots(t *Task) []string {
	names := []string{secondMoment: "v", outerVelocity: "outer_momentum", movingAverage: "ema"}
	if !t.Optimizer.UsesEMA() {
		return names[:movingAverage]
	}
	return names
}

func newRounds(t *Task) (*rounds, error) {
	o := t.Job.Optimizer.(optim.Spec)
	switch adam := o.(type) {
	case *optim.Adam:
		inner := *adam
		inner.Beta1, inner.UseEMA, o = 0, false, &inner
	case *optim.AdamW:
		inner := *adam
		inner.Beta1, inner.UseEMA, o = 0, false, &inner
	default:
		return nil, fmt.Errorf("values above 1 require the optimizer adam or adamw, got %s", o.Kind())
	}
	inner := t.NewOptimizer(o, task.OptimizerWindows(t.Trained))
	return &rounds{localSteps: t.Job.Sync.LocalSteps, inner: inner, moments: momentsOf(t.Trained)}, nil
}

func (r *rounds) mostLocalSteps() int                 { return r.localSteps }
func (*rounds) turn(*Task, *Attempt) int              { return math.MaxInt }
func (*rounds) shareOfUpdate(*Task, *Attempt) float32 { return 1 }
func (*rounds) watchedSlots() []int                   { return []int{secondMoment} }
func (r *rounds) furtherWindows() []exact.Window      { return r.moments.windows() }

func (r *rounds) describeWindow(t *Task, window int) string {
	tensors := t.Trained.Tensors()
	if window < len(tensors) {
		return "change of " + tensors[window].Name
	}
	return "second moment of " + r.moments[window-len(tensors)].Name
}

func (*rounds) vectorLengths(t *Task) (result, gradient, second int) {
	if !t.scheme.hasSingleMicrobatches(t) {
		gradient = t.GradientLen()
	}
	return SumLen(t), gradient, t.GradientLen()
}

func (*rounds) firstExponent(t *Task, a *Attempt, window int, ofState int16) int16 {
	switch {
	case ofState != exact.MinExponent && a.Step < earlySteps*uint64(t.scheme.batches()):
		return min(ofState+earlyHeadroom, exact.NonFinite)
	case window >= len(t.Trained.Tensors()):
		return guessed(ofState, guessedMoment)
	}
	return guessed(ofState, guessedExponent)
}

// rampedSteps returns the most steps of a virtual worker in a round that begins with its local step first.
func (r *rounds) rampedSteps(first uint64) uint64 {
	return min(uint64(r.localSteps), max(shortestRound, first/rampSteps))
}

// evenPart returns the first of the fewest nearly equal parts of n that are no larger than most.
func evenPart(n, most uint64) uint64 {
	parts := (n + most - 1) / most
	return (n + parts - 1) / parts
}

// uncutSteps returns the length of the round that starts at step first, ignoring the end of the run. A round is either one of several
// nearly equal parts of an epoch, or one or more whole epochs.
func (r *rounds) uncutSteps(t *Task, first uint64) uint64 {
	most := r.rampedSteps(first)
	begin, end := t.EpochOf(first)
	left := end - first
	if first == begin && most >= left {
		next, _ := t.EpochOf(first + most)
		return next - first
	}
	return evenPart(left, most)
}

func (r *rounds) steps(t *Task, first uint64) int {
	return int(min(r.uncutSteps(t, first), t.TotalSteps()-min(first, t.TotalSteps())))
}

// ErrWithinRound is returned by GoOn for the final state of a run whose last round was cut short. The longer run can resume from any
// state before that round.
var ErrWithinRound = errors.New("with this number of epochs, that step lies within a round of local steps")

func (*rounds) checkBetweenUpdates(t *Task, steps uint64) error {
	at := uint64(0)
	for at < min(steps, t.TotalSteps()) {
		at += UpdateSteps(t, at)
	}
	if at > steps {
		return fmt.Errorf("its state is from step %d: %w", steps, ErrWithinRound)
	}
	return nil
}

// roundStart is what virtual workers need from the state besides its parameters.
type roundStart struct {
	second []float32 // the state's second moment, not a copy
	rates  []float64 // learning rate of each step; with a feed, of each microbatch
	age    uint64    // steps accumulated in the second moment, for bias correction
}

func (*rounds) bind(t *Task, s *State, a *Attempt) {
	a.round = &roundStart{second: s.slots[secondMoment], age: t.updatesBefore(s)}
	switch {
	case a.Fed != nil:
		a.round.rates = t.fedRates(s, a.Fed.Each())
	case !t.Feed.Training:
		for i := range UpdateSteps(t, s.Step) {
			a.round.rates = append(a.round.rates, t.rate(s, s.Step+i))
		}
	}
}

func (*rounds) localStepsOf(t *Task, a *Attempt, d deal, unit int) (steps []localStep) {
	for i, rate := range a.round.rates {
		step := a.Step + uint64(i)
		steps = append(steps, localStep{step, d.share(t, step, unit), rate})
	}
	return steps
}

func (r *rounds) compute(w *worker, unit int, params []float32, then microbatch) error {
	a, v := w.attempt, w.virtual
	var err error
	w.timed(&w.loadTime, func() { err = w.dealRound() })
	if err != nil {
		return err
	}
	local := v.result[:len(params)]
	copyVectors(w.parallel, [][]float32{local, v.second}, [][]float32{params, a.round.second})
	steps := w.task.scheme.localStepsOf(w.task, a, w.deal, unit)
	for i, s := range steps {
		next, gradient := then, v.gradient
		if i+1 < len(steps) {
			next = firstOf(steps[i+1].step, steps[i+1].share)
			next.fed = a.fedBatchOf(next.index)
		}
		if s.share.Len() <= 1 {
			gradient = w.grads
		}
		samples, err := w.shareGradient(s.step, s.share, next, local, gradient, nil)
		if err != nil {
			return err
		}
		if samples > 0 {
			r.update(w.parallel, s.rate, local, gradient, v.second, samples, a.round.age+uint64(i))
		}
	}
	inPieces(w.parallel, 0, len(local), func(lo, hi int) { kernel.Blend(local[lo:hi], local[lo:hi], params[lo:hi], 1, -1) })
	r.moments.factor(v.result, v.second, w.parallel)
	w.contribute(unit, 0, len(v.result), nil)
	return nil
}

// update updates a virtual worker's parameters. gradient is a sum over the given number of samples, and is overwritten.
func (r *rounds) update(
	parallel ParallelFor, rate float64, params, gradient, second []float32, samples int, age uint64,
) {
	mean := func(lo, hi int) { kernel.Scale(gradient[lo:hi], gradient[lo:hi], 1/float32(samples)) }
	byPieces := r.inner.ByPieces()
	if !byPieces {
		inPieces(parallel, 0, len(gradient), mean)
	}
	u := r.inner.Begin(rate, params, gradient, [][]float32{gradient, second}, age) // with beta_1 = 0, the first moment is the gradient
	parallel(u.Len(), func(i int) {
		if byPieces { // while the piece is in the cache
			mean(u.Span(i))
		}
		u.Do(i)
	})
}

func (*rounds) divisor(t *Task, a *Attempt) float64 { return float64(Microbatches(t, a)) }

func (*rounds) gradient([]float32) []float32 { return nil }

// apply is the outer step. Batch statistics are averaged without momentum.
func (r *rounds) apply(t *Task, s *State, a *Attempt, mean []float32, parallel ParallelFor) {
	first, steps := s.Inherited+s.Step, Steps(t, a)
	for _, w := range t.Trained.Tensors() {
		inPieces(parallel, w.Off, w.Off+w.Len, func(lo, hi int) {
			params := s.params[lo:hi]
			switch w.Use {
			case nn.Weight:
				kernel.Momentum(params, mean[lo:hi], s.slots[outerVelocity][lo:hi], -1, outerMomentum, true)
				if t.Optimizer.UsesEMA() {
					t.Optimizer.Average(s.slots[movingAverage][lo:hi], params, mean[lo:hi], first, steps)
				}
			case nn.Statistic:
				kernel.Blend(params, params, mean[lo:hi], 1, 1)
			}
		})
	}
	r.moments.rebuild(s.slots[secondMoment], mean, parallel)
}
