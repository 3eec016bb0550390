package evaluate

import (
	"context"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/cell"
	"github.com/dlnode/dlnode/train/report"
)

// addMetrics adds the loss, the metrics and the baseline to the result, if they are requested.
func (e *evaluation) addMetrics(ctx context.Context) (err error) {
	s, r := e.set, &e.result
	if e.Metrics {
		progress := func(done, total int) { s.report("computing", "the loss", done, total) }
		sums, err := s.task.EvaluateWithProgress(ctx, s.params, s.data, progress)
		if err != nil {
			return err
		}
		for i, name := range s.task.Scalars() {
			r.Values = append(r.Values, report.Value{Name: name, Value: report.Number(sums.Scalars[i])})
		}
		r.Confusion, r.PerTarget = sums.Confusion, perTarget(s.task, sums)
		r.PerClass = metricsOf(sums.Confusion, r.ClassNames, s.task.Job.Numerics)
	}
	if !e.Baseline {
		return nil
	}
	course, err := s.task.CourseOf(e.Model.Snapshot)
	if err != nil {
		return fmt.Errorf("%s: %w", e.Model.Path, err)
	}
	if course.Saved < len(course.History) {
		r.RestoredEpoch, r.RestoredBase = course.Saved, course.Saved == 0
	}
	subject := diagnose.Subject{Task: &s.task.Task, Params: s.params, Data: s.data, Split: r.Split, Known: r.Values, Answered: e.Scores != NoScores}
	if !e.Data.isOther() { // the run's history does not describe other data
		subject.Course = course
	}
	r.Assessment = diagnose.Assess(ctx, subject)
	return nil
}

// TargetMetrics are the metrics of one numeric target, or of one label of a multi-label model.
type TargetMetrics struct {
	Name   string         `json:"name"`
	Values []report.Value `json:"values"`
}

// perTarget returns the metrics that are averages over named targets or labels, for each of these.
func perTarget(t *step.Task, e *step.Evaluation) (all []TargetMetrics) {
	names := t.Train.Info().Preprocess.TargetNames()
	for i, name := range names {
		target := TargetMetrics{Name: name}
		for _, metric := range t.Scalars() {
			if values := e.PerUnit[metric]; len(values) == len(names) && len(t.Job.Outputs) == 0 {
				score := strings.TrimSuffix(strings.TrimSuffix(metric, "_macro"), "_weighted") // these only name the average
				target.Values = append(target.Values, report.Value{Name: score, Value: report.Number(values[i])})
			}
		}
		if target.Values != nil {
			all = append(all, target)
		}
	}
	return all
}

// ClassMetrics are the metrics of one class, as in scikit-learn's classification_report.
type ClassMetrics struct {
	Class     int       `json:"class"`
	Name      string    `json:"name,omitempty"`
	Samples   uint64    `json:"samples"`
	Precision cell.Real `json:"precision"` // share of the samples with this prediction that are of the class
	Recall    cell.Real `json:"recall"`    // share of the samples of the class with this prediction
	F1        cell.Real `json:"f1_score"`  // harmonic mean of both
}

// metricsOf returns the per-class metrics of a confusion matrix. 0/0 is NaN, or 0 up to numerics version 3.
func metricsOf(rows [][]uint64, names []string, version int) []ClassMetrics {
	ratio := func(a, b float64) cell.Real {
		if b == 0 && numerics.KerasMetrics.In(version) {
			return 0
		}
		return cell.Real(a / b)
	}
	all := make([]ClassMetrics, len(rows))
	for i, row := range rows {
		var samples, predicted uint64
		for j := range rows {
			samples += row[j]
			predicted += rows[j][i]
		}
		right := float64(row[i])
		all[i] = ClassMetrics{
			Class: i, Name: cell.ChoiceOf(i, 0, names).Name, Samples: samples,
			Precision: ratio(right, float64(predicted)), Recall: ratio(right, float64(samples)), F1: ratio(2*right, float64(samples+predicted)),
		}
	}
	return all
}
