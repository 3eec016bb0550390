package main

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/cell"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/train"
)

func printEvaluation(out *printer, r *evaluate.Result) {
	t := table{{"checkpoint", r.Checkpoint}}
	if r.Periods != nil {
		out.table(t)
		printPeriods(out, r.Periods, namesOf(r.Values), len(r.Periods))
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
	t.add("loss", fmt.Sprintf("%.6g", float64(r.Values[0].Value)))
	for _, v := range r.Values[1:] {
		text := metricText("%.6g", v.Value)
		if r.Language && strings.HasSuffix(v.Name, "accuracy") { // the name stays, for the programs that read it
			text += " per token"
		}
		t.add(v.Name, text)
	}
	for _, c := range r.Assessment.Comparisons {
		if c.Metric == recipe.EndProbability { // its baseline is near 0 for all data
			t.add("end token", fmt.Sprintf("probability %.3g after an expected answer", c.Model))
			continue
		}
		text := c.BaselineText()
		if strings.Contains(c.Metric, "weighted_") {
			text += " with sample weights, which the metrics above ignore"
		}
		if c.Samples < r.Samples {
			text += fmt.Sprintf(" on %d of the samples", c.Samples)
		}
		t.add("baseline", text)
	}
	out.table(t)
	printTargetMetrics(out, r.PerTarget)
	if r.Confusion != nil {
		printConfusion(out, "confusion matrix", r.Confusion, r.ClassNames)
		printClassMetrics(out, r.PerClass)
	}
	printMistakes(out, r.Worst)
	out.lines(r.PlotFiles...)
	if r.Card != nil {
		printCard(out, r.Card, "model")
		printWorstAnswers(out, r.WorstAnswers, r.Card)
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
