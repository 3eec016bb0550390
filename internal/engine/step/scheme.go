package step

import (
	"fmt"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

// A scheme defines how an update is divided into units of work, and what a unit contributes to the sum. It consists of
// three choices, which the job makes with batch.pooled and sync:
//
//	batching       which microbatches a unit has   one, a share of a batch, or a pooled batch    batching.go
//	quantization   how its result is rounded       not at all, or to some bits                   quantization.go
//	stepping       what it computes from them      a gradient, or the change in a round          stepping.go
//
// Only the files of the scheme read these fields of the job. The task's trainer computes the passes of a unit, and
// applies the mean. All schemes share the rest: the exact sum, the all-reduce, Judge, log entries and checkpoints.
//
// A unit's contribution is a function of the state and the unit's index, so any node can compute it, at any time.
// A scheme is immutable. Its methods take the task as an argument because copies of a task share the scheme.
type scheme struct {
	batching
	quantization *quantization // nil if the sums are exact
	stepping

	sample []int // the elements of a pooled gradient that stand for all: see pooled_stability.go and pooled_noise.go
}

// newScheme returns the scheme of a job. gradients has the windows of the sum that may be quantized.
func newScheme(j *job.Job, steps stepping, gradients []exact.Window) scheme {
	s := scheme{batching: dividedBatches{}, stepping: steps}
	if j.Sync != nil {
		s.batching = sharedBatches{workers: j.Sync.VirtualWorkers}
		s.quantization = &quantization{bits: j.Sync.Precision(), windows: gradients}
	}
	if j.Batch.Pooled > 0 {
		s.batching = pooledBatches{count: j.Batch.Pooled}
		s.sample = sampleOf(gradients)
	}
	return s
}

// evaluationScheme returns the scheme of a task that computes no update.
func evaluationScheme(j *job.Job) scheme {
	exactly := *j
	exactly.Sync = nil
	return newScheme(&exactly, gradientStep{}, nil)
}

// newLayerStepping returns the stepping of a task with layers.
func newLayerStepping(t *Task) (layerStepping, error) {
	switch s := t.Job.Sync; {
	case s == nil:
		return gradientStep{}, nil
	case t.Job.Batch.Pooled > 0: // its virtual workers take whole batches
	case s.LocalSteps <= 1 && s.VirtualWorkers == t.Job.Batch.Microbatches():
		// The default suits a set smaller than a batch too.
	case s.VirtualWorkers < 1 || s.VirtualWorkers > t.Plan.MaxMicrobatches():
		const text = "got %d, but with %d training samples a step has only %d microbatches " +
			"(use 1 to %[3]d, or reduce batch.microbatch)"
		err := fmt.Errorf(text, s.VirtualWorkers, t.Plan.N, t.Plan.MaxMicrobatches())
		return nil, t.Job.Blame("sync.virtual_workers", err)
	}
	if t.Job.Sync.LocalSteps <= 1 {
		return gradientStep{}, nil
	}
	r, err := newRounds(t)
	switch {
	case err != nil:
		return nil, t.Job.Blame("sync.local_steps", err)
	case t.Job.Batch.Pooled > 0:
		return pooledRounds{r}, nil
	}
	return r, nil
}

// updatesEveryStep reports whether each update is one step, which is neither pooled nor a part of a round.
func (s scheme) updatesEveryStep() bool {
	_, isPooled := s.batching.(pooledBatches)
	return !isPooled && s.mostLocalSteps() == 1
}

// unitsAreMicrobatches reports whether no unit of an update has more than one microbatch.
func (s scheme) unitsAreMicrobatches(t *Task) bool {
	return s.mostLocalSteps() == 1 && s.hasSingleMicrobatches(t)
}

// hasVirtualWorkers reports whether the units of an attempt contribute something else than the results of their
// microbatches. Ranks then compare whole units in a dispute.
func (s scheme) hasVirtualWorkers(a *Attempt) bool { return a.Kind == Update && s.quantization != nil }

// sumsInPlace reports whether a single node may compute the mean in the memory of a gradient, without an all-reduce.
func (s scheme) sumsInPlace() bool { return s.quantization == nil }

// UpdateSteps returns the number of steps of the update that starts at step first: 1, the pooled steps, or the
// length of a round. With a feed, that is the most.
func UpdateSteps(t *Task, first uint64) uint64 { return uint64(t.scheme.steps(t, first)) }

// Steps is [UpdateSteps] for an attempt. It is exact once that has its batches.
func Steps(t *Task, a *Attempt) uint64 {
	if a.Fed != nil {
		return uint64(len(a.Fed.Each()))
	}
	return UpdateSteps(t, a.Step)
}

// localSteps returns the most steps that a unit of an update takes, one after the other.
func (t *Task) localSteps(a *Attempt) uint64 {
	workers := uint64(t.scheme.batches())
	return (Steps(t, a) + workers - 1) / workers
}

// UpdateUnits returns the number of units of work of the update that starts at step first.
func UpdateUnits(t *Task, first uint64) int {
	return t.scheme.unitsOf(t.scheme.microbatchesAt(t, first))
}

// MostUnits returns the number of units of work of a full update.
func MostUnits(t *Task) int {
	if t.HasPeriods() { // a night may have fewer samples than a batch
		return t.scheme.unitsOf(t.Plan.MaxMicrobatches())
	}
	return UpdateUnits(t, 0)
}

// SumLen returns the number of elements that an update sums over its units: one for each parameter outside the
// sparse tables, and in rounds a few more.
func SumLen(t *Task) int {
	if len(t.windows) == 0 {
		return 0
	}
	return t.windows[len(t.windows)-1].Hi
}

// SumWindows returns the parts of that sum that have their own grids, not a copy.
func SumWindows(t *Task) []exact.Window { return t.windows }

// ExchangedLen is SumLen, plus an estimate of the elements that take as long to send as the rows of the sparse tables.
func ExchangedLen(t *Task) int { return SumLen(t) + t.ExchangedParams() - t.DenseLen() }

// maxUpdateSamples returns the largest number of samples of an update.
func (t *Task) maxUpdateSamples() int {
	samples := t.Plan.Global
	if t.Feed.Training {
		samples = t.largestBatch(Update)
	}
	return samples * t.scheme.batches() * t.scheme.mostLocalSteps()
}

// maxEvaluatedSamples returns the largest number of samples of an evaluation, and at least 1.
func (t *Task) maxEvaluatedSamples() int {
	if t.Feed.Validation {
		return t.Feed.LargestBatch * t.scheme.batches()
	}
	return max(1, t.EvalPlan.N)
}

// maxUnits returns the largest number of units of an update. It exceeds MostUnits if a feed may have larger batches
// than the usual one.
func (t *Task) maxUnits() int {
	if t.Feed.Training {
		return t.fedMicrobatches(t.largestBatch(Update))
	}
	return MostUnits(t)
}

// mostFedMicrobatches returns the most microbatches of an attempt that consumes batches.
func (t *Task) mostFedMicrobatches() int { return t.fedMicrobatches(t.Feed.LargestBatch) }

// fedMicrobatches returns the most microbatches of an attempt whose batches have so many samples.
func (t *Task) fedMicrobatches(samples int) int {
	return t.scheme.batches() * t.planOf(&batches.Label{Samples: samples}).Microbatches()
}

// plannedCount returns the number of samples in steps [first, first+steps).
func (t *Task) plannedCount(first, steps uint64) (n uint64) {
	for step := first; step < first+steps; step++ {
		n += uint64(t.Plan.Count(step))
	}
	return n
}

// firstMicrobatch returns the first microbatch of a unit in a step, or the zero value if it has none.
func (t *Task) firstMicrobatch(k Kind, step uint64, unit int) microbatch {
	if k != Update {
		return microbatch{kind: k, step: step, index: unit}
	}
	if step < t.TotalSteps() && unit < UpdateUnits(t, step) {
		return firstOf(step, t.scheme.share(t, step, unit))
	}
	return microbatch{}
}

// firstMicrobatch returns the first microbatch of one of the attempt's units, or the zero value if it has none.
func (a *Attempt) firstMicrobatch(t *Task, unit int) microbatch {
	if a.fed != nil || a.Kind == Evaluate {
		return a.microbatch(unit)
	}
	return t.firstMicrobatch(a.Kind, a.Step, unit)
}

// firstOf returns the first of some microbatches of a step, or the zero value if there is none.
func firstOf(step uint64, r shard.Range) microbatch {
	if r.Len() == 0 {
		return microbatch{}
	}
	return microbatch{kind: Update, step: step, index: r.Lo}
}

// microbatchesOf returns the microbatches of a step that belong to the given units.
func (t *Task) microbatchesOf(step uint64, units shard.Range) shard.Range {
	if units.Len() == 0 {
		return shard.Range{}
	}
	return shard.Range{Lo: t.scheme.share(t, step, units.Lo).Lo, Hi: t.scheme.share(t, step, units.Hi-1).Hi}
}
