package step

import (
	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/shard"
)

// scheme defines how an update is divided into units of work, and what a unit contributes to the sum. The task's
// trainer computes the passes of a unit, and applies the mean. All schemes share the rest: the exact sum, the
// all-reduce, Judge, log entries and checkpoints.
//
//	                 unit of work     it contributes                          steps of an update
//	exactSteps       microbatch       its gradient                            1
//	quantizedSteps   virtual worker   its gradient, quantized                 1
//	rounds           virtual worker   its change of the weights, quantized    up to local_steps
//	programSteps     microbatch       its terms of the program's sums         1
//
// In a pooled job, the microbatches of an update are the batches of several steps: see pooled.go. With sync, the terms
// of a program's gradient are then quantized too.
//
// A unit's contribution is a function of the state and the unit's index, so any node can compute it, at any time. A scheme is stateless.
// Its methods take the task as an argument because copies of a task share the scheme.
type scheme interface {
	// steps returns the number of steps of the update that starts at step first.
	steps(t *Task, first uint64) int
	// units returns the number of units of that update. No update of stored samples has more than MostUnits.
	units(t *Task, first uint64) int
	// share returns the microbatches of a step that belong to a unit. After the first step of a round, a deal may exchange them.
	share(t *Task, step uint64, unit int) shard.Range
	// compute computes a unit and adds it to the sums of the worker's engine. then is the microbatch that the worker will
	// probably need afterwards.
	compute(w *worker, unit int, params []float32, then microbatch) error
	// divisor returns the number that turns the sum of all units of an attempt into their mean.
	divisor(t *Task, a *Attempt) float64
	// gradient returns such a mean if it is the gradient of the parameters, and otherwise nil.
	gradient(mean []float32) []float32
}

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
	workers := uint64(t.pooledBatches())
	return (Steps(t, a) + workers - 1) / workers
}

// UpdateUnits returns the number of units of work of the update that starts at step first.
func UpdateUnits(t *Task, first uint64) int { return t.scheme.units(t, first) }

// MostUnits returns the number of units of work of a full update.
func MostUnits(t *Task) int {
	if t.HasPeriods() && t.Job.Sync == nil { // a night may have fewer samples than a batch
		return t.Plan.MaxMicrobatches()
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
func ExchangedLen(t *Task) int { return SumLen(t) + t.ExchangedParams() - t.Trained.NumDenseParams() }

// maxUpdateSamples returns the largest number of samples of an update.
func (t *Task) maxUpdateSamples() int {
	samples := t.Plan.Global
	if t.Feed.Training {
		samples = t.largestBatch(Update)
	}
	samples *= t.pooledBatches()
	if s := t.Job.Sync; s != nil {
		return samples * max(1, s.LocalSteps)
	}
	return samples
}

// maxEvaluatedSamples returns the largest number of samples of an evaluation, and at least 1.
func (t *Task) maxEvaluatedSamples() int {
	if t.Feed.Validation {
		return t.Feed.LargestBatch * t.pooledBatches()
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
	return t.pooledBatches() * t.planOf(&batches.Label{Samples: samples}).Microbatches()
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
	if step < t.TotalSteps() && unit < t.scheme.units(t, step) {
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

// hasVirtualWorkers reports whether the units of an attempt are virtual workers, not microbatches.
func (t *Task) hasVirtualWorkers(a *Attempt) bool { return a.Kind == Update && t.Job.Sync != nil }

// microbatchUnits provides the methods of the schemes whose units are the microbatches of one step.
type microbatchUnits struct{}

func (microbatchUnits) units(t *Task, step uint64) int { return t.microbatchesAt(step) }

func (microbatchUnits) share(_ *Task, _ uint64, unit int) shard.Range {
	return shard.Range{Lo: unit, Hi: unit + 1}
}

// exactSteps is the scheme of layers without sync: each step sums the gradients of its microbatches at full precision.
type exactSteps struct {
	microbatchUnits
	everyStep
}

func (exactSteps) compute(w *worker, unit int, params []float32, then microbatch) error {
	a := w.attempt
	if w.engine.acceptsSparse() {
		w.ws.Sparse = w.sparseReady
		defer func() { w.ws.Sparse = nil }()
	}
	// Only other ranks need a digest, which requires the whole gradient.
	bands := a.Alone && len(a.SpotChecks) == 0
	if err := w.pass(a.microbatch(unit), then, params, bands, w.gradReady); err != nil {
		return err
	}
	for i := range w.task.tables() {
		w.addRows(i, w.rowGradient(i))
	}
	return nil
}

// everyStep provides the methods of the schemes that pass each step's mean gradient to the job's optimizer.
type everyStep struct{}

func (everyStep) steps(t *Task, first uint64) int { return t.pooledSteps(first) }

func (everyStep) divisor(t *Task, a *Attempt) float64 {
	if a.Fed != nil {
		return float64(a.Fed.Samples)
	}
	count := 0
	for i := range t.pooledSteps(a.Step) {
		count += t.expectedCount(a.Step + uint64(i))
	}
	return float64(count)
}

func (everyStep) gradient(mean []float32) []float32 { return mean }

func (everyStep) apply(t *Task, s *State, a *Attempt, mean []float32, parallel ParallelFor) {
	rate := t.rate(s, s.Step) * t.rateFactor(s)
	optimizer := t.Optimizer.ForShare(t.shareOfUpdate(a))
	u := optimizer.Begin(rate, s.params[:s.dense], mean, s.slots[:s.denseSlots], t.updatesBefore(s))
	parallel(u.Len(), u.Do)
}

func (everyStep) slots(t *Task) []string { return t.Optimizer.Slots() }
