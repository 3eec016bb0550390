package nn

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// metricKind is an entry of metrics.
type metricKind struct {
	increases bool                 // higher values are better, as in Keras
	fits      func(h *head) error  // checks outputs and labels; nil accepts all
	make      func(h *head) Metric // without its name
}

// Metric is a metric of a model. It is a function of Width sums over samples. The sums are exact and Value is computed once from
// them, so the result does not depend on which node computed which sample, or in which order.
type Metric struct {
	Name    string
	Width   int  // number of sums
	Mean    bool // whether it is the mean of a per-sample value, see [Workspace.MetricValues]; otherwise see [Workspace.Marks]
	Classes int  // number of classes of a confusion matrix, which has a Table and no Value; otherwise 0

	TrainWidth int       // number of sums in training, at most Width
	Unbounded  bool      // whether the terms of its sums can have any magnitude, unlike counts
	Quotient   bool      // whether it has one such sum, and then a count, which must not be rounded to the same grid
	Averaging  Averaging // which classes it describes, if its name does not say so

	head    *head                        // whose outputs and labels it compares
	number  func(p, y []float32) float64 // of a Mean or a stepMean; nil for the loss of the head
	counter counter                      // of any other
}

// Averaging says which classes a metric such as recall or auc describes. The values are those of scikit-learn.
type Averaging string

// The values of Averaging.
const (
	BinaryAverage Averaging = "binary" // the positive class
	MicroAverage  Averaging = "micro"  // all classes or labels, pooled
)

// scoring holds the settings of a head's metrics.
type scoring struct {
	decision Decision
	scales   []TargetScale // one per unit, or nil
	keras    bool          // Spec.Keras or numerics.KerasMetrics: 0/0 is 0, and two softmax units are pooled

	sampleMeans  bool // only the latter: errors and accuracies are means of the values of samples
	binary       bool // the metrics have a positive class
	topK         int  // the k of top-k accuracy
	ownThreshold bool // that of the decision is the argument of a metric
}

// counter is a metric that is not a mean over samples. Output p and label y are those of one sample.
type counter interface {
	// count adds what the sample contributes to the sums.
	count(t *tally, p, y []float32)
	// maxMarks returns the maximum number of sums that one sample with the given number of outputs adds to.
	maxMarks(outputs int) int
	// value returns the metric, or NaN if it is undefined.
	value(sums []float64, samples float64) float64
}

// averager is a counter whose value is an average over the units of the output.
type averager interface {
	// perUnit returns the metric of each unit.
	perUnit(sums []float64, samples float64) []float64
}

// mean returns a metric that is the mean of a per-sample value.
func mean(number func(p, y []float32) float64) Metric {
	return Metric{Width: 1, TrainWidth: 1, Mean: true, number: number}
}

// counted returns a count-based metric with the given number of sums.
func counted(sums int, c counter) Metric { return Metric{Width: sums, TrainWidth: sums, counter: c} }

// Value computes the metric from its sums, [Width] or [TrainWidth], over count samples. It returns NaN if the metric is undefined,
// such as the precision of a model that never predicts the positive class.
func (m Metric) Value(sums []float64, count uint64) float64 {
	v := sums[0] / float64(count)
	if !m.Mean {
		v = m.counter.value(sums, float64(count))
	}
	if math.IsNaN(v) {
		return math.NaN() // the sign bit of 0/0 depends on the processor
	}
	return v
}

// PerUnit is like Value, but returns the metric of each target, label or class. It returns nil unless the metric is an average
// over several of them.
func (m Metric) PerUnit(sums []float64, count uint64) []float64 {
	if a, ok := m.counter.(averager); ok {
		if values := a.perUnit(sums, float64(count)); len(values) > 1 {
			return values
		}
	}
	return nil
}

// Table returns the confusion matrix for the sums [Width]. Row i, column j is the number of samples of class i that were predicted
// as class j.
func (m Metric) Table(sums []float64) [][]uint64 {
	rows := make([][]uint64, m.Classes)
	for i := range rows {
		for _, n := range sums[i*m.Classes : (i+1)*m.Classes] {
			rows[i] = append(rows[i], uint64(n))
		}
	}
	return rows
}

// Mark is the contribution of one sample to one sum of a metric.
type Mark struct {
	Sum   int
	Value float64
}

// tally collects the marks of a batch. Each sample makes at most one mark for a sum,
// whatever it adds to that, so that a sum has at most as many terms as there are samples.
type tally struct {
	sums    []float64 // [Width], of the current sample
	touched []int     // sums that the sample has added to
	marks   []Mark
	samples []int // the sample of each mark
	train   bool  // the batch is a training batch
}

// newTally returns a tally for samples that each add to at most most sums.
func newTally(width, most, samples int) *tally {
	return &tally{sums: make([]float64, width), touched: make([]int, 0, most), marks: make([]Mark, 0, most*samples), samples: make([]int, 0, most*samples)}
}

// reset begins a batch.
func (t *tally) reset(train bool) { t.marks, t.samples, t.train = t.marks[:0], t.samples[:0], train }

// of returns the marks of some samples.
func (t *tally) of(samples interval) []Mark {
	lo, _ := slices.BinarySearch(t.samples, samples.lo)
	hi, _ := slices.BinarySearch(t.samples, samples.hi)
	return t.marks[lo:hi]
}

// add adds v to sum i.
func (t *tally) add(i int, v float64) {
	if v == 0 {
		return
	}
	if t.sums[i] == 0 {
		t.touched = append(t.touched, i)
	}
	t.sums[i] += v
}

// next ends a sample.
func (t *tally) next(sample int) {
	for _, i := range t.touched {
		if t.sums[i] != 0 { // a sum whose terms cancel may be listed twice
			t.marks, t.samples = append(t.marks, Mark{i, t.sums[i]}), append(t.samples, sample)
		}
		t.sums[i] = 0
	}
	t.touched = t.touched[:0]
}

func (t *tally) bytes() int { return 8*(len(t.sums)+cap(t.touched)) + 24*cap(t.marks) }

// maxSums bounds the total TrainWidth of a model's metrics. In each step, every node sends its sums to every other node.
const maxSums = 1 << 16

// MetricError is an error in one of a spec's metrics.
type MetricError struct {
	Index int // in Spec.Metrics
	Name  string
	Err   error
}

func (e *MetricError) Error() string { return fmt.Sprintf("metric %s: %v", e.Name, e.Err) }

// Unwrap returns the cause.
func (e *MetricError) Unwrap() error { return e.Err }

// addMetrics adds the metrics of a spec to the model. It returns a MetricError for one that is incompatible with the outputs or
// labels.
func (b *builder) addMetrics(spec Spec) error {
	if len(spec.Outputs) == 0 {
		return b.addMetricsOf(b.m.heads[0], Output{Metrics: spec.Metrics, Decision: spec.Decision, Scales: spec.Scales}, spec.PoolSteps)
	}
	for i, o := range spec.Outputs {
		h := b.m.heads[i]
		b.m.metrics = append(b.m.metrics, Metric{Name: o.Layer + "_loss", Width: 1, TrainWidth: 1, Mean: true, head: h})
		if err := b.addMetricsOf(h, o, spec.PoolSteps); err != nil {
			return fmt.Errorf("output %s: %w", o.Layer, err)
		}
	}
	return nil
}

func (b *builder) addMetricsOf(h *head, o Output, poolSteps bool) error {
	if o.Scales != nil && len(o.Scales) != h.target.Len {
		return fmt.Errorf("got %d target scales for labels of length %d", len(o.Scales), h.target.Len)
	}
	h.scales = slices.Clone(o.Scales)
	h.sampleMeans = numerics.KerasMetrics.In(b.numerics) && !h.followsKeras
	h.keras = h.sampleMeans || h.followsKeras
	h.topK = topKSize
	if h.twoClasses() || h.lossKind.labels == BinaryLabels {
		h.decision = o.Decision
	}
	if o.Decision.FirstPositive && !h.twoClasses() {
		return fmt.Errorf("positive_class requires 1 sigmoid unit or 2 softmax units, got %d units", h.units)
	}
	h.binary = h.twoClasses() && (!h.keras || h.units == 1 || h.decision != Decision{})
	for i, name := range o.Metrics {
		kind := h.kindOfMetric(name)
		if kind.fits != nil {
			if err := kind.fits(h); err != nil {
				return &MetricError{i, name, err}
			}
		}
		m := kind.make(h.withArgumentOf(name))
		if poolSteps && m.Mean && h.mask >= 0 && !h.sampleMeans {
			number := m.number
			m = counted(2, stepMean{number, h.keras})
			m.number = number
			m.Quotient = !h.target.Sequence // class indices have no unbounded errors
		}
		m.Name, m.head = name, h
		if h.name != "" {
			m.Name = h.name + "_" + name
		}
		sums := m.TrainWidth
		for _, other := range b.m.metrics {
			sums += other.TrainWidth
		}
		if sums > maxSums {
			return &MetricError{i, name, fmt.Errorf("the metrics would need %d counters, but the limit is %d: use fewer classes or fewer per-class metrics", sums, maxSums)}
		}
		b.m.metrics = append(b.m.metrics, m)
	}
	return nil
}

// Increases reports whether higher values of a metric are better.
func Increases(metric string) bool { return metrics[MetricKind(metric)].increases }

// accuracy returns the metric that Keras' "accuracy" resolves to for the shapes of labels and outputs. With binary_crossentropy
// over several units, Keras compares the argmax of both, which is meaningless for multi-label outputs: here it is
// binary_accuracy, unless the head follows Keras.
func (h *head) accuracy() func(p, y []float32) float64 {
	switch {
	case h.units == 1 || h.lossKind.labels == BinaryLabels && !h.followsKeras:
		return h.decision.binaryHits
	case h.binary:
		l := h.labels()
		return func(p, y []float32) float64 { return hit(h.decision.Class(p) == l.class(y)) }
	case h.lossKind.labels == ClassLabels:
		return sparseHit
	}
	return categoricalHit
}

// wantClassIndices checks that labels are class indices.
func wantClassIndices(h *head) error {
	if h.lossKind.labels != ClassLabels {
		return fmt.Errorf("requires integer class labels and loss %s, got %s", sparseCE, h.loss)
	}
	return nil
}

// wantProbabilities checks that outputs are probabilities.
func wantProbabilities(h *head) error {
	if !h.hasProbabilities() {
		return fmt.Errorf("requires probabilities as outputs and a cross-entropy loss, got %s", h.loss)
	}
	return nil
}

func wantTwoClasses(h *head) error {
	if err := wantProbabilities(h); err != nil || h.units == 1 || h.binary {
		return err
	}
	return fmt.Errorf("requires 1 sigmoid unit or 2 softmax units, got %d units: for several classes use %s, %s or %s", h.units, f1Macro, f1Micro, f1Weighted)
}

func wantSeveralOutputs(h *head) error {
	if err := wantProbabilities(h); err != nil || h.units > 1 {
		return err
	}
	return fmt.Errorf("requires several units to average over, got 1: for a single unit use %s, %s or %s", precision, recall, f1Score)
}

// wantClasses checks that the task is single-label classification.
func wantClasses(h *head) error {
	if err := wantProbabilities(h); err != nil || h.lossKind.labels != BinaryLabels || h.units == 1 {
		return err
	}
	return fmt.Errorf("requires single-label classification, got %s with %d units: use %s, %s, or one unit", h.loss, h.units, sparseCE, categoricalCE)
}

// quotient is a/b, and 0 if b is 0.
func quotient(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

// sparseHit is 1 if the greatest output is that of class y[0].
func sparseHit(p, y []float32) float64 { return hit(argmax(p) == classOf(y)) }

// categoricalHit is 1 if output and label have the same argmax.
func categoricalHit(p, y []float32) float64 { return hit(argmax(p) == argmax(y)) }

// topKSize is the default k of top-k accuracy, as in Keras.
const topKSize = 5

// topHit and sparseTopHit are 1 if fewer than topK outputs are greater than that of the true class.
func (h *head) topHit(p, y []float32) float64       { return h.amongTop(p, argmax(y)) }
func (h *head) sparseTopHit(p, y []float32) float64 { return h.amongTop(p, classOf(y)) }

func (h *head) amongTop(p []float32, c int) float64 {
	greater := 0
	for _, v := range p {
		if !(v <= p[c]) { // a NaN counts as greater
			greater++
		}
	}
	return hit(greater < h.topK)
}

// binaryHits is the fraction of outputs that equal their label after thresholding.
func (d Decision) binaryHits(p, y []float32) float64 {
	if len(p) == 1 {
		return hit(float32(d.Class(p)) == y[0])
	}
	var hits float64
	for j, v := range p {
		hits += hit(hit(d.Exceeds(v)) == float64(y[j]))
	}
	return hits / float64(len(p))
}

// stepMean is the mean of a value over all timesteps that are not padding: sums [2], of the values and of the steps.
type stepMean struct {
	number func(p, y []float32) float64
	keras  bool // as in scoring
}

func (stepMean) maxMarks(int) int { return 2 }

func (m stepMean) count(t *tally, p, y []float32) { t.addStep(m.number(p, y)) }

// addStep adds the value of a timestep to the sums of a stepMean.
func (t *tally) addStep(value float64) {
	t.add(0, value)
	t.add(1, 1)
}

func (m stepMean) value(sums []float64, _ float64) float64 {
	if m.keras {
		return quotient(sums[0], sums[1])
	}
	return sums[0] / sums[1]
}

// argmax returns the index of the first maximum. NaN is never greater.
func argmax(x []float32) int {
	if len(x) >= wide {
		if top := kernel.Max(x); top == top {
			return slices.Index(x, top)
		}
	}
	best := 0
	for j, v := range x {
		if v > x[best] {
			best = j
		}
	}
	return best
}

// wide is the length from which the vectorized maximum is faster.
const wide = 64

func hit(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
