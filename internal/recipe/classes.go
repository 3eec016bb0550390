package recipe

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/nn"
)

// classes is single-label classification. The model has a unit for each class, or one sigmoid for two classes.
type classes struct{ supervised }

const classLoss = "sparse_categorical_crossentropy"

// imbalance is the ratio of the largest class to the smallest from which accuracy hides how well rare classes are predicted.
const imbalance = 3

func (classes) String() string { return "a classifier" }

func (classes) Objective() (string, []string) { return classLoss, []string{"accuracy"} }

func (classes) is(o Output) bool { return o.loss.Labels != nn.NumericLabels }

func (classes) suits(d Data, _ *Base) bool { return d.Info.Classes > 1 }

// plan gives two classes one unit. On a published model they have one each, as in Transformers and timm, unless it has only one output.
func (k classes) plan(d Data, b *Base) (Plan, error) {
	p := Plan{Kind: k, Loss: classLoss, Metrics: []string{"accuracy"}, Units: d.Info.Classes, Activation: "softmax", UnitPer: "class"}
	if d.Info.Classes == 2 && (b == nil || b.Outputs == 1) {
		p = Plan{Kind: k, Loss: binaryLoss, Metrics: []string{"accuracy", "auc"}, Units: 1, Activation: "sigmoid"}
	}
	p.Summary = fmt.Sprintf("classification with %d classes and %d samples for training and validation.", d.Info.Classes, d.Total())

	switch {
	case d.Counts == nil || slices.Max(d.Counts) < imbalance*slices.Min(d.Counts):
	case len(d.Counts) > 2:
		p.Metrics = append(p.Metrics, "f1_score_macro")
	default:
		p.Metrics = append(p.Metrics, "precision", "recall", "pr_auc")
		p.Rare = d.Info.ClassName(slices.Index(d.Counts, slices.Min(d.Counts)))
	}
	return k.fineTuning(p, d, b), nil
}

// Check concerns one of several outputs. For the only one, the reader of a table knows the loss, and rejects the column itself.
func (classes) Check(o Output) error {
	table := dataset.Columns{Targets: o.data.TargetColumns()}
	if o.Name != "" && table.PredictsAmount(o.Label.Name) {
		return fmt.Errorf("%s is a classification loss, but %s is numeric (use %s, or set target to a categorical column)", o.lossName, o.Label.Name, regressionLoss)
	}
	return nil
}

func (classes) Baseline(o Output) *Baseline { return mostFrequentClass(o, 1) }

func (classes) Decode(o Output, values []float32, top int) Answer {
	if top == 0 {
		return Answer{}
	}
	all := o.Rank(nil, values)
	return Answer{Classes: all[:min(top, len(all))]}
}

// Rank returns all [Answer.Classes] for the values of the output, in the memory of dst.
func (o *Output) Rank(dst []Choice, values []float32) []Choice {
	all := o.ranking(dst, values)
	if len(all) == 2 && all[0].Class != o.class(values) {
		slices.Reverse(all)
	}
	return all
}

func (classes) Head(o Output) Head {
	h := Head{Activation: "softmax", ProblemType: "single_label_classification", Content: "the probability of each class", Names: o.Label.ClassNames}
	switch {
	case o.loss.Custom:
		h.Content = "the score of each class"
	case o.loss.Labels == nn.BinaryLabels: // transformers applies a sigmoid only to labels
		h.Activation, h.ProblemType = "sigmoid", multiLabelProblem
		h.Content = "the probability of class 1"
		if len(h.Names) == 2 {
			h.Content = fmt.Sprintf("the probability of %q, and not of %q", h.Names[1], h.Names[0])
		}
	}
	return h
}

// Classes returns the number of classes, or 0 unless the output predicts one class per sample.
func (o Output) Classes() int {
	switch {
	case o.Kind != Classes:
		return 0
	case o.loss.Labels == nn.BinaryLabels:
		return 2
	}
	return o.Units
}

// Choices returns the k most probable of the Classes, whatever the Decision is.
func (o Output) Choices(out []float32, k int) []Choice {
	all := o.ranking(nil, o.Of(out))
	return all[:min(k, len(all))]
}

// ranking returns the Classes by decreasing probability, in the memory of dst.
func (o *Output) ranking(dst []Choice, p []float32) []Choice {
	all, n := dst[:0], o.Classes()
	if n > len(p) { // a sigmoid
		p = []float32{1 - p[0], p[0]}
	}
	for i := range n {
		all = append(all, Choice{i, p[i]})
	}
	// NaN compares less than any number, so it comes last.
	slices.SortStableFunc(all, func(a, b Choice) int { return cmp.Compare(b.Probability, a.Probability) })
	return all
}

// class returns the class that some values predict, as the metrics do. With a custom loss they need not be probabilities, so no threshold
// applies.
func (o *Output) class(p []float32) int {
	if o.loss.Custom {
		return argmax(p)
	}
	return o.Decision.Class(p)
}

// HasProbabilities reports whether the output predicts one class for each sample, by a probability for each class.
func (o Output) HasProbabilities() bool { return o.Kind == Classes && !o.loss.Custom }

// HasThreshold reports whether a threshold on a probability decides between two classes.
func (o Output) HasThreshold() bool { return o.Classes() == 2 && !o.loss.Custom }

// Margin returns a value that grows with a binary classifier's confidence in class 1.
func (o Output) Margin(out []float32) float32 { return o.margin(o.Of(out)) }

// margin is Margin for the values of the output alone.
func (o Output) margin(p []float32) float32 {
	if o.loss.Custom { // the values need not sum to 1
		return p[1] - p[0]
	}
	return p[len(p)-1]
}

// watched is a model that also shows its predictions to a function.
type watched struct {
	Model
	see func(label, values []float32)
}

func (w watched) Predict(ctx context.Context, visit func(x, label, values []float32)) error {
	return w.Model.Predict(ctx, func(x, label, values []float32) {
		w.see(label, values)
		visit(x, label, values)
	})
}

// Score is the accuracy. With rare classes or class weights, the balanced accuracy precedes it. The log loss follows
// it, and with two classes the AUC.
func (classes) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	names, truthOf, p := o.Label.ClassNames, o.Kind.Baseline(o).Truth, NewProbabilities(o)
	classOf := func(label []float32) int { return int(truthOf(label)[0]) }
	s = watched{s, func(label, values []float32) { p.Add(classOf(label), values) }}
	wrong, right := []float64{0}, []float64{1} // the records share them, to save memory
	results, err := scorePredictions(ctx, o, s, func(truth, predicted []float32) RecordResult {
		r := RecordResult{Expected: nameOf(names, truth[0]), Given: nameOf(names, predicted[0]), Values: wrong}
		if truth[0] == predicted[0] {
			r.Values = right
		}
		return r
	}, Measure{"accuracy", "accuracy", Binary})
	if err != nil {
		return nil, err
	}
	weights, err := s.TrainingWeights(ctx)
	if err != nil {
		return nil, err
	}
	sizes, weighted, sample := make([]float64, o.Classes()), make([]float64, o.Classes()), 0
	err = s.Training(ctx, func(_, label []float32) {
		sizes[classOf(label)]++
		weighted[classOf(label)] += weights.At(sample)
		sample++
	})
	if err != nil {
		return nil, err
	}
	p.trivial, p.weightedTrivial = FrequencyLosses(sizes), FrequencyLosses(weighted)
	results.probabilities = []*Probabilities{p}
	if o.weighted || isImbalanced(sizes) || isImbalanced(weighted) {
		results.Statistics = []Statistic{balancedAccuracy(results.Records, nil)}
	}
	return results, nil
}

// isImbalanced reports whether one of the classes that occur is rare, given their sizes.
func isImbalanced(sizes []float64) bool {
	sizes = slices.DeleteFunc(slices.Clone(sizes), func(size float64) bool { return size == 0 })
	return len(sizes) > 0 && slices.Max(sizes) >= imbalance*slices.Min(sizes)
}
