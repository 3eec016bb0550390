package step

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/nn"
)

// countsSkipped reports whether the means of an epoch are divided by all its samples, including those of skipped steps.
func (t *Task) countsSkipped() bool { return numerics.MeansCountSkipped.In(t.Job.Numerics) }

// unitsOf returns the factors that convert a mean error to the units of its target column. Up to numerics version 3, package nn
// computes these means from the normalized targets, and those over several columns stay normalized.
func (t *Task) unitsOf(m nn.Metric) []float64 {
	info := t.Train.Info()
	p := info.Preprocess
	if !m.Mean || p == nil || p.Table == nil {
		return nil
	}
	for i, o := range t.Job.Objectives() {
		for _, name := range o.Metrics {
			for _, c := range p.Table.Targets {
				if o.Figure(name) == m.Name && (o.Layer == "" && len(p.Table.Targets) == 1 || o.Layer != "" && c.Name == info.Labels[i].Name) {
					return slices.Repeat([]float64{math.Abs(c.Scale)}, nn.UnitsOf(name))
				}
			}
		}
	}
	return nil
}

// inUnits multiplies the value of the metric by the result of unitsOf.
func (m summedMetric) inUnits(value float64) float64 {
	for _, factor := range m.units {
		value = float64(value * factor)
	}
	return value
}
