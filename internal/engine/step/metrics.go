package step

import (
	"math"
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// summedMetric is the loss or a metric, which is computed from one or more sums over samples.
// These sums share a grid. A metric that is a quotient has two grids, and so two entries in a row.
type summedMetric struct {
	metric nn.Metric
	index  int       // in nn.Model.Metrics; -1 for the loss
	lo, hi int       // its sums among those of all metrics
	units  []float64 // see Task.unitsOf
	before int       // sums of the same metric in the previous entry

	weighted bool // see addWeightedMetrics
}

// continues reports whether the next entry has the rest of the metric.
func (m summedMetric) continues() bool { return m.metric.Quotient && m.before == 0 }

// setMetrics lists the loss, the scalar metrics in the job's order, and then the confusion matrices, which only evaluations compute.
//
// In training, the loss has a second sum, which only the state uses: the number of samples in the steps that were not skipped.
func (t *Task) setMetrics() {
	t.metrics, t.trainMetrics, t.scalarNames = nil, nil, nil
	add := func(list *[]summedMetric, metric nn.Metric, index, width int) {
		lo := 0
		if n := len(*list); n > 0 {
			lo = (*list)[n-1].hi
		}
		before := 0
		if metric.Quotient {
			before = 1
			*list = append(*list, summedMetric{metric: metric, index: index, lo: lo, hi: lo + before})
		}
		*list = append(*list, summedMetric{metric, index, lo + before, lo + width, t.unitsOf(metric), before, false})
	}
	loss := nn.Metric{Name: "loss", Width: 1, TrainWidth: 2, Mean: true}
	if t.countsSkipped() {
		loss.TrainWidth = 1
	}
	for i, m := range slices.Concat([]nn.Metric{loss}, t.Trained.Metrics()) {
		if m.Classes == 0 {
			add(&t.metrics, m, i-1, m.Width)
			add(&t.trainMetrics, m, i-1, m.TrainWidth)
			t.scalarNames = append(t.scalarNames, m.Name)
		}
	}
	for i, m := range t.Trained.Metrics() {
		if m.Classes > 0 {
			add(&t.metrics, m, i, m.Width)
		}
	}
	t.addWeightedMetrics()
}

// appliedSamples is the index in State.Running of the second sum of the loss.
const appliedSamples = 1

// metricsOf lists the loss and the metrics that attempts of a kind compute.
func (t *Task) metricsOf(k Kind) []summedMetric {
	if k == Evaluate {
		return t.metrics
	}
	return t.trainMetrics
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

// startExponents returns the initial exponents for metricsOf(k). Those of means and errors adapt in the first steps.
func (t *Task) startExponents(k Kind) []int16 {
	all := t.metricsOf(k)
	exps := exact.StartExponents(len(all))
	for i, m := range all {
		if !m.metric.Mean && !m.metric.Unbounded {
			exps[i] = t.countExponent()
		}
	}
	return exps
}

// countExponent returns the initial exponent of a count, to which a sample may add something for each of its labels.
func (t *Task) countExponent() int16 {
	if !GuessesExponents(t) {
		return exact.CountExponent
	}
	return exact.CountExponent + int16(bits.Len(uint(t.Trained.TargetLen()/2)))
}

// sums returns all sums of the metric. totals holds those of all metrics in fixed point. exps holds the exponents of
// the entries up to this one.
func (m summedMetric) sums(totals []float64, exps []int16, bits int) []float64 {
	sums := make([]float64, m.before+m.hi-m.lo)
	for i, total := range totals[m.lo-m.before : m.hi] {
		switch {
		case total == 0: // most bins of an AUC are empty
		case i < m.before:
			sums[i] = exact.Value(total, exps[len(exps)-2], bits)
		default:
			sums[i] = exact.Value(total, exps[len(exps)-1], bits)
		}
	}
	return sums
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
		if m.continues() {
			continue
		}
		sums := m.sums(vd.scalars, a.ScalarExps[:i+1], bits)
		value := m.metric.Value(sums, vd.Count)
		if i == 0 {
			value += t.Trained.Penalty(s.params)
		}
		if m.metric.Mean && vd.Count > 0 { // all samples of a step may be skipped
			sums[0] = float64(value * float64(vd.Count))
		}
		for j, x := range sums {
			s.Running[m.lo-m.before+j] += report.Number(x)
		}
		vd.Metrics = append(vd.Metrics, m.inUnits(value))
	}
	if !t.countsSkipped() {
		s.Running[appliedSamples] += report.Number(vd.Count)
	}
}

// EpochMeans returns the loss and the metrics of the current epoch so far, as Task.Scalars. They are NaN if all its steps were
// skipped.
func EpochMeans(t *Task, s *State) []report.Number { return t.trainer.epochMeans(t, s) }

func (*layerTrainer) epochMeans(t *Task, s *State) (values []report.Number) {
	samples := s.Samples
	if !t.countsSkipped() {
		samples = uint64(s.Running[appliedSamples])
	}
	for _, m := range t.metricsOf(Update) {
		if m.continues() {
			continue
		}
		sums := make([]float64, m.before+m.hi-m.lo)
		for j := range sums {
			sums[j] = float64(s.Running[m.lo-m.before+j])
		}
		values = append(values, report.Number(m.inUnits(m.metric.Value(sums, samples))))
	}
	return values
}

// Evaluation is the result of Task.Evaluate.
type Evaluation = report.Evaluation

// evaluatedSums returns a function that gives the sums of entry i of t.metrics, as summedMetric.sums does. totals holds
// the fixed-point sums of a successful attempt.
func (t *Task) evaluatedSums(a *Attempt, totals []float64, bits int) func(i int) []float64 {
	return func(i int) []float64 { return t.metrics[i].sums(totals, a.ScalarExps[:i+1], bits) }
}

// evaluationOf returns the loss and the metrics of some samples. sumsOf is as in evaluatedSums, and penalty is added to
// the loss. bad marks the metrics that are not finite.
func (t *Task) evaluationOf(sumsOf func(i int) []float64, count uint64, penalty float64, bad []bool) *Evaluation {
	e := &Evaluation{PerUnit: map[string][]float64{}}
	for i, m := range t.metricsOf(Evaluate) {
		switch {
		case m.metric.Classes > 0:
			if !bad[i] {
				e.Confusion = m.metric.Table(sumsOf(i))
			}
		case m.continues(), m.weighted:
		case bad[i], m.before > 0 && bad[i-1]:
			e.Scalars = append(e.Scalars, math.NaN())
		default:
			sums := sumsOf(i)
			e.Scalars = append(e.Scalars, m.inUnits(m.metric.Value(sums, count)))
			if values := m.metric.PerUnit(sums, count); values != nil {
				e.PerUnit[m.metric.Name] = values
			}
		}
	}
	e.Scalars[0] += penalty
	return e
}
