package main

import (
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/train"
)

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

// writeTargetMetrics writes a table with a row for each target.
func writeTargetMetrics(out io.Writer, all []targetMetrics) error {
	if len(all) == 0 {
		return nil
	}
	t := &ui.Table{Columns: []string{"TARGET"}}
	for _, v := range all[0].Values {
		t.Columns = append(t.Columns, v.Name)
	}
	for _, target := range all {
		row := []any{target.Name}
		for _, v := range target.Values {
			row = append(row, metricText("%.6g", float64(v.Value)))
		}
		t.Rows = append(t.Rows, row)
	}
	return t.WriteText(out)
}

// metricText formats the value of a metric, which is NaN if it is undefined.
func metricText(format string, x float64) string {
	if math.IsNaN(x) {
		return "undefined"
	}
	return fmt.Sprintf(format, x)
}
