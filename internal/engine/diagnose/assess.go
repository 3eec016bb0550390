// Package diagnose finds mistakes that training itself doesn't reveal. Before the first step, [Causes] lists the settings that have no
// effect and what will keep a model from learning, and [Overlap] counts the samples that leak from the training set into another split.
// After the last step, [Assess] compares the model with its initial weights and with a trivial baseline, and questions a nearly perfect score.
//
// Nothing here affects a run. Each function reads a bounded number of samples, and reports its own failure as text instead of an error.
package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/train/report"
)

// Subject is a trained model and the data to assess it on.
type Subject struct {
	Task   *task.Task // the baseline is fitted to its training set
	Params []float32  // of Task.Model
	Data   dataset.Dataset
	Split  string         // the name of Data: train, validation or test
	Known  []report.Value // metrics of Params on Data, which are not computed again

	Course // of the run, if it trained on Task

	// Start returns the initial Params. It is nil unless these were trained ones, and the run has no validation set.
	Start func() []float32

	Answered bool // the caller generates the answers of a chat model, and so sees whether they end
}

const (
	// minGain is the fraction of the baseline's error that a model must remove to beat it.
	minGain = 0.05
	// tie is the relative difference of two errors that rounding can explain.
	tie = 1e-4
	// maxGap is the fraction of the baseline's error by which inference may be worse than training mode.
	maxGap = 0.1
)

// Assess compares a model with its initial weights, and each output with its baseline. If it is no better, the warnings include the likely
// causes. For a chat model, it measures whether the answers end.
func Assess(ctx context.Context, s Subject) *report.Assessment {
	a := &report.Assessment{}
	if err := guarded(func() error { return s.assess(ctx, a) }); err != nil {
		a.Warnings = append(a.Warnings, "the model could not be compared with a baseline: "+err.Error())
	}
	return a
}

// Decisive returns the comparisons by which an assessment has judged the model. The probabilities of a classifier take
// the place of its other comparisons.
func Decisive(a *report.Assessment) (all []report.Comparison) {
	for _, c := range a.Comparisons {
		probabilities := probabilitiesFor(a, c)
		switch {
		case probabilities != nil:
			all = append(all, probabilities...)
		case !strings.HasSuffix(c.Metric, recipe.AUC) || a.Probabilities == nil:
			all = append(all, c)
		}
	}
	return all
}

// probabilitiesFor returns the comparisons that have judged a classifier instead of its accuracy c, or nil.
func probabilitiesFor(a *report.Assessment, c report.Comparison) (all []report.Comparison) {
	prefix, isAccuracy := strings.CutSuffix(c.Metric, "accuracy")
	for _, p := range a.Probabilities {
		if isAccuracy && (p.Metric == prefix+recipe.LogLoss || p.Metric == prefix+recipe.AUC) {
			all = append(all, p)
		}
	}
	return all
}

// Unmentioned returns the decisive comparisons of an assessment that none of its warnings quotes.
func Unmentioned(a *report.Assessment) []report.Comparison {
	warnings := strings.Join(a.Warnings, "\n")
	isQuoted := func(c report.Comparison) bool { return strings.Contains(warnings, c.String()) }
	return slices.DeleteFunc(Decisive(a), isQuoted)
}

func (s Subject) assess(ctx context.Context, a *report.Assessment) error {
	if s.Start != nil && s.Finished && !weighsClasses(s.Task) {
		change, err := s.measureTraining(ctx)
		if err != nil {
			return err
		}
		s.training = change
	}
	outputs, setback := outputsOf(s.Task), s.setback(s.Task)
	a.Warnings = setback
	if len(outputs) > 0 && outputs[0].Metric == recipe.EndProbability {
		return s.assessEnd(ctx, outputs[0], a)
	}
	train, err := draw(ctx, s.Task, s.Task.Train, maxSamples)
	held := train
	if err == nil && s.Split != "train" {
		held, err = draw(ctx, s.Task, s.Data, maxSamples)
	}
	if err != nil {
		return err
	}
	failed := false
	for _, o := range outputs {
		c, warning, err := s.compare(ctx, o, train, held)
		if err != nil {
			return err
		}
		a.Comparisons = append(a.Comparisons, c)
		learned := c.Beats
		if !learned && o.isJudgedByProbabilities(c) {
			j, err := s.judgeProbabilities(ctx, o, c, train, held)
			if err != nil {
				return err
			}
			a.Comparisons = append(a.Comparisons, j.ranking...)
			a.Probabilities, a.Notes = append(a.Probabilities, j.comparisons...), appendText(a.Notes, j.note)
			learned, warning = j.learned, j.warning
		}
		gap, err := s.statisticsGap(ctx, o, train)
		if err != nil {
			return err
		}
		a.Warnings = appendText(a.Warnings, warning, gap, leak(s.Task, o, c, train))
		failed = failed || !learned
	}
	if !failed {
		return nil
	}
	causes := causesIn(s.Task, train)
	if len(causes) == 0 && setback == nil { // any of them would explain the history too
		causes = appendText(nil, s.causeOfFailure(s.Task))
	}
	for _, cause := range causes {
		a.Warnings = append(a.Warnings, likelyCause+cause)
	}
	return nil
}

// compare compares an output with the best of its baselines on the held-out samples. warning is empty if the model
// beats that baseline.
func (s Subject) compare(ctx context.Context, o output, train, held *sample) (c report.Comparison, warning string, err error) {
	c = report.Comparison{Metric: o.prefix + o.Metric, Split: s.Split, Samples: s.Data.Len(), Rule: o.Rule}
	model, known := o.knownError(s.Known)
	if !known {
		held = held.first(affordable(s.Task))
		c.Samples = held.N
		if model, err = s.modelError(ctx, o, held, false); err != nil {
			return c, "", err
		}
	}
	constant := o.constant(train)
	baseline := o.error(held, func(int) []float32 { return constant })
	forecasts, err := s.Task.Forecasts(ctx, held.from, held.indices[:held.N])
	if err != nil {
		return c, "", err
	}
	for _, f := range forecasts {
		last := o.error(held, func(i int) []float32 {
			if f.Labels[i] == nil {
				return constant
			}
			return o.answerIn(f.Labels[i])
		})
		if last < baseline {
			baseline, c.Rule = last, f.Rule
		}
	}
	c.Model, c.Baseline, c.Beats = o.value(model), o.value(baseline), model < (1-minGain)*baseline
	return c, shortfall(c, model, baseline), nil
}

// shortfall returns the warning for a comparison, given both errors, or "" if the model beats the baseline.
func shortfall(c report.Comparison, model, baseline float64) string {
	switch {
	case c.Beats:
		return ""
	case model < (1-tie)*baseline:
		return "the model barely beats the baseline: " + c.String()
	}
	return "the model does not beat the baseline: " + c.String()
}

// statisticsGap returns a warning if the model is much worse with the moving statistics of batch normalization than with the batch
// statistics, which the training metrics use.
func (s Subject) statisticsGap(ctx context.Context, o output, train *sample) (string, error) {
	if len(s.Task.BatchNorms()) == 0 {
		return "", nil
	}
	constant, few := o.constant(train), train.first(min(affordable(s.Task), fewSamples))
	saved, err := s.modelError(ctx, o, few, false)
	if err != nil {
		return "", err
	}
	training, err := s.modelError(ctx, o, few, true)
	if err != nil || saved-training <= maxGap*o.error(few, func(int) []float32 { return constant }) {
		return "", err
	}
	batch := "batch.global"
	if slices.ContainsFunc(s.Task.BatchNorms(), func(l task.BatchNorm) bool { return !l.Synchronized }) {
		batch = "batch.microbatch"
	}
	const text = "the saved model has %s%s %.6g on %d train samples, but %.6g in training mode: the moving " +
		"statistics of batch normalization differ from the batch statistics " +
		"(train for more steps, lower momentum, or increase %s)"
	return fmt.Sprintf(text, o.prefix, o.Metric, o.value(saved), few.N, o.value(training), batch), nil
}

// guarded calls f, and returns a panic as an error. Custom layers and datasets must not end a run that has succeeded.
func guarded(f func() error) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v", reason)
		}
	}()
	return f()
}

// appendText appends the texts that are not empty.
func appendText(all []string, texts ...string) []string {
	return append(all, slices.DeleteFunc(texts, func(s string) bool { return s == "" })...)
}
