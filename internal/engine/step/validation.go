package step

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// RunningValidation is the progress of the validation after an epoch, which takes one state change for each of its
// batches, unless it pools them. It is zero between validations.
type RunningValidation struct {
	ValidationBatches uint64          `json:"validation_batches,omitempty"`
	ValidationSamples uint64          `json:"validation_samples,omitempty"`
	ValidationSums    []report.Number `json:"validation_sums,omitempty"` // of the loss and the metrics of layers
}

// IsValidating reports whether the state has evaluated some batches of a validation, but not all.
func (m *Meta) IsValidating() bool { return m.Feed.ValidationBatches > 0 }

// ValidationBatches divides the stored validation samples into batches.
func (t *Task) ValidationBatches() shard.EvalPlan {
	return shard.EvalPlan{N: t.EvalPlan.N, Micro: t.trainer.validationBatchSize(t)}
}

// validationPlan returns the first stored sample of a validation batch, and the microbatches from that sample on, with
// those of the batches that are pooled with it. There are none if there is no such batch.
func (t *Task) validationPlan(batch uint64) (first int, plan shard.EvalPlan) {
	plan.Micro = t.EvalPlan.Micro
	if all := t.ValidationBatches(); batch < uint64(all.Microbatches()) {
		lo, _ := all.Range(int(batch))
		_, hi := all.Range(min(int(batch)+t.scheme.batches(), all.Microbatches()) - 1)
		first, plan.N = lo, hi-lo
	}
	return first, plan
}

// validateBatch adds a successful evaluation to the running validation, and ends that after its last batch.
func (t *Task) validateBatch(s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) {
	running := &s.Feed.RunningValidation
	running.ValidationBatches += uint64(t.evaluatedBatches(a))
	running.ValidationSamples += vd.Count
	results := t.trainer.test(t, s, a, vd, mean, parallel)

	isLast := running.ValidationBatches >= uint64(t.ValidationBatches().Microbatches())
	if a.Fed != nil {
		isLast = a.Fed.Has(batches.IsLast)
	}
	if isLast {
		*running = RunningValidation{}
		t.endEvaluation(s, results)
	}
}

// evaluatedBatches returns the number of batches that an evaluation consumes.
func (t *Task) evaluatedBatches(a *Attempt) int {
	if a.Fed != nil {
		return len(a.Fed.Each())
	}
	return max(1, min(t.scheme.batches(), t.ValidationBatches().Microbatches()-int(a.validationBatch)))
}

// LastValidationBatch returns the number of the last batch that an evaluation consumes.
func LastValidationBatch(t *Task, a *Attempt) uint64 {
	return a.validationBatch + uint64(t.evaluatedBatches(a)) - 1
}

// endEvaluation adds the validation metrics to the last epoch, and to the earlier epochs of its round.
func (t *Task) endEvaluation(s *State, v *Evaluation) {
	e := &s.History[len(s.History)-1]
	for _, x := range v.Scalars {
		e.Validation = append(e.Validation, report.Number(x))
	}
	e.Confusion = v.Confusion
	within := EpochsWithin(s.History)
	for i := range within {
		within[i].Validation = e.Validation
	}
	t.decideNext(s)
	for i := range s.History { // keeping every confusion matrix would make the history large
		if epoch := i + 1; epoch != len(s.History) && epoch != s.Stopping.BestEpoch {
			s.History[i].Confusion = nil
		}
	}
}

// addToValidation adds the sums of a batch of the feed to the running validation, and returns the results so far, which
// it also stores in vd.Metrics. A validation without samples has no results.
func (t *Task) addToValidation(s *State, a *Attempt, vd *Verdict) *Evaluation {
	running := &s.Feed.RunningValidation
	if a.validationBatch == 0 {
		running.ValidationSums = make([]report.Number, t.numSums(Evaluate))
	}
	sumsOf := t.evaluatedSums(a, vd.scalars, exact.Bits(t.maxEvaluatedSamples()))
	for i, m := range t.metrics {
		for k, sum := range sumsOf(i)[m.before:] {
			running.ValidationSums[m.lo+k] += report.Number(sum)
		}
	}
	if vd.Skip { // the sum of the loss marks this, with a NaN whose bits are the same on all processors
		running.ValidationSums[0] = report.Number(math.NaN())
	}
	if running.ValidationSamples == 0 {
		return &Evaluation{}
	}
	results := t.validatedSoFar(s)
	vd.Metrics = results.Scalars
	return results
}

// validatedSoFar returns the results of the running validation.
func (t *Task) validatedSoFar(s *State) *Evaluation {
	all := s.Feed.ValidationSums
	sumsOf := func(i int) (sums []float64) {
		for _, sum := range all[t.metrics[i].lo-t.metrics[i].before : t.metrics[i].hi] {
			sums = append(sums, float64(sum))
		}
		return sums
	}
	bad := slices.Repeat([]bool{math.IsNaN(float64(all[0]))}, len(t.metrics))
	return t.evaluationOf(sumsOf, s.Feed.ValidationSamples, t.Trained.Penalty(s.params), bad)
}

// validated returns the results of a successful evaluation of a state.
func (t *Task) validated(s *State, a *Attempt, vd *Verdict) *Evaluation {
	bad := slices.Repeat([]bool{vd.Skip}, len(t.metrics))
	sumsOf := t.evaluatedSums(a, vd.scalars, exact.Bits(t.maxEvaluatedSamples()))
	return t.evaluationOf(sumsOf, vd.Count, t.Trained.Penalty(s.params), bad)
}

// commitExponents adapts the grids of evaluations to what one has seen.
func (t *Task) commitExponents(s *State, vd *Verdict) {
	if !vd.Skip {
		commitGrids(s.EvalExps, vd.scalar, t.slacksOf(Evaluate).scalar)
	}
}
