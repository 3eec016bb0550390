package nn

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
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

	head    *head                        // whose outputs and labels it compares
	number  func(p, y []float32) float64 // of a Mean; nil for the loss of the head
	counter counter                      // of any other
}

// counter is a count-based metric. Output p and label y are those of one sample.
type counter interface {
	// count adds what the sample contributes to the sums.
	count(t *tally, p, y []float32)
	// maxMarks returns the maximum number of sums that one sample with the given number of outputs adds to.
	maxMarks(outputs int) int
	// value is the metric; 0/0 is 0, as in Keras.
	value(sums []float64) float64
}

// mean returns a metric that is the mean of a per-sample value.
func mean(number func(p, y []float32) float64) Metric {
	return Metric{Width: 1, Mean: true, number: number}
}

// counted returns a count-based metric with the given number of sums.
func counted(sums int, c counter) Metric { return Metric{Width: sums, counter: c} }

// Value computes the metric from its sums [Width] over count samples. count must be at least 1.
func (m Metric) Value(sums []float64, count uint64) float64 {
	if m.Mean {
		return sums[0] / float64(count)
	}
	return m.counter.value(sums)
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
	train   bool // the batch is a training batch
}

// newTally returns a tally for samples that each add to at most most sums.
func newTally(width, most, samples int) *tally {
	return &tally{sums: make([]float64, width), touched: make([]int, 0, most), marks: make([]Mark, 0, most*samples)}
}

// add adds v, at least 0, to sum i.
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
func (t *tally) next() {
	for _, i := range t.touched {
		t.marks = append(t.marks, Mark{i, t.sums[i]})
		t.sums[i] = 0
	}
	t.touched = t.touched[:0]
}

func (t *tally) bytes() int { return 8*(len(t.sums)+cap(t.touched)) + 16*cap(t.marks) }

// maxSums bounds the sums of all metrics of a model: in each step every node sends all of
// them to every other node.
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
		return b.addMetricsOf(b.m.heads[0], spec.Metrics)
	}
	for i, o := range spec.Outputs {
		h := b.m.heads[i]
		b.m.metrics = append(b.m.metrics, Metric{Name: o.Layer + "_loss", Width: 1, Mean: true, head: h})
		if err := b.addMetricsOf(h, o.Metrics); err != nil {
			return fmt.Errorf("output %s: %w", o.Layer, err)
		}
	}
	return nil
}

func (b *builder) addMetricsOf(h *head, names []string) error {
	for i, name := range names {
		kind := metrics[name]
		if kind.fits != nil {
			if err := kind.fits(h); err != nil {
				return &MetricError{i, name, err}
			}
		}
		m := kind.make(h)
		m.Name, m.head = name, h
		if h.name != "" {
			m.Name = h.name + "_" + name
		}
		sums := m.Width
		for _, other := range b.m.metrics {
			sums += other.Width
		}
		if sums > maxSums {
			return &MetricError{i, name, fmt.Errorf("the metrics would need %d counters, but the limit is %d: use fewer classes or fewer per-class metrics", sums, maxSums)}
		}
		b.m.metrics = append(b.m.metrics, m)
	}
	return nil
}

// Increases reports whether higher values of a metric are better.
func Increases(metric string) bool { return metrics[metric].increases }

// accuracy returns the metric that Keras' "accuracy" resolves to for the shapes of labels and outputs. With binary_crossentropy
// over several units, Keras compares the argmax of both, which is meaningless for multi-label outputs: here it is binary_accuracy.
func (h *head) accuracy() func(p, y []float32) float64 {
	switch {
	case h.units == 1 || h.lossKind.labels == probabilities:
		return binaryHits
	case h.lossKind.labels == classIndex:
		return sparseHit
	}
	return categoricalHit
}

// wantClassIndices checks that labels are class indices.
func wantClassIndices(h *head) error {
	if h.lossKind.labels != classIndex {
		return fmt.Errorf("requires integer class labels and loss %s, got %s", sparseCE, h.loss)
	}
	return nil
}

// wantProbabilities checks that outputs are probabilities.
func wantProbabilities(h *head) error {
	if !h.lossKind.fused() {
		return fmt.Errorf("requires probabilities as outputs and a cross-entropy loss, got %s", h.loss)
	}
	return nil
}

func wantOneOutput(h *head) error {
	if err := wantProbabilities(h); err != nil || h.units == 1 {
		return err
	}
	return fmt.Errorf("requires 1 unit, got %d: for several classes use %s, %s or %s", h.units, f1Macro, f1Micro, f1Weighted)
}

func wantSeveralOutputs(h *head) error {
	if err := wantProbabilities(h); err != nil || h.units > 1 {
		return err
	}
	return fmt.Errorf("requires several units to average over, got 1: for a single unit use %s, %s or %s", precision, recall, f1Score)
}

// wantClasses checks that the task is single-label classification.
func wantClasses(h *head) error {
	if err := wantProbabilities(h); err != nil || h.lossKind.labels != probabilities || h.units == 1 {
		return err
	}
	return fmt.Errorf("requires single-label classification, got %s with %d units: use %s, %s, or one unit", h.loss, h.units, sparseCE, categoricalCE)
}

// labels reads a label as Keras' metrics do: one value for each output.
type labels struct{ numbers bool } // a label is a class index

func (h *head) labels() labels { return labels{h.lossKind.labels == classIndex} }

func (l labels) at(y []float32, j int) float32 {
	switch {
	case !l.numbers:
		return y[j]
	case classOf(y) == j:
		return 1
	}
	return 0
}

// class returns the class of a sample's label or output.
func (l labels) class(y []float32) int {
	switch {
	case l.numbers:
		return classOf(y)
	case len(y) == 1:
		return int(hit(y[0] > 0.5))
	}
	return argmax(y)
}

// classCounter counts true positives, predicted positives and actual positives, per class or over all classes: sums [classes, 3], in
// this order. A class is predicted if its output is above 0.5, as in Keras' Precision and Recall, or if it equals the maximum
// output, as in Keras' F1Score. NaN predicts nothing.
type classCounter struct {
	labels
	classes int  // 1: all outputs count as one
	top     bool // the greatest output is predicted, not those above one half
	shares  bool // labels count by their value, as in F1Score; else by whether they are nonzero, as in Precision and Recall
	support bool // classes are weighted by their support

	score func(both, predicted, named float64) float64
}

// softmaxed reports whether outputs are those of a softmax. Averages over classes then predict
// the class of the greatest output, as F1Score does by default.
func (h *head) softmaxed() bool { return h.lossKind.labels != probabilities }

func (h *head) quotients(classes int, top bool, score func(both, predicted, named float64) float64) Metric {
	return counted(3*classes, &classCounter{labels: h.labels(), classes: classes, top: top, score: score})
}

func (h *head) f1(classes int, support bool) Metric {
	return counted(3*classes, &classCounter{labels: h.labels(), classes: classes, top: h.softmaxed(), shares: true, support: support, score: f1Of})
}

func precisionOf(both, predicted, _ float64) float64 { return quotient(both, predicted) }
func recallOf(both, _, named float64) float64        { return quotient(both, named) }

// f1Of is the harmonic mean of precision and recall.
func f1Of(both, predicted, named float64) float64 { return quotient(2*both, predicted+named) }

// quotient is a/b, and 0 if b is 0.
func quotient(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

func (a *classCounter) maxMarks(outputs int) int { return 3 * min(a.classes, outputs) }

func (a *classCounter) count(t *tally, p, y []float32) {
	greatest := p[0]
	for _, v := range p[1:] {
		greatest = max(greatest, v) // NaN if there is one: then nothing is predicted
	}
	for j, v := range p {
		predicted, named := v > 0.5, float64(a.at(y, j))
		if a.top {
			predicted = v >= greatest
		}
		if !a.shares {
			named = hit(named != 0)
		}
		at := 3 * min(j, a.classes-1)
		if predicted {
			t.add(at, named)
			t.add(at+1, 1)
		}
		t.add(at+2, named)
	}
}

func (a *classCounter) value(sums []float64) float64 {
	var total, weights float64
	for ; len(sums) > 0; sums = sums[3:] {
		weight := 1.0
		if a.support {
			weight = sums[2]
		}
		total += float64(weight * a.score(sums[0], sums[1], sums[2]))
		weights += weight
	}
	return quotient(total, weights)
}

// aucBuckets is the number of intervals between the thresholds of Keras' AUC, of which
// there are 200 by default.
const aucBuckets = 199

// rocCurve counts the outputs between each threshold i/199 and the next: first those with a
// positive label, then the others: sums [2, aucBuckets]. It is Keras' AUC: all outputs of a
// sample count, labels other than 0 are positive, and straight lines join the points of the
// thresholds. NaN lies above no threshold.
type rocCurve struct{ labels }

func (rocCurve) maxMarks(outputs int) int { return min(2*aucBuckets, outputs) }

func (c rocCurve) count(t *tally, p, y []float32) {
	for j, v := range p {
		at := aucBucket(v)
		if c.at(y, j) == 0 {
			at += aucBuckets
		}
		t.add(at, 1)
	}
}

// aucBucket computes in float32, like Keras: rounding the product decides on which side of
// a threshold an output lies.
func aucBucket(v float32) int {
	switch {
	case !(v > 0):
		return 0
	case v >= 1:
		return aucBuckets - 1
	}
	return int(math.Ceil(float64(float32(v*aucBuckets)))) - 1
}

// value is the area under the curve of the true positive rate against the false positive rate, from the highest threshold down.
func (rocCurve) value(sums []float64) float64 {
	var area, above, negatives float64
	for i := aucBuckets - 1; i >= 0; i-- {
		positive, negative := sums[i], sums[aucBuckets+i]
		area += float64(negative * (above + float64(positive/2)))
		above += positive
		negatives += negative
	}
	return quotient(area, float64(above*negatives))
}

// confusionCounter counts a confusion matrix: sums [classes, classes], indexed by the true class first.
type confusionCounter struct {
	labels
	classes int
}

func confusionMatrix(h *head) Metric {
	k := max(2, h.units)
	return Metric{Width: k * k, Classes: k, counter: confusionCounter{h.labels(), k}}
}

func (confusionCounter) maxMarks(int) int { return 1 }

func (c confusionCounter) count(t *tally, p, y []float32) {
	t.add(c.class(y)*c.classes+labels{}.class(p), 1)
}

func (confusionCounter) value([]float64) float64 { panic("nn: a confusion matrix has no scalar value") }

// sparseHit is 1 if the greatest output is that of class y[0].
func sparseHit(p, y []float32) float64 { return hit(argmax(p) == classOf(y)) }

// categoricalHit is 1 if output and label have the same argmax.
func categoricalHit(p, y []float32) float64 { return hit(argmax(p) == argmax(y)) }

// topKSize is the k of top-k accuracy, Keras' default.
const topKSize = 5

// topHit and sparseTopHit are 1 if fewer than topKSize outputs are greater than that of the true class.
func topHit(p, y []float32) float64       { return amongTop(p, argmax(y)) }
func sparseTopHit(p, y []float32) float64 { return amongTop(p, classOf(y)) }

func amongTop(p []float32, c int) float64 {
	greater := 0
	for _, v := range p {
		if !(v <= p[c]) { // a NaN counts as greater
			greater++
		}
	}
	return hit(greater < topKSize)
}

// binaryHits is the fraction of outputs that equal their label after thresholding at 0.5.
func binaryHits(p, y []float32) float64 {
	var hits float64
	for j, v := range p {
		hits += hit(hit(v > 0.5) == float64(y[j]))
	}
	return hits / float64(len(p))
}

func (l squaredError) metric(p, y []float32) float64  { return l.value(0, p, y) }
func (l absoluteError) metric(p, y []float32) float64 { return l.value(0, p, y) }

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
