package recipe

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/nn"
)

// Baseline is a predictor that ignores its input, with the metric on which a model is compared with it. Labels, predictions and the
// baseline are compared as vectors of numbers or of class IDs. Numbers are normalized, except that a logarithmic target has its own units.
type Baseline struct {
	Metric  string // as in report.Comparison
	Rule    string // names the predictor, as in "most frequent class"
	Numeric bool   // the vectors hold numbers, and Metric is their RMSE
	Alias   string // another name of Metric for this output, or ""
	Squared string // the metric that is the square of Metric, or ""

	Truth     func(label []float32) []float32  // converts the output's part of a label; the result does not share its memory
	Predicted func(values []float32) []float32 // likewise for the output's values
	Fit       func(iter.Seq[Target]) []float32 // returns the best constant vector for the training labels
}

// A Target is one element of the Truth of a sample.
type Target struct {
	Position int
	Value    float32
	Weight   float64 // of the sample
}

// means returns the weighted mean at each of n positions.
func means(targets iter.Seq[Target], n int) []float32 {
	sums, weights := make([]float64, n), make([]float64, n)
	for t := range targets {
		sums[t.Position] += float64(t.Weight * float64(t.Value))
		weights[t.Position] += t.Weight
	}
	all := make([]float32, n)
	for i := range all {
		all[i] = float32(sums[i] / weights[i])
	}
	return all
}

const frequentClassRule = "most frequent class"

// mostFrequentClass returns the baseline of an output that predicts n classes for a sample, each from an equal part of its values.
func mostFrequentClass(o Output, n int) *Baseline {
	width := o.Units / n
	b := &Baseline{Metric: "accuracy", Rule: frequentClassRule, Predicted: classesOf(width, o.class)}
	b.Fit = func(targets iter.Seq[Target]) []float32 {
		counts := make([]float64, max(2, width))
		for t := range targets {
			counts[int(t.Value)] += t.Weight
		}
		return slices.Repeat([]float32{float32(argmax(counts))}, n)
	}
	switch o.loss.Labels {
	case nn.BinaryLabels:
		b.Alias, b.Truth = "binary_accuracy", classesOf(width, nn.Decision{}.Class)
	case nn.OneHotLabels:
		b.Alias, b.Truth = "categorical_accuracy", classesOf(width, o.oneHotClass)
	default:
		b.Alias, b.Truth = "sparse_categorical_accuracy", slices.Clone
	}
	return b
}

// oneHotClass returns the class of a one-hot label. That of a masked step stays dataset.Padding.
func (o Output) oneHotClass(label []float32) int {
	if o.ClassSteps() > 0 && slices.Max(label) == dataset.Padding {
		return dataset.Padding
	}
	return nn.Decision{}.Class(label)
}

// classesOf returns a function that converts each width values to a class ID.
func classesOf(width int, class func([]float32) int) func([]float32) []float32 {
	return func(values []float32) (ids []float32) {
		for p := range slices.Chunk(values, width) {
			ids = append(ids, float32(class(p)))
		}
		return ids
	}
}

// argmax returns the index of the first largest value.
func argmax[T cmp.Ordered](values []T) (best int) {
	for i, v := range values {
		if v > values[best] {
			best = i
		}
	}
	return best
}

// constants returns the vector that the baseline predicts for a model's training set, without and with its weights.
func (b *Baseline) constants(ctx context.Context, o Output, s Model) (plain, weighted []float32, err error) {
	weights, err := s.TrainingWeights(ctx)
	if err != nil {
		return nil, nil, err
	}
	var targets []Target
	sample := 0
	err = s.Training(ctx, func(_, label []float32) {
		for position, value := range b.Truth(label) {
			if o.ClassSteps() == 0 || value != dataset.Padding {
				targets = append(targets, Target{position, value, weights.At(sample)})
			}
		}
		sample++
	})
	weighted = b.Fit(slices.Values(targets))
	for i := range targets {
		targets[i].Weight = 1
	}
	return b.Fit(slices.Values(targets)), weighted, err
}

// A contest finds the best of some baselines by the first measure.
type contest struct {
	rules    []Forecast
	constant []float32 // the prediction where a rule has no label
	weights  confidence.Weights

	values     [][][]float64 // by rule and record
	shortfalls []float64     // by rule
}

func newContest(rules []Forecast, constant []float32, weights confidence.Weights) *contest {
	return &contest{rules, constant, weights, make([][][]float64, len(rules)), make([]float64, len(rules))}
}

// add scores the prediction of each rule for the next record.
func (c *contest) add(b *Baseline, first Scale, score func(guess []float32) []float64) {
	for k, rule := range c.rules {
		guess, i := c.constant, len(c.values[k])
		if rule.Labels != nil && rule.Labels[i] != nil {
			guess = b.Truth(rule.Labels[i])
		}
		c.values[k] = append(c.values[k], score(guess))
		c.shortfalls[k] += float64(c.weights.At(i) * first.shortfall(c.values[k][i][0]))
	}
}

// winner returns the name of the best rule, and its values for each record.
func (c *contest) winner() (rule string, values [][]float64) {
	best := max(0, slices.Index(c.shortfalls, slices.Min(c.shortfalls))) // a sequence without labels makes them NaN
	return c.rules[best].Rule, c.values[best]
}
