package step

import (
	"math"

	"github.com/dlnode/dlnode/internal/data/batches"
)

// In a pooled job, a round consists of consecutive steps of an epoch too. The virtual workers take its microbatches in
// turn, and make a local step with each:
//
//	virtual worker 0   0 3 6 | 9
//	virtual worker 1   1 4 7 | 10
//	virtual worker 2   2 5 8 |
//	rounds             0       1
//
// A microbatch is the batch of a step, unless a feed has a larger batch than the job.

// pooledRounds is the stepping of such a job.
type pooledRounds struct{ *rounds }

// steps returns one of several nearly equal parts of an epoch. The length of a fed epoch is unknown, so its last round
// is cut short instead. A writer relies on that (docs/reference/feed.md).
func (r pooledRounds) steps(t *Task, first uint64) int {
	workers := uint64(t.scheme.batches())
	most := r.rampedSteps(first / workers)
	if t.Feed.Training {
		return int(workers * most)
	}
	_, end := t.EpochOf(first)
	left := end - first
	return int(min(left, workers*evenPart((left+workers-1)/workers, most)))
}

// checkBetweenUpdates accepts the end of any epoch, since a round ends there.
func (pooledRounds) checkBetweenUpdates(*Task, uint64) error { return nil }

// fedRates returns the learning rate of each microbatch of a round that starts from a state and consumes some batches.
func (t *Task) fedRates(s *State, labels []batches.Label) (rates []float64) {
	for i, l := range labels {
		rate := l.Rate
		if !l.Has(batches.HasRate) {
			rate = t.RateOf(t.Optimizer, s.Step+uint64(i))
		}
		for range t.planOf(&l).Microbatches() {
			rates = append(rates, t.reducedRate(s, rate))
		}
	}
	return rates
}

func (pooledRounds) turn(t *Task, a *Attempt) int {
	if a.Kind != Update {
		return math.MaxInt
	}
	return t.scheme.batches()
}

func (pooledRounds) localStepsOf(t *Task, a *Attempt, _ deal, unit int) (steps []localStep) {
	for i := unit; i < len(a.round.rates); i += t.scheme.batches() {
		step, index := a.Step+uint64(i-unit), unit
		if a.fed != nil {
			step, index = a.Step, i
		}
		steps = append(steps, localStep{step, t.scheme.share(t, step, index), a.round.rates[i]})
	}
	return steps
}
