package step

import "github.com/dlnode/dlnode/shard"

// A batching forms the units of work from the batches of consecutive steps.
//
//	dividedBatches   a unit is a microbatch of one batch
//	sharedBatches    a unit is a virtual worker, with a fixed share of these microbatches
//	pooledBatches    a unit is one of several batches: see pooled.go
type batching interface {
	// batches returns the most batches that are computed from the same parameters.
	batches() int
	// batchesAt returns their number from a step on. A feed may end the epoch earlier.
	batchesAt(t *Task, first uint64) int
	// microbatchesAt returns the number of stored microbatches that are named after a step.
	microbatchesAt(t *Task, step uint64) int
	// inPlan returns a stored microbatch of an update as Task.Plan names it.
	inPlan(mb microbatch) microbatch
	// unitsOf returns the number of units that compute so many microbatches of a step.
	unitsOf(microbatches int) int
	// share returns the microbatches of a step that belong to a unit. After the first step of a round, a deal may
	// exchange them.
	share(t *Task, step uint64, unit int) shard.Range
	// hasSingleMicrobatches reports whether each share of a full step is one microbatch.
	hasSingleMicrobatches(t *Task) bool
	// programMicrobatch returns the size of the microbatches in which a program takes batches of up to some samples.
	programMicrobatch(t *Task, samples int) int
	// locate returns two fields of the batches.Forecast of an attempt that has some of its batches.
	locate(t *Task, arrived int) (place, unitSamples int)
}

// ownMicrobatch provides the methods of the batchings whose units are microbatches.
type ownMicrobatch struct{}

func (ownMicrobatch) unitsOf(microbatches int) int     { return microbatches }
func (ownMicrobatch) hasSingleMicrobatches(*Task) bool { return true }

func (ownMicrobatch) share(_ *Task, _ uint64, unit int) shard.Range {
	return shard.Range{Lo: unit, Hi: unit + 1}
}

// dividedBatches is the batching of a job with neither batch.pooled nor sync.
type dividedBatches struct{ ownMicrobatch }

func (dividedBatches) batches() int                                   { return 1 }
func (dividedBatches) batchesAt(*Task, uint64) int                    { return 1 }
func (dividedBatches) microbatchesAt(t *Task, step uint64) int        { return t.Plan.Microbatches(step) }
func (dividedBatches) inPlan(mb microbatch) microbatch                { return mb }
func (dividedBatches) programMicrobatch(t *Task, _ int) int           { return t.Plan.Micro }
func (dividedBatches) locate(t *Task, _ int) (place, unitSamples int) { return 0, t.Plan.Micro }

// sharedBatches is the batching of a job with sync that pools no batches.
type sharedBatches struct {
	dividedBatches
	workers int
}

func (b sharedBatches) unitsOf(int) int { return b.workers }
func (b sharedBatches) hasSingleMicrobatches(t *Task) bool {
	return b.workers == t.Plan.MaxMicrobatches()
}

// share divides the microbatches evenly. In the last step of an epoch, some virtual workers may get none.
func (b sharedBatches) share(t *Task, step uint64, unit int) shard.Range {
	microbatches := t.Plan.Microbatches(step)
	n, all := int64(microbatches), int64(b.workers)
	if t.Sharded() { // a virtual worker has the same shards in every step
		n = int64(t.Plan.MaxMicrobatches())
	}
	return clip(shard.Range{Lo: int(int64(unit) * n / all), Hi: int(int64(unit+1) * n / all)}, microbatches)
}
