package step

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// summedMetric is the loss or a metric, which is computed from one or more sums over samples.
// These sums share a grid.
type summedMetric struct {
	metric nn.Metric
	index  int // in nn.Model.Metrics; -1 for the loss
	lo, hi int // its sums among those of all metrics
}

// summedMetrics lists the loss, the scalar metrics in the job's order, and then the confusion matrices, which only evaluations compute.
// names holds the names of the loss and the scalar metrics.
func summedMetrics(m *nn.Model) (all []summedMetric, names []string) {
	add := func(metric nn.Metric, index int) {
		lo := 0
		if len(all) > 0 {
			lo = all[len(all)-1].hi
		}
		all = append(all, summedMetric{metric, index, lo, lo + metric.Width})
	}
	add(nn.Metric{Name: "loss", Width: 1, Mean: true}, -1)
	for i, metric := range m.Metrics() {
		if metric.Classes == 0 {
			add(metric, i)
		}
	}
	for _, m := range all {
		names = append(names, m.metric.Name)
	}
	for i, metric := range m.Metrics() {
		if metric.Classes > 0 {
			add(metric, i)
		}
	}
	return all, names
}

// metricsOf lists the loss and the metrics that attempts of a kind compute.
func (t *Task) metricsOf(k Kind) []summedMetric {
	if k == Evaluate {
		return t.metrics
	}
	return t.metrics[:len(t.scalarNames)]
}

// numSums returns the total number of sums of metricsOf(k).
func (t *Task) numSums(k Kind) int {
	all := t.metricsOf(k)
	return all[len(all)-1].hi
}

// newScalars returns empty sums for metricsOf(k), sized for the given number of terms.
func (t *Task) newScalars(k Kind, terms int) *exact.Scalars {
	var widths []int
	for _, m := range t.metricsOf(k) {
		widths = append(widths, m.hi-m.lo)
	}
	return exact.NewScalars(widths, terms)
}

// startExponents returns the initial exponents for metricsOf(k). Those of means adapt in the first steps; a count is 1 for most samples.
func (t *Task) startExponents(k Kind) []int16 {
	all := t.metricsOf(k)
	exps := exact.StartExponents(len(all))
	for i, m := range all {
		if !m.metric.Mean {
			exps[i] = exact.CountExponent
		}
	}
	return exps
}

// sums returns the metric's sums. totals holds those of all metrics in fixed point; e is the exponent of this metric's grid.
func (m summedMetric) sums(totals []float64, e int16, bits int) []float64 {
	sums := make([]float64, m.hi-m.lo)
	for i := range sums {
		sums[i] = exact.Value(totals[m.lo+i], e, bits)
	}
	return sums
}

// inUnits converts the value of a metric to the original units of the target column, if the dataset normalizes it. The loss is not
// converted: it stays the quantity that training minimizes.
func (t *Task) inUnits(m summedMetric, value float64) float64 {
	scale := t.scales[m.metric.Name]
	for range scale.units {
		value = float64(value * scale.by)
	}
	return value
}

// scale converts a metric to the units of a target column.
type scale struct {
	by    float64 // the divisor that normalized the target
	units int     // the power of the target's unit in the metric: 2 for a squared error
}

// scalesOf returns the scales of a job's metrics by their names.
func scalesOf(j *job.Job, info dataset.Info) map[string]scale {
	all := map[string]scale{}
	add := func(prefix string, metrics []string, by float64) {
		for _, name := range metrics {
			all[prefix+name] = scale{by, nn.UnitsOf(name)}
		}
	}
	add("", j.Metrics, scaleOf(info, ""))
	for i, o := range j.Outputs {
		add(o.Layer+"_", o.Metrics, scaleOf(info, info.Labels[i].Name))
	}
	return all
}

// scaleOf returns the divisor that normalized a target column. "" selects the only target; with several, whose units may differ, the
// result is 1.
func scaleOf(info dataset.Info, column string) float64 {
	p := info.Preprocess
	if p == nil || p.Table == nil {
		return 1
	}
	for _, c := range p.Table.Targets {
		if c.Name == column || column == "" && len(p.Table.Targets) == 1 {
			return math.Abs(c.Scale)
		}
	}
	return 1
}

// ClassNames returns the class names of the dataset, which label the rows and columns of the confusion matrix. For a model with several
// outputs, it returns those of the output that has a confusion matrix.
func (t *Task) ClassNames() []string {
	info := t.Train.Info()
	for i, o := range t.Job.Outputs {
		if slices.Contains(o.Metrics, nn.ConfusionMatrix) {
			return info.Labels[i].ClassNames
		}
	}
	return info.ClassNames
}

// addToEpoch adds the loss and the metrics of a step to the sums of its epoch, and sets vd.Metrics. Means are weighted by the step's
// number of samples, and the loss includes the regularization penalty.
func (t *Task) addToEpoch(s *State, a *Attempt, vd *Verdict) {
	bits := exact.Bits(t.maxUpdateSamples())
	for i, m := range t.metricsOf(Update) {
		sums := m.sums(vd.scalars, a.ScalarExps[i], bits)
		value := m.metric.Value(sums, vd.Count)
		if i == 0 {
			value += t.Trained.Penalty(s.params)
		}
		if m.metric.Mean {
			sums[0] = float64(value * float64(vd.Count))
		}
		for j, x := range sums {
			s.Running[m.lo+j] += report.Number(x)
		}
		vd.Metrics = append(vd.Metrics, t.inUnits(m, value))
	}
}

// EpochMeans returns the loss and the metrics of the current epoch so far, as Task.Scalars. The
// epoch must have samples.
func EpochMeans(t *Task, s *State) (values []report.Number) {
	for _, m := range t.metricsOf(Update) {
		sums := make([]float64, m.hi-m.lo)
		for j := range sums {
			sums[j] = float64(s.Running[m.lo+j])
		}
		values = append(values, report.Number(t.inUnits(m, m.metric.Value(sums, s.Samples))))
	}
	return values
}

// Evaluation holds the loss and the metrics of a model on a dataset.
type Evaluation struct {
	Scalars []float64 // in the order of Task.Scalars; NaN if the value of any sample is not finite
	// Confusion is the confusion matrix, if the job has the metric confusion_matrix: row i and
	// column j count the samples of class i that the model predicted as class j.
	Confusion [][]uint64
}

// evaluationOf returns the loss and the metrics of a successful attempt. totals holds their fixed-point sums, count is the number of
// samples, and penalty is added to the loss. bad marks the metrics that are not finite.
func (t *Task) evaluationOf(a *Attempt, totals []float64, bits int, count uint64, penalty float64, bad []bool) *Evaluation {
	e := &Evaluation{}
	for i, m := range t.metricsOf(Evaluate) {
		switch {
		case m.metric.Classes > 0:
			if !bad[i] {
				e.Confusion = m.metric.Table(m.sums(totals, a.ScalarExps[i], bits))
			}
		case bad[i]:
			e.Scalars = append(e.Scalars, math.NaN())
		default:
			e.Scalars = append(e.Scalars, t.inUnits(m, m.metric.Value(m.sums(totals, a.ScalarExps[i], bits), count)))
		}
	}
	e.Scalars[0] += penalty
	return e
}
