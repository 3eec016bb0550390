package step

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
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

func (t *Task) isPooled() bool { return t.Job.Batch.Pooled > 0 }

// pooledBatches returns the most batches that a state change consumes, unless it is a round.
func (t *Task) pooledBatches() int { return max(1, t.Job.Batch.Pooled) }

// pooledSteps returns the number of steps that the update at step first pools. A feed may end the epoch earlier.
func (t *Task) pooledSteps(first uint64) int {
	if !t.isPooled() || t.Feed.Training {
		return t.pooledBatches()
	}
	_, end := t.EpochOf(first)
	return int(min(end-first, uint64(t.pooledBatches())))
}

// microbatchesAt returns the number of stored microbatches that are named after a step.
func (t *Task) microbatchesAt(step uint64) int {
	if t.isPooled() {
		return t.pooledSteps(step)
	}
	return t.Plan.Microbatches(step)
}

// inPlan returns a stored microbatch of an update as Task.Plan names it.
func (t *Task) inPlan(mb microbatch) microbatch {
	if t.isPooled() && mb.kind == Update && mb.fed == nil {
		mb.step, mb.index = mb.step+uint64(mb.index), 0
	}
	return mb
}

// hasBatchWorkers reports whether each microbatch is a virtual worker, however many an update has.
func (t *Task) hasBatchWorkers() bool {
	return t.isPooled() && t.Job.Sync != nil && t.Job.Sync.LocalSteps <= 1
}

// updatesBefore returns the age of the optimizer of layers at a state, by which Adam corrects its moments.
func (t *Task) updatesBefore(s *State) uint64 {
	return (s.Inherited + s.Step) / uint64(t.pooledBatches())
}

// mostInMicrobatch returns the most samples of any microbatch. A program takes a pooled batch whole, whatever its size.
func (t *Task) mostInMicrobatch() int {
	return max(t.Plan.Micro, t.EvalPlan.Micro, t.trainer.fedMicrobatch(t))
}

// rateFactor returns the number by which the next update of a state multiplies the learning rate.
func (t *Task) rateFactor(s *State) float64 {
	b := t.Job.Batch
	if b.RateFactor == 0 {
		return 1
	}
	progress := min(1, float64(t.updatesBefore(s)+1)/float64(max(1, b.RateWarmup)))
	return 1 + float64((b.RateFactor-1)*progress)
}

// shareOfUpdate returns the steps that an update pools, as a share of the usual number. A round counts fully.
func (t *Task) shareOfUpdate(a *Attempt) float32 {
	if t.hasRounds() {
		return 1
	}
	return float32(Steps(t, a)) / float32(t.pooledBatches())
}

// weighShortUpdate scales the mean gradient of layers if an update has pooled fewer steps than usual, so that each step
// of an epoch has the same weight, also in the statistics of normalizations.
func (t *Task) weighShortUpdate(s *State, a *Attempt, mean Gradient) {
	share := t.shareOfUpdate(a)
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
