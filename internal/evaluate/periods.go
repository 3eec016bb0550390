package evaluate

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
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
	for i, mean := range means[:min(len(means), len(names))] {
		r.Values = append(r.Values, report.Value{Name: names[i], Value: mean})
	}
	r.Card = PeriodsCard(state.Periods, names)
	for _, score := range slices.Concat(r.Card.Scores, r.Card.WeightedScores) {
		r.Scores[score.Name] = score.Tuned.Value
	}
	r.Samples = r.Card.Records
	var fit tableFit
	if err := json.Unmarshal(step.DataUseOf(snap).Parts, &fit); err != nil {
		return nil, fmt.Errorf("%s: meta.json: %w", e.Model.Path, err)
	}
	warnings := diagnose.PeriodWarnings(state.Periods, night.First+1, names, fit.Unselected)
	r.Assessment = &report.Assessment{Warnings: warnings}
	t, err := taskWithoutData(*maths, fit.Info)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e.Model.Path, err)
	}
	r.ClassNames, r.Positives = t.Train.Info().ClassNames, t.Positives()
	return r, nil
}

// tableFit has the fields of dataset.Env.Parts that describe the samples.
type tableFit struct {
	Info       dataset.Info
	Unselected float64 // as in supply.Layout
}

// taskWithoutData builds the task of a run with periods on a blank sample.
func taskWithoutData(maths job.Maths, info dataset.Info) (*task.Task, error) {
	const mostValues = 1 << 26
	if min(info.InputLen(), info.Target) < 1 || max(info.InputLen(), info.Target) > mostValues {
		return nil, fmt.Errorf("meta.json: invalid samples of shape %v, with %d targets", info.Input, info.Target)
	}
	blank, err := dataset.NewMemory(info, nil, make([]float32, info.InputLen()), make([]float32, info.Target))
	if err != nil {
		return nil, err
	}
	return task.ForEvaluation(&job.Job{Maths: maths}, blank, nil)
}

// PeriodsCard returns the final scores of a run with periods, or nil if it has none. names are those of the scores.
func PeriodsCard(all []report.Period, names []string) *scorecard.Card {
	last, _ := diagnose.LastPeriods(all)
	if last == nil {
		return nil
	}
	const note = "each period was scored before it was learned; the intervals come from the spread of the latest " +
		"periods, and have no width if there is only one"
	card := &scorecard.Card{Split: progressiveSplit, Scores: periodScores(all, names, ""), Notes: []string{note}}
	card.WeightedScores = periodScores(diagnose.WeightedPeriods(all), names, scorecard.WeightedPrefix)
	for _, p := range last {
		card.Records, card.Of = card.Records+int(p.Samples), card.Of+p.Rows
	}
	return card
}

// periodScores returns the final scores that are finite. Their names get a prefix.
func periodScores(all []report.Period, names []string, prefix string) (scores []scorecard.Score) {
	last, means := diagnose.LastPeriods(all)
	for i, mean := range means[:min(len(means), len(names))] {
		value, margin := float64(mean), marginOfPeriod(all, i)/math.Sqrt(float64(len(last)))
		if math.IsNaN(value+margin) || math.IsInf(value+margin, 0) {
			continue
		}
		score := scorecard.Score{Name: prefix + names[i], Title: strings.ReplaceAll(prefix+names[i], "_", " ")}
		score.Tuned = scorecard.Estimate{Value: value, Low: value - margin, High: value + margin}
		if names[i] == "auc" {
			score.Baseline = againstChance(score.Tuned)
		}
		for _, p := range last {
			score.Records += int(p.Samples)
		}
		scores = append(scores, score)
	}
	return scores
}

// againstChance returns the baseline of an AUC. That of any other score would need the labels of the scored rows.
func againstChance(auc scorecard.Estimate) *scorecard.Baseline {
	baseline := &scorecard.Baseline{Value: recipe.ChanceAUC, Verdict: scorecard.Chance}
	switch {
	case auc.Low == auc.High: // its spread is unknown
	case auc.Low > baseline.Value:
		baseline.Verdict = scorecard.Better
	case auc.High < baseline.Value:
		baseline.Verdict = scorecard.Worse
	}
	return baseline
}

// studentT has the 97.5 % quantiles of Student's t-distribution, from one degree of freedom on.
var studentT = [...]float64{12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262}

// marginOfPeriod returns half the width of the 95 % interval for score i of one period, from the latest periods.
func marginOfPeriod(all []report.Period, i int) float64 {
	var n int
	var mean, squares float64
	for _, p := range slices.Backward(all) {
		if p.Number > 1 && n <= len(studentT) && i < len(p.Scores) && !math.IsNaN(float64(p.Scores[i])) {
			n++
			distance := float64(p.Scores[i]) - mean
			mean += distance / float64(n)
			squares += float64(distance * (float64(p.Scores[i]) - mean))
		}
	}
	if n < 2 {
		return 0
	}
	return studentT[n-2] * math.Sqrt(squares/float64(n-1))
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
