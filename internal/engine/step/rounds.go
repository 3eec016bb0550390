package step

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// rounds is the scheme of jobs with several local steps. In a round, each virtual worker
//
//  1. copies the parameters and Adam's second moment from the state,
//  2. takes the round's steps on its share of each batch (see deal), with the job's Adam or AdamW but without a first moment,
//  3. contributes its change of the parameters, and its second moment as sums of rows and columns.
//
// The outer step applies the mean change with Nesterov momentum, as in DiLoCo (Douillard et al. 2023, arXiv 2311.08105), and rebuilds the
// second moment. Unlike in DiLoCo, a virtual worker keeps no state between rounds, so any node can compute it.
type rounds struct {
	virtualWorkers
	inner   optim.Optimizer
	moments moments
}

// The constants of rounds. They are part of the numerics version.
const (
	outerMomentum = 0.8

	// Weights change fastest early in training, so a round has at most one step per rampSteps earlier steps, but at least shortestRound.
	rampSteps     = 16
	shortestRound = 4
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
	return &rounds{inner: inner, moments: momentsOf(t.Trained)}, nil
}

// uncutSteps returns the length of the round that starts at step first, ignoring the end of the run. A round is either one of several
// nearly equal parts of an epoch, or one or more whole epochs.
func (*rounds) uncutSteps(t *Task, first uint64) uint64 {
	most := min(uint64(t.Job.Sync.LocalSteps), max(shortestRound, first/rampSteps))
	begin, end := t.EpochOf(first)
	left := end - first
	if first == begin && most >= left {
		next, _ := t.EpochOf(first + most)
		return next - first
	}
	parts := (left + most - 1) / most
	return (left + parts - 1) / parts
}

func (r *rounds) steps(t *Task, first uint64) int {
	return int(min(r.uncutSteps(t, first), t.TotalSteps()-min(first, t.TotalSteps())))
}

// ErrWithinRound is returned by GoOn for the final state of a run whose last round was cut short. The longer run can resume from any
// state before that round.
var ErrWithinRound = errors.New("with this number of epochs, that step lies within a round of local steps")

// checkBetweenUpdates returns an error if the given step count lies within a round.
func (t *Task) checkBetweenUpdates(steps uint64) error {
	if _, inRounds := t.scheme.(*rounds); !inRounds {
		return nil
	}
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
	rates  []float64 // learning rate of each step
	age    uint64    // steps accumulated in the second moment, for bias correction
}

func (r *rounds) start(t *Task, s *State) *roundStart {
	start := &roundStart{second: s.slots[secondMoment], age: s.Inherited + s.Step}
	for i := range UpdateSteps(t, s.Step) {
		start.rates = append(start.rates, t.rate(s, s.Step+i))
	}
	return start
}

func (r *rounds) compute(w *worker, unit int, params []float32, then microbatch) error {
	t, v, start := w.task, w.virtual, w.attempt.round
	var err error
	w.timed(&w.loadTime, func() { err = w.dealRound() })
	if err != nil {
		return err
	}
	local := v.result[:len(params)]
	copyVectors(w.parallel, [][]float32{local, v.second}, [][]float32{params, start.second})
	for i, rate := range start.rates {
		step, next := w.attempt.Step+uint64(i), then
		if i+1 < len(start.rates) {
			next = firstOf(step+1, w.deal.share(t, step+1, unit))
		}
		share, gradient := w.deal.share(t, step, unit), v.gradient
		if share.Len() <= 1 {
			gradient = w.grads
		}
		samples, err := w.shareGradient(step, share, next, local, gradient, nil)
		if err != nil {
			return err
		}
		if samples > 0 {
			r.localStep(w.parallel, rate, local, gradient, v.second, samples, start.age+uint64(i))
		}
	}
	inPieces(w.parallel, 0, len(local), func(lo, hi int) { kernel.Blend(local[lo:hi], local[lo:hi], params[lo:hi], 1, -1) })
	r.moments.factor(v.result, v.second, w.parallel)
	w.contribute(unit, 0, len(v.result), nil)
	return nil
}

// localStep updates a virtual worker's parameters. gradient is a sum over the given number of samples, and is overwritten.
func (r *rounds) localStep(parallel ParallelFor, rate float64, params, gradient, second []float32, samples int, age uint64) {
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

func (*rounds) divisor(t *Task, _ *Attempt) float64 { return float64(t.Job.Sync.VirtualWorkers) }

func (*rounds) gradient([]float32) []float32 { return nil }

// apply is the outer step. Batch statistics are averaged without momentum.
func (r *rounds) apply(t *Task, s *State, mean []float32, parallel ParallelFor) {
	first, steps := s.Inherited+s.Step, UpdateSteps(t, s.Step)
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
