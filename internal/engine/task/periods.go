package task

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

// In a task with periods, each period is an epoch with samples of its own. The state after a period may depend only on
// the job and on the periods up to that one, so nothing here uses the length of the data.

// scoredSamples is about the most samples on which a period is scored. They are those of its first steps.
const scoredSamples = 50_000

// JobHasPeriods reports whether a job cuts its table into periods.
func JobHasPeriods(j *job.Maths) bool { return trait.Of(j.Data).Periods != nil }

// HasPeriods reports whether the task learns its data in the order of time.
func (t *Task) HasPeriods() bool { return t.Plan.Periods() != nil }

// planPeriods sets Plan and EvalPlan if the job trains on periods. EvalPlan is then the largest evaluation.
func (t *Task) planPeriods() error {
	j, periods := t.Job, t.Supply.Periods
	if t.evaluates || !JobHasPeriods(&j.Maths) {
		return nil
	}
	if periods == nil {
		const text = "packed data has no periods, so the job must read its table in place (remove --data)"
		return j.Blame("data", errors.New(text))
	}
	if err := checkPeriods(j); err != nil {
		return ConflictError{err}
	}
	var ends []int
	for _, p := range periods.All {
		ends = append(ends, p.End)
	}
	t.Plan.Global, t.Plan.Micro = j.Batch.Global, j.Batch.Microbatch
	t.Plan.Shards = t.shards()
	t.Plan = t.Plan.InPeriods(periods.First, ends)
	t.EvalPlan = shard.EvalPlan{N: t.MostScoredSteps() * t.Plan.Global, Micro: t.Plan.Micro}
	return nil
}

// MostScoredSteps returns the number of steps whose samples score a large period.
func (t *Task) MostScoredSteps() int { return (scoredSamples + t.Plan.Global - 1) / t.Plan.Global }

// checkPeriods returns an error for each field of a job that depends on the length of the data or holds out rows.
func checkPeriods(j *job.Job) error {
	const isScored = "is not used with periods, each of which is scored before it is learned (remove the field)"
	const learnsAll = "cannot be combined with periods, which are all learned once (remove the field)"
	needsShards := "periods need " + advice.Set("shuffle", job.ShuffleShards).String()
	var errs []error
	for _, f := range []struct {
		name    string
		isSet   bool
		problem string
	}{
		{"validation", j.Validation != nil, isScored},
		{"early_stopping", j.EarlyStopping != nil, learnsAll},
		{"reduce_on_plateau", j.ReduceOnPlateau != nil, learnsAll},
		{"epochs", j.Epochs != 1, learnsAll},
		{"steps_per_epoch", j.StepsPerEpoch != 0, learnsAll},
		{"balance_classes", j.BalanceClasses, "would change as a table with periods grows (use class_weight)"},
		{"sync.local_steps", cmp.Or(j.Sync, &job.Sync{}).LocalSteps > 1, "must be 1 with periods"},
		{"shuffle", j.Shuffle != job.ShuffleShards, needsShards},
	} {
		if f.isSet {
			errs = append(errs, j.Blame(f.name, errors.New(f.problem)))
		}
	}
	return errors.Join(errs...)
}

// RateOf returns the learning rate that the schedule of one of the task's optimizers gives a step. A schedule starts
// again in each period, as if that were the whole run.
func (t *Task) RateOf(o optim.Optimizer, step uint64) float64 {
	if !t.HasPeriods() {
		return o.LR(step, t.StepsPerEpoch())
	}
	p := t.Plan.PeriodOf(step)
	return o.ForRun(p.Steps(), p.Steps()).LR(step-p.First, p.Steps())
}

// describePeriods returns the end of the note on the size of the data.
func (t *Task) describePeriods() string {
	all, first := t.Supply.Periods.All, t.Supply.Periods.First+1
	which := fmt.Sprintf("period %d", first)
	if len(all) > 1 {
		which = fmt.Sprintf("periods %d to %d", first, first+len(all)-1)
	}
	const text = " in %s, from %s to %s; each period is an epoch, whose val_ scores are from before it is learned"
	return fmt.Sprintf(text, which, all[0].From, all[len(all)-1].To)
}
