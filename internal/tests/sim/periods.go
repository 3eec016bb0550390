package sim

import (
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/shard"
)

// In a workload with periods, each epoch has samples of its own, and an evaluation of some of them comes before it.

// scoringSpeedup is how much faster a microbatch of a period is scored than learned, since that needs no backward pass.
const scoringSpeedup = 3

// longestEvaluation returns the cost of a task's longest evaluation, in microbatches of an update.
func longestEvaluation(t *step.Task) (cost int) {
	if t.Validation != nil && !t.HasPeriods() {
		return t.EvalPlan.Microbatches()
	}
	for _, p := range t.Plan.Periods() {
		cost = max(cost, p.Samples.Len()/t.Plan.Micro/scoringSpeedup)
	}
	return cost
}

// periodWith returns the period of a training sample.
func periodWith(t *step.Task, i int) shard.Period {
	periods := t.Plan.Periods()
	return periods[slices.IndexFunc(periods, func(p shard.Period) bool { return i < p.Samples.Hi })]
}

// scoredIDs returns the samples of some microbatches of the evaluation that begins a period. The periods are small, so
// all of their full steps are scored.
func scoredIDs(t *step.Task, p shard.Period, r shard.Range) (ids []uint64) {
	steps := max(1, p.Samples.Len()/t.Plan.Global)
	for index := r.Lo; index < min(r.Hi, steps*t.Plan.Microbatches(p.First)); index++ {
		for _, i := range t.Plan.Samples(p.First+uint64(index%steps), index/steps, nil) {
			ids = append(ids, t.Train.ID(i))
		}
	}
	return ids
}

// periodSamples checks that each period was scored, and then learned with exactly its samples.
func (k *checks) periodSamples() {
	t, version := k.c.workload.Task, uint64(0)
	next := func(kind step.Kind) []uint64 {
		if version++; k.kinds[version] != kind {
			k.fail("samples", "version %d is of kind %q instead of %q", version, k.kinds[version], kind)
		}
		return k.usedIDs[version]
	}
	isSame := func(a, b []uint64) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	for _, p := range t.Plan.Periods() {
		got, want := next(step.Evaluate), scoredIDs(t, p, shard.Range{Hi: t.EvalPlan.Microbatches()})
		if !isSame(got, want) {
			k.fail("samples", "period %d was scored on %d samples of %d, or wrong ones", p.Index, len(got), len(want))
		}
		var used []uint64
		for range p.Steps() {
			used = append(used, next(step.Update)...)
		}
		if !isSame(used, k.c.workload.train[p.Samples.Lo:p.Samples.Hi]) {
			k.fail("samples", "period %d used %d samples of %d, or wrong ones", p.Index, len(used), p.Samples.Len())
		}
	}
}
