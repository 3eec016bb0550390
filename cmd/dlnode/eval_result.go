package main

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/train"
)

// evalResult is the output of eval.
type evalResult struct {
	Checkpoint string         `json:"checkpoint"`
	Step       uint64         `json:"step"`
	Epoch      int            `json:"epoch"`
	Data       string         `json:"data"`
	On         string         `json:"on,omitempty"` // the value of --on
	Samples    int            `json:"samples"`
	LeftOut    int            `json:"left_out,omitempty"`        // further samples of the split, on which the model was trained
	Trained    int            `json:"trained_samples,omitempty"` // those of Samples on which it was trained, with --on
	Values     []train.Value  `json:"values"`
	Confusion  [][]uint64     `json:"confusion_matrix,omitempty"` // [true class][predicted class]
	Worst      []mistake      `json:"worst,omitempty"`
	Pictures   []string       `json:"pictures,omitempty"` // paths of the saved plots
	ClassNames []string       `json:"class_names,omitempty"`
	PerClass   []classMetrics `json:"per_class,omitempty"` // if there is a confusion matrix

	Restored  int             `json:"restored_epoch,omitempty"` // the epoch of the weights, if it is not the last one
	Positives []task.Positive `json:"positive_classes,omitempty"`
	Threshold float64         `json:"threshold,omitempty"`  // the value of --threshold
	PerTarget []targetMetrics `json:"per_target,omitempty"` // for several numeric targets, or the labels of a multi-label model

	Assessment *train.Assessment `json:"assessment"`

	Scores       map[string]float64 `json:"scores,omitempty"` // the model's values in Card
	Card         *scorecard.Card    `json:"scorecard,omitempty"`
	WorstAnswers []scoredRecord     `json:"worst_answers,omitempty"` // instead of Worst, unless the model is a classifier
}

func (r *evalResult) print(out *printer, of *step.Task) {
	t := table{{"checkpoint", r.Checkpoint}}
	if !predict.IsPublished(r.Checkpoint) {
		t.add("trained", fmt.Sprintf("%d steps, %d epochs", r.Step, r.Epoch))
	}
	if r.Restored > 0 {
		t.add("weights", fmt.Sprintf("restored from epoch %d", r.Restored))
	}
	t.add("data", fmt.Sprintf("%s, %d samples", cmp.Or(r.On, r.Data), r.Samples))
	if r.LeftOut > 0 {
		t.add("left out", ui.Plural(r.LeftOut, "sample")+" that the model was trained on")
	}
	if positiveClass := of.PositiveText(); positiveClass != "" {
		t.add("positive class", positiveClass)
	}
	if r.Threshold != 0 {
		t.add("threshold", r.Threshold)
	}
	t.add("loss", fmt.Sprintf("%.6g", float64(r.Values[0].Value)))
	for _, v := range r.Values[1:] {
		text := metricText("%.6g", v.Value)
		if of.PredictsTokens() && strings.HasSuffix(v.Name, "accuracy") { // the name stays, for the programs that read it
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
	out.lines(r.Pictures...)
	if r.Card != nil {
		printCard(out, r.Card, "model")
		printWorstAnswers(out, r.WorstAnswers, r.Card)
	}
}

// targetMetrics are the metrics of one numeric target, or of one label of a multi-label model.
type targetMetrics struct {
	Name   string        `json:"name"`
	Values []train.Value `json:"values"`
}

// perTarget returns the metrics that are averages over named targets or labels, for each of these.
func perTarget(t *step.Task, e *step.Evaluation) (all []targetMetrics) {
	names := t.Train.Info().Preprocess.TargetNames()
	for i, name := range names {
		target := targetMetrics{Name: name}
		for _, metric := range t.Scalars() {
			if values := e.PerUnit[metric]; len(values) == len(names) && len(t.Job.Outputs) == 0 {
				score := strings.TrimSuffix(strings.TrimSuffix(metric, "_macro"), "_weighted") // these only name the average
				target.Values = append(target.Values, train.Value{Name: score, Value: train.Number(values[i])})
			}
		}
		if target.Values != nil {
			all = append(all, target)
		}
	}
	return all
}

// printTargetMetrics prints a table with a row for each target.
func printTargetMetrics(out *printer, all []targetMetrics) {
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
		row := []any{choiceOf(i, 0, names)}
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

// classMetrics are the metrics of one class, as in scikit-learn's classification_report.
type classMetrics struct {
	Class     int    `json:"class"`
	Name      string `json:"name,omitempty"`
	Samples   uint64 `json:"samples"`
	Precision real   `json:"precision"` // share of the samples with this prediction that are of the class
	Recall    real   `json:"recall"`    // share of the samples of the class with this prediction
	F1        real   `json:"f1_score"`  // harmonic mean of both
}

// metricsOf returns the per-class metrics of a confusion matrix. 0/0 is NaN, or 0 up to numerics version 3.
func metricsOf(rows [][]uint64, names []string, version int) []classMetrics {
	ratio := func(a, b float64) real {
		if b == 0 && numerics.KerasMetrics.In(version) {
			return 0
		}
		return real(a / b)
	}
	all := make([]classMetrics, len(rows))
	for i, row := range rows {
		var samples, predicted uint64
		for j := range rows {
			samples += row[j]
			predicted += rows[j][i]
		}
		right := float64(row[i])
		all[i] = classMetrics{
			Class: i, Name: choiceOf(i, 0, names).Name, Samples: samples,
			Precision: ratio(right, float64(predicted)), Recall: ratio(right, float64(samples)), F1: ratio(2*right, float64(samples+predicted)),
		}
	}
	return all
}

// printClassMetrics prints the per-class metrics as a table.
func printClassMetrics(out *printer, all []classMetrics) {
	t := table{{"CLASS", "SAMPLES", "PRECISION", "RECALL", "F1 SCORE"}}
	for _, c := range all {
		t.add(choice{Class: c.Class, Name: c.Name}, c.Samples, metricText("%.4f", c.Precision), metricText("%.4f", c.Recall), metricText("%.4f", c.F1))
	}
	out.table(t)
}
