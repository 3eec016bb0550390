package step

import "github.com/dlnode/dlnode/internal/data/batches"

// In a pooled job, a round consists of consecutive steps of an epoch too. The virtual workers take its microbatches in
// turn, and make a local step with each:
//
//	virtual worker 0   0 3 6 | 9
//	virtual worker 1   1 4 7 | 10
//	virtual worker 2   2 5 8 |
//	rounds             0       1
//
// A microbatch is the batch of a step, unless a feed has a larger batch than the job.

// hasPooledRounds reports whether the updates of a pooled job are rounds.
func (t *Task) hasPooledRounds() bool { return t.isPooled() && t.hasRounds() }

// pooledSteps returns the steps of the round at step first: one of several nearly equal parts of an epoch. The length
// of a fed epoch is unknown, so its last round is cut short instead. A writer relies on that (docs/reference/feed.md).
func (r *rounds) pooledSteps(t *Task, first uint64) uint64 {
	workers := uint64(t.pooledBatches())
	most := r.mostLocalSteps(t, first/workers)
	if t.Feed.Training {
		return workers * most
	}
	_, end := t.EpochOf(first)
	left := end - first
	return min(left, workers*evenPart((left+workers-1)/workers, most))
}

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

// unitOf returns the unit of work that has one of the microbatches of an attempt. Outside pooled rounds, those of its
// first step are all that are numbered, and the result is the microbatch itself.
func (t *Task) unitOf(a *Attempt, microbatch int) int {
	if a.Kind == Update && t.hasPooledRounds() {
		return microbatch % t.pooledBatches()
	}
	return microbatch
}

// pooledLocalSteps returns what a virtual worker computes in a pooled round.
func (t *Task) pooledLocalSteps(a *Attempt, unit int) (steps []localStep) {
	for i := unit; i < len(a.round.rates); i += t.pooledBatches() {
		step, index := a.Step+uint64(i-unit), unit
		if a.fed != nil {
			step, index = a.Step, i
		}
		steps = append(steps, localStep{step, microbatchUnits{}.share(t, step, index), a.round.rates[i]})
	}
	return steps
}
