package diagnose

import (
	"context"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// kind is what an output predicts.
type kind int

const (
	numbers  kind = iota
	binary        // one or more independent labels
	oneHot        // a class
	classIDs      // a class, or one for each timestep
)

// kinds has the kind of each built-in loss. Other losses have no baseline, since the meaning of their outputs is unknown.
var kinds = map[string]kind{
	"mean_squared_error": numbers, "mean_absolute_error": numbers, "huber": numbers,
	"binary_crossentropy": binary, "categorical_crossentropy": oneHot, "sparse_categorical_crossentropy": classIDs,
}

const balancedAccuracy = "balanced_accuracy"

// output is an output of a model. Its labels, its predictions and its baselines are compared as answers: vectors of numbers or of
// class ids. Its error is the root mean squared error of numbers, and the error rate of classes.
type output struct {
	kind
	index        int              // among the outputs of the model
	prefix       string           // of its metrics
	metric, rule string           // as in report.Comparison
	lo, hi       int              // its part of the model's output
	at, len      int              // its part of a label
	decision     nn.Decision      // of its predictions
	scales       []nn.TargetScale // of numbers; nil if they are not normalized
	padding      []int            // the input tokens whose timesteps have no label
}

// outputsOf returns the outputs that have a baseline.
func outputsOf(t *task.Task) (all []output) {
	for i, spec := range t.Objectives() {
		k, builtIn := kinds[spec.Loss]
		o := output{kind: k, index: i, metric: "accuracy", rule: "most frequent class", decision: t.Decision(i)}
		o.hi, o.at, o.len = t.Model.OutputLen(), spec.At, spec.Label.Len
		if lo, hi, ok := t.Model.OutputOf(spec.Layer); ok {
			o.prefix, o.lo, o.hi = spec.Layer+"_", lo, hi
		}
		switch {
		case k == numbers:
			o.metric, o.rule, o.scales = "root_mean_squared_error", "mean", spec.Scales(t.Train.Info())
		case len(spec.ClassWeight)+len(spec.ClassWeightByName) > 0 || t.Job.BalanceClasses: // such a model gives up accuracy on purpose
			o.metric = balancedAccuracy
		case spec.Label.Sequence && o.len == t.Model.InputLen():
			o.padding = t.Model.Paddings()
		}
		if dataset.Weights(t.Train) != nil { // unlike the job's metrics, which are therefore never reused
			o.prefix += "weighted_"
		}
		if builtIn {
			all = append(all, o)
		}
	}
	return all
}

// answer converts the output's part of a prediction, or with the zero Decision that of a label. The result does not share its memory.
func (o output) answer(v []float32, d nn.Decision) (a []float32) {
	width := len(v)
	if o.kind == classIDs || o.kind == binary {
		width /= o.len
	}
	if o.kind == numbers || o.kind != binary && width == 1 {
		return slices.Clone(v)
	}
	for p := range slices.Chunk(v, width) {
		a = append(a, float32(d.Class(p)))
	}
	return a
}

// truth returns the right answers for sample i, by position. It omits timesteps that are padding.
func (o output) truth(s *sample, i int) iter.Seq2[int, float32] {
	return func(yield func(int, float32) bool) {
		for j, v := range o.answer(s.y(i)[o.at:o.at+o.len], nn.Decision{}) {
			if (o.padding == nil || !slices.Contains(o.padding, int(s.x(i)[j]))) && !yield(j, v) {
				return
			}
		}
	}
}

// constant returns the best answer that ignores the input: the mean of each number, or the most frequent class.
func (o output) constant(s *sample) []float32 {
	sums, counts, total := make([]float64, o.len), make([]float64, o.hi-o.lo), 0.0
	for i := range s.N {
		w := s.weight(i)
		total += w
		for j, v := range o.truth(s, i) {
			if sums[j] += float64(w * float64(v)); o.kind >= oneHot {
				counts[int(v)] += w
			}
		}
	}
	if o.kind >= oneHot {
		return slices.Repeat([]float32{float32(slices.Index(counts, slices.Max(counts)))}, o.len)
	}
	means := make([]float32, o.len)
	for j, sum := range sums {
		means[j] = float32(sum / total)
	}
	return o.answer(means, nn.Decision{})
}

// error returns the error of the answers that guess gives for the samples. As in scikit-learn, it is a mean over groups: the targets of a
// regression, or the classes for balanced accuracy.
func (o output) error(s *sample, guess func(i int) []float32) float64 {
	sums, counts := make([]float64, o.hi-o.lo+1), make([]float64, o.hi-o.lo+1)
	for i := range s.N {
		a, w := guess(i), s.weight(i)
		for j, v := range o.truth(s, i) {
			group := 0
			if o.metric == balancedAccuracy {
				group = int(v)
			}
			if d := float64(a[j]) - float64(v); o.kind == numbers {
				group = j
				sums[j] += float64(w * d * d)
			} else if d != 0 {
				sums[group] += w
			}
			counts[group] += w
		}
	}
	var total, groups float64
	for g, n := range counts {
		switch {
		case n == 0:
			continue
		case o.scales != nil:
			total += float64(math.Abs(o.scales[g].Scale) * math.Sqrt(sums[g]/n))
		case o.kind == numbers:
			total += math.Sqrt(sums[g] / n)
		default:
			total += sums[g] / n
		}
		groups++
	}
	return total / groups
}

// lastValueError returns the error of repeating the label of the previous sample. first is the answer for the sample that has none.
func (o output) lastValueError(ctx context.Context, s *sample, first []float32) (float64, error) {
	x, y := slices.Clone(s.x(0)), slices.Clone(s.y(0))
	var failure error
	e := o.error(s, func(i int) []float32 {
		if s.indices[i] == 0 || failure != nil {
			return first
		}
		_, failure = dataset.ReadContext(ctx, s.from, s.indices[i]-1, x, y)
		return o.answer(y[o.at:o.at+o.len], nn.Decision{})
	})
	return e, failure
}

// value converts an error to the output's metric.
func (o output) value(e float64) report.Number {
	if o.kind == numbers {
		return report.Number(e)
	}
	return report.Number(1 - e)
}

// accuracies lists the metrics that are the accuracy of each kind.
var accuracies = map[kind]string{binary: "binary_accuracy", oneHot: "categorical_accuracy", classIDs: "sparse_categorical_accuracy"}

// knownError returns the output's error, if one of the metrics determines it.
func (o output) knownError(metrics []report.Value) (e float64, ok bool) {
	for _, m := range metrics {
		switch name, own := strings.CutPrefix(m.Name, o.prefix); {
		case !own, o.kind == numbers && o.len > 1: // the units of several targets depend on the numerics version
		case name == o.metric, o.metric == "accuracy" && name == accuracies[o.kind]:
			return float64(o.value(float64(m.Value))), true // value is its own inverse
		case o.kind == numbers && name == "mean_squared_error":
			return math.Sqrt(float64(m.Value)), true
		}
	}
	return 0, false
}

// inTimeOrder reports whether the samples of each split are sorted by time.
func inTimeOrder(t *task.Task) bool {
	table, _ := t.Job.Data.(*dataset.CSV)
	texts, _ := t.Job.Data.(*dataset.TextCSV)
	return table != nil && table.SplitByTime != "" || texts != nil && texts.SplitByTime != ""
}
