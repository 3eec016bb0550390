package evaluate

import (
	"encoding/json"
	"fmt"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// A run with periods holds out no records. Its state has the scores from before each period was learned.

// progressiveSplit is the Result.Split of these scores.
const progressiveSplit = "progressive"

// storedPeriods returns the result for a model's own data if its run has periods, and otherwise nil.
func (e *evaluation) storedPeriods() (*Result, error) {
	snap := e.Model.Snapshot
	night := step.DataUseOf(snap).Night
	if night.Rows == 0 || e.Data.isOther() || e.Data.Split == "train" {
		return nil, nil
	}
	if flag := e.flagForRecords(); flag != "" {
		const text = "%s needs held-out records, but the model has learned all periods of its table. %s"
		command := advice.Dlnode("eval", e.Model.Name).Flag("on", "DATA")
		return nil, run.Invalid(text, flag, advice.To("To use later rows", command))
	}
	maths, err := e.Model.Maths()
	if err != nil {
		return nil, err
	}
	var state step.Meta
	if err := json.Unmarshal(snap.Meta, &state); err != nil {
		return nil, fmt.Errorf("%s: meta.json: %w", e.Model.Path, err)
	}
	last, means := diagnose.LastPeriods(state.Periods)
	if last == nil {
		return nil, run.Invalid("%s has not scored a period after its first (use --on with other data)", e.Model.Name)
	}
	e.warn(e.Model.Unfinished())
	r, names := &e.result, (&job.Job{Maths: *maths}).Named().Figures()
	r.Checkpoint, r.Step, r.Epoch, r.Split = e.Model.Path, snap.Step, snap.Epoch, progressiveSplit
	r.Periods, r.Scores, r.Weighted = state.Periods, map[string]float64{}, WeightColumn(maths) != ""
	for _, p := range last {
		r.Samples += int(p.Samples)
	}
	for i, mean := range means[:min(len(means), len(names))] {
		r.Values = append(r.Values, report.Value{Name: names[i], Value: mean})
		if mean == mean { // JSON has no NaN
			r.Scores[names[i]] = float64(mean)
		}
	}
	r.Assessment = &report.Assessment{Warnings: diagnose.PeriodWarnings(state.Periods, night.First+1, names)}
	return r, nil
}

// flagForRecords returns a flag of the request that needs the records themselves, or "".
func (e *evaluation) flagForRecords() string {
	switch {
	case e.Against != nil:
		return "--against"
	case e.Data.Split != "":
		return "--split " + e.Data.Split
	case e.Threshold != 0:
		return "--threshold"
	case e.Records > 0:
		return "--records"
	case e.Worst > 0:
		return "--worst"
	case e.Answers:
		return "--answers"
	case e.Plots:
		return "--plots"
	}
	return ""
}
