package step

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/nn"
)

// In a job with batch.pooled, an update takes several consecutive steps of an epoch, all from the same state, and pools
// their gradients, as PyTorch's DDP does. The batch of each step is a unit of work, with its own normalization and its
// own loss. With sync, it is a virtual worker.
//
//	steps     0 1 2 3 | 4 5 6 7 | 8 9 | validation: 0 1 2 3 | 4
//	updates   0         1         2
//
// The steps have the batches and the learning rates that they would have one by one. Within an attempt, the batch of
// its i-th step is microbatch i of its first. A feed has one batch for each step: see SetBatch.

// pooledBatches is the batching of such a job.
type pooledBatches struct {
	ownMicrobatch
	count int
}

func (b pooledBatches) batches() int { return b.count }

func (b pooledBatches) batchesAt(t *Task, first uint64) int {
	if t.Feed.Training {
		return b.count
	}
	_, end := t.EpochOf(first)
	return int(min(end-first, uint64(b.count)))
}

func (b pooledBatches) microbatchesAt(t *Task, step uint64) int { return b.batchesAt(t, step) }

func (pooledBatches) inPlan(mb microbatch) microbatch {
	if mb.kind == Update && mb.fed == nil {
		mb.step, mb.index = mb.step+uint64(mb.index), 0
	}
	return mb
}

func (pooledBatches) programMicrobatch(_ *Task, samples int) int { return max(1, samples) }

func (pooledBatches) locate(t *Task, arrived int) (place, unitSamples int) {
	return arrived % MostUnits(t), 0
}

// updatesBefore returns the age of the optimizer of layers at a state, by which Adam corrects its moments.
func (t *Task) updatesBefore(s *State) uint64 {
	return (s.Inherited + s.Step + s.Absent) / uint64(t.scheme.batches())
}

// absentBatches returns what an update adds to Meta.Absent. A program has the age of its optimizers in its own state.
func (t *Task) absentBatches(a *Attempt) uint64 {
	if t.Program != nil || t.scheme.shareOfUpdate(t, a) == 1 || numerics.GuessedPooling.In(t.Job.Numerics) {
		return 0
	}
	return uint64(t.scheme.batches()) - Steps(t, a)
}

// mostInMicrobatch returns the most samples of any microbatch. A program takes a pooled batch whole, whatever its size.
func (t *Task) mostInMicrobatch() int {
	return max(t.Plan.Micro, t.EvalPlan.Micro, t.trainer.fedMicrobatch(t))
}

// rateFactor returns the number by which the next update of a state multiplies the learning rate.
func (t *Task) rateFactor(s *State) float64 {
	return min(t.warmedFactor(s), s.stability.limit(t.mostFactor()))
}

// warmedFactor is rateFactor without the limit.
func (t *Task) warmedFactor(s *State) float64 {
	b := t.Job.Batch
	if b.RateFactor == 0 {
		return 1
	}
	progress := min(1, float64(t.warmupUpdates(s)+1)/float64(max(1, b.RateWarmup)))
	return 1 + float64((b.RateFactor-1)*progress)
}

// warmupUpdates counts only full updates, so that the warm-up has a length in batches.
func (t *Task) warmupUpdates(s *State) uint64 {
	return (s.Inherited + s.Step) / uint64(t.scheme.batches())
}

// mostFactor returns the value to which the limit of the factor recovers.
func (t *Task) mostFactor() float64 { return max(t.Job.Batch.RateFactor, float64(t.scheme.batches())) }

// newStability returns that of a new optimizer, or nil if the factor of the rate has no limit.
func (t *Task) newStability() stability {
	if t.Job.Batch.RateFactor <= 1 || numerics.FixedRateFactor.In(t.Job.Numerics) {
		return nil
	}
	return make(stability, stabilityLen)
}

// stabilityAfter returns the memory as it will be after an update with some mean gradient, which that overwrites.
func (t *Task) stabilityAfter(s *State, mean []float32) stability {
	next := slices.Clone(s.stability)
	if next != nil {
		next.remember(mean, t.scheme.sample, t.warmupUpdates(s), t.warmedFactor(s), t.mostFactor())
	}
	return next
}

// weighShortUpdate scales the mean gradient of layers if an update has pooled fewer steps than usual, so that each step
// of an epoch has the same weight, also in the statistics of normalizations.
func (t *Task) weighShortUpdate(s *State, a *Attempt, mean Gradient) {
	share := t.scheme.shareOfUpdate(t, a)
	if share == 1 {
		return
	}
	scale := func(values []float32) { kernel.Blend(values, values, values, share, 0) }
	for i, tensor := range t.Trained.Tensors() {
		switch w := t.windows[i]; tensor.Use {
		case nn.Weight:
			scale(mean.Dense[w.Lo:w.Hi])
		case nn.Statistic: // this is the value towards which it moves
			kernel.Blend(mean.Dense[w.Lo:w.Hi], mean.Dense[w.Lo:w.Hi], s.params[w.Lo:w.Hi], share, 1-share)
		}
	}
	for _, rows := range slices.Concat(mean.Tables...) {
		scale(rows.Values)
	}
}
