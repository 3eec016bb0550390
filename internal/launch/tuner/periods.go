package tuner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// A trial with periods makes one pass over the table, which counts as its only epoch. Its score is the final score of
// its progressive validation, so no stopping rule prunes it. The table may grow during the search, but all trials read
// the parts in Origin.Parts.

// bindPeriods sets the parts of a new search, if its data has periods. It fails if no trial could have a score. j is
// the first trial, whose data is open.
func (d *searchData) bindPeriods(ctx context.Context, o *Origin, j *job.Job) error {
	data := supply.Of(d.train)
	if data.Periods == nil {
		return nil
	}
	if len(data.Periods.All) < 2 {
		const text = "the trials can't be compared: the table has only one period, which is scored before training " +
			"(add later parts, or lower periods.rows)"
		return &train.ConfigError{Err: errors.New(text)}
	}
	_, err := d.build(ctx, new(*j)) // any other error becomes the result of the trial
	if failed, ok := errors.AsType[buildError](err); ok && errors.As(failed.error, new(task.ConflictError)) {
		return &train.ConfigError{Err: failed.error}
	}
	o.Parts, d.loader.Env.Parts = data.Binding, data.Binding
	return nil
}

// describePeriods says how the trials are compared, if the data has periods.
func (t *Tuner) describePeriods() {
	periods := supply.Of(t.data.train).Periods
	if periods == nil {
		return
	}
	s, all := t.cfg.Search, periods.All
	const text = "each trial learns the %d periods from %s to %s, even if the table grows; " +
		"its score is the %s of the last periods, each scored before it is learned"
	t.notifyf(text, len(all), all[0].From, all[len(all)-1].To, s.Objective.Name)
	if s.Stop != "none" {
		t.notifyf("tune.stop: %s has no effect: with periods, a trial has no score until it has learned all", s.Stop)
	}
}

// finalCurve returns the curve of a finished trial with periods, whose only value is its final score.
func (r *trial) finalCurve(run train.Result) []float64 {
	_, means := diagnose.LastPeriods(run.Periods)
	values := journal.EpochValues(run.Scalars, train.Epoch{Validation: means})
	i := slices.IndexFunc(values, func(v train.Value) bool { return v.Name == r.t.cfg.Search.Objective.Name })
	if i < 0 {
		return nil
	}
	return []float64{r.scored(float64(values[i].Value))}
}

func (r *trial) hasPeriods() bool { return task.JobHasPeriods(&r.job.Maths) }

// periodsResult returns the result of a finished trial with periods.
func (r *trial) periodsResult(run train.Result) *tune.Result {
	s, curve := r.t.cfg.Search, r.finalCurve(run)
	if slices.ContainsFunc(curve, notFinite) {
		reason := fmt.Sprintf("%s is %v in the last periods", s.Objective.Name, curve[0])
		return new(tune.Failure(r.number, r.values, reason))
	}
	return new(s.Outcome(r.number, r.values, curve, tune.Finished, run.ModelSHA256))
}
