package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/cell"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

func printEvaluation(out *printer, r *evaluate.Result) {
	t := table{{"checkpoint", r.Checkpoint}}
	if r.Periods != nil {
		out.table(t)
		printPeriods(out, r.Periods, namesOf(r.Values), len(r.Periods), r.Weighted)
		return
	}
	if !run.IsPublished(r.Checkpoint) {
		t.add("trained", cmp.Or(r.Reached, fmt.Sprintf("%d steps, %d epochs", r.Step, r.Epoch)))
	}
	if r.RestoredBase {
		t.add("weights", "restored from before training")
	} else if r.RestoredEpoch > 0 {
		t.add("weights", fmt.Sprintf("restored from epoch %d", r.RestoredEpoch))
	}
	t.add("data", fmt.Sprintf("%s, %d samples", cmp.Or(r.On, r.Split), r.Samples))
	if r.LeftOut > 0 {
		t.add("left out", ui.Plural(r.LeftOut, "sample")+" that the model was trained on")
	}
	if r.PositiveClass != "" {
		t.add("positive class", r.PositiveClass)
	}
	if r.Threshold != 0 {
		t.add("threshold", r.Threshold)
	}
	card := shownCard(r)
	addMetrics(&t, r, card)
	out.table(t)
	printTargetMetrics(out, r.PerTarget)
	if r.Confusion != nil {
		printConfusion(out, "confusion matrix", r.Confusion, r.ClassNames)
		printClassMetrics(out, r.PerClass)
	}
	printMistakes(out, r.Worst)
	out.lines(r.PlotFiles...)
	if card != nil {
		printCard(out, card, "model")
		printWorstAnswers(out, r.WorstAnswers, r.Card)
	}
}

// plainMetric returns the name that a metric has as a score without weights.
var plainMetric = strings.NewReplacer(
	"sparse_categorical_accuracy", "accuracy", "categorical_accuracy", "accuracy", "binary_accuracy", "accuracy",
).Replace

// isScoreOf reports whether a score measures the same as a metric, with or without sample weights.
func isScoreOf(s scorecard.Score, metric string) bool {
	unweighted := func(name string) string { return strings.Replace(name, scorecard.WeightedPrefix, "", 1) }
	return unweighted(s.Name) == unweighted(plainMetric(metric))
}

// shownCard returns the card of a result as it is printed, or nil. Each score is printed once, and usually on the card.
// But a card of only some records leaves to the metrics what they say about all, unless it compares or weights them.
func shownCard(r *evaluate.Result) *scorecard.Card {
	if r.Card == nil || r.Card.Records == r.Card.Of || r.Card.Base != "" || r.Card.WeightedScores != nil {
		return r.Card
	}
	card := *r.Card
	card.Scores = slices.DeleteFunc(slices.Clone(card.Scores), func(s scorecard.Score) bool {
		return slices.ContainsFunc(r.Values[1:], func(v report.Value) bool { return isScoreOf(s, v.Name) })
	})
	if len(card.Scores) == 0 {
		return r.Card
	}
	return &card
}

// addMetrics adds the loss, and the metrics and baselines that a card lacks. card may be nil.
func addMetrics(t *table, r *evaluate.Result, card *scorecard.Card) {
	isOnCard := func(metric string) bool {
		isSame := func(s scorecard.Score) bool { return isScoreOf(s, metric) }
		return card != nil && slices.ContainsFunc(card.Shown(), isSame)
	}
	comparisons := diagnose.Decisive(r.Assessment)
	for i, v := range r.Values {
		text := metricText("%.6g", v.Value)
		switch {
		case i == 0:
			text = fmt.Sprintf("%.6g", float64(v.Value))
		case isOnCard(v.Name):
			continue
		case r.Language && strings.HasSuffix(v.Name, "accuracy"): // the name stays, for the programs that read it
			text += " per token"
		}
		if r.Weighted && (i == 0 || strings.HasSuffix(v.Name, "_loss")) {
			text += " (the mean of sample weight times loss)"
		} else if r.Weighted {
			text += " (without sample weights)"
		}
		t.add(v.Name, text)
	}
	for _, c := range comparisons {
		text := c.BaselineText()
		switch {
		case c.Metric == recipe.EndProbability: // its baseline is near 0 for all data
			t.add("end token", fmt.Sprintf("probability %.3g after an expected answer", c.Model))
			continue
		case isOnCard(c.Metric):
			continue
		case slices.ContainsFunc(r.Values, func(v report.Value) bool { return plainMetric(v.Name) == c.Metric }):
			text = fmt.Sprintf("%s %.6g (%s)", c.Metric, c.Baseline, c.Rule)
		}
		if c.Samples < r.Samples {
			text += fmt.Sprintf(" on %d of the samples", c.Samples)
		}
		t.add("baseline", text)
	}
}

// printTargetMetrics prints a table with a row for each target.
func printTargetMetrics(out *printer, all []evaluate.TargetMetrics) {
	if len(all) == 0 {
		return
	}
	t := table{{"TARGET"}}
	for _, v := range all[0].Values {
		t[0] = append(t[0], v.Name)
	}
	for _, target := range all {
		row := []any{target.Name}
		for _, v := range target.Values {
			row = append(row, metricText("%.6g", v.Value))
		}
		t.add(row...)
	}
	out.table(t)
}

// metricText formats the value of a metric, which is NaN if it is undefined.
func metricText[T ~float32 | ~float64](format string, x T) string {
	if math.IsNaN(float64(x)) {
		return "undefined"
	}
	return fmt.Sprintf(format, float64(x))
}

// printConfusion prints a confusion matrix as a table. Classes without a name are numbered.
func printConfusion(out *printer, title string, rows [][]uint64, names []string) {
	out.printf("%s (rows: true class, columns: predicted class)\n", title)
	t := table{{""}}
	for i, counts := range rows {
		row := []any{cell.ChoiceOf(i, 0, names)}
		t[0] = append(t[0], row[0])
		for _, n := range counts {
			row = append(row, n)
		}
		t.add(row...)
	}
	out.numbers(t)
}

// printConfusions prints the confusion matrices of a history, which has those of the last epoch and of the best one.
func printConfusions(out *printer, history []train.Epoch, names []string) {
	for _, e := range history {
		if e.Confusion != nil {
			printConfusion(out, fmt.Sprintf("validation samples after epoch %d", e.Epoch), e.Confusion, names)
		}
	}
}

// printClassMetrics prints the per-class metrics as a table.
func printClassMetrics(out *printer, all []evaluate.ClassMetrics) {
	t := table{{"CLASS", "SAMPLES", "PRECISION", "RECALL", "F1 SCORE"}}
	for _, c := range all {
		t.add(cell.Choice{Class: c.Class, Name: c.Name}, c.Samples, metricText("%.4f", c.Precision), metricText("%.4f", c.Recall), metricText("%.4f", c.F1))
	}
	out.table(t)
}
