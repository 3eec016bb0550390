package diagnose

import (
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

const balancedAccuracy = "balanced_accuracy"

// output is an output of a model. Its labels, its predictions and its baselines are compared as answers: vectors of numbers or of
// class ids. Its error is the root mean squared error of numbers, and the error rate of classes.
type output struct {
	recipe.Output
	*recipe.Baseline
	index   int              // among the outputs of the model
	prefix  string           // of its metrics
	labelAt int              // where its part begins in a label
	scales  []nn.TargetScale // of numbers; nil if they are not normalized
	padding []int            // the input tokens whose timesteps have no label
}

// outputsOf returns the outputs that have a baseline.
func outputsOf(t *task.Task) (all []output) {
	objectives := t.Objectives()
	for i, out := range t.Outputs() {
		spec := objectives[i]
		o := output{Output: out, Baseline: out.Kind.Baseline(out), index: i, prefix: spec.Figure(""), labelAt: spec.At}
		switch {
		case o.Baseline == nil:
			continue
		case o.Numeric:
			o.scales = spec.Scales(t.Train.Info())
		case len(spec.ClassWeight)+len(spec.ClassWeightByName) > 0 || t.Job.BalanceClasses: // such a model gives up accuracy on purpose
			o.Metric, o.Alias = balancedAccuracy, ""
		case o.ClassSteps() == t.Model.InputLen():
			o.padding = t.Model.Paddings()
		}
		if dataset.Weights(t.Train) != nil { // unlike the job's metrics, which are therefore never reused
			o.prefix += scorecard.WeightedPrefix
		}
		all = append(all, o)
	}
	return all
}

// answerIn returns the output's answer in the label of a sample.
func (o output) answerIn(y []float32) []float32 { return o.Truth(y[o.labelAt : o.labelAt+o.Label.Len]) }

// truth returns the right answers for sample i, by position. It omits timesteps that are padding.
func (o output) truth(s *sample, i int) iter.Seq2[int, float32] {
	return func(yield func(int, float32) bool) {
		for j, v := range o.answerIn(s.y(i)) {
			unlabeled := o.ClassSteps() > 0 && v == dataset.Padding
			masked := o.padding != nil && slices.Contains(o.padding, int(s.x(i)[j]))
			if !unlabeled && !masked && !yield(j, v) {
				return
			}
		}
	}
}

// constant returns the best answer that ignores the input.
func (o output) constant(s *sample) []float32 {
	return o.Fit(func(yield func(recipe.Target) bool) {
		for i := range s.N {
			for j, v := range o.truth(s, i) {
				if !yield(recipe.Target{Position: j, Value: v, Weight: s.weight(i)}) {
					return
				}
			}
		}
	})
}

// error returns the error of the answers that guess gives for the samples. As in scikit-learn, it is a mean over groups: the targets of a
// regression, or the classes for balanced accuracy.
func (o output) error(s *sample, guess func(i int) []float32) float64 {
	sums, counts := make([]float64, o.Units+1), make([]float64, o.Units+1)
	for i := range s.N {
		a, w := guess(i), s.weight(i)
		for j, v := range o.truth(s, i) {
			group := 0
			if o.Metric == balancedAccuracy {
				group = int(v)
			}
			d := float64(a[j]) - float64(v)
			if o.Numeric {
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
		case o.scales != nil && !o.scales[g].Log: // see recipe.Baseline
			total += float64(math.Abs(o.scales[g].Scale) * math.Sqrt(sums[g]/n))
		case o.Numeric:
			total += math.Sqrt(sums[g] / n)
		default:
			total += sums[g] / n
		}
		groups++
	}
	return total / groups
}

// value converts an error to the output's metric.
func (o output) value(e float64) report.Number {
	if o.Numeric {
		return report.Number(e)
	}
	return report.Number(1 - e)
}

// knownError returns the output's error, if one of the metrics determines it.
func (o output) knownError(metrics []report.Value) (e float64, ok bool) {
	for _, m := range metrics {
		switch name, own := strings.CutPrefix(m.Name, o.prefix); {
		case !own, o.Numeric && o.Label.Len > 1: // the units of several targets depend on the numerics version
		case name == o.Metric, name == o.Alias:
			return float64(o.value(float64(m.Value))), true // value is its own inverse
		case name == o.Squared:
			return math.Sqrt(float64(m.Value)), true
		}
	}
	return 0, false
}
