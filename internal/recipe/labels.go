package recipe

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/nn"
)

// labels is multi-label classification. The model has a sigmoid for each label.
type labels struct{ supervised }

const (
	binaryLoss        = "binary_crossentropy"
	multiLabelProblem = "multi_label_classification"
)

func (labels) String() string { return "a multi-label model" }

func (labels) Objective() (string, []string) { return binaryLoss, nil }

// is leaves a single sigmoid to classes.
func (labels) is(o Output) bool {
	return o.loss.Labels == nn.BinaryLabels && cmp.Or(o.Units, o.Label.Len) != 1
}

func (labels) suits(d Data, _ *Base) bool {
	table, ok := d.Spec.(*dataset.TextCSV) // a placeholder has no preprocessing
	return d.Info.Preprocess.MultiLabel() || ok && table.MultiLabel != ""
}

func (k labels) plan(d Data, b *Base) (Plan, error) {
	return k.fineTuning(Plan{
		Kind: k, Loss: binaryLoss, Metrics: []string{"f1_score_micro", "f1_score_macro"},
		Units: d.Info.Target, Activation: "sigmoid", UnitPer: "label",
		Summary: fmt.Sprintf("multi-label classification with %d labels and %d samples for training and validation.", d.Info.Target, d.Total()),
	}, d, b), nil
}

func (labels) Check(o Output) error { return Classes.Check(o) }

// Baseline predicts the labels that most samples have.
func (labels) Baseline(o Output) *Baseline {
	b := mostFrequentClass(o, o.Units)
	b.Fit = func(targets iter.Seq[Target]) []float32 { return b.Truth(means(targets, o.Units)) }
	return b
}

func (labels) Decode(o Output, values []float32, _ int) Answer {
	all := []Choice{}
	for i, p := range values {
		if o.Decision.Exceeds(p) {
			all = append(all, Choice{i, p})
		}
	}
	return Answer{Labels: all}
}

func (labels) Head(o Output) Head {
	h := Head{Activation: "sigmoid", ProblemType: multiLabelProblem, Content: "the probability of each label", Names: o.Label.ClassNames}
	if o.data.MultiLabel() {
		h.Names = o.data.TargetNames()
	}
	return h
}

// Score gives a record the F1 score 1 if it has no labels and none are predicted.
func (k labels) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	names := k.Head(o).Names
	present := func(flags []float32) (all []string) {
		for i, flag := range flags {
			if flag == 1 {
				all = append(all, nameOf(names, float32(i)))
			}
		}
		return all
	}
	return scorePredictions(ctx, o, s, func(truth, predicted []float32) RecordResult {
		expected, given := present(truth), present(predicted)
		if slices.Equal(expected, given) {
			return listed(expected, given, 1, 1)
		}
		return listed(expected, given, overlap(expected, given), 0)
	}, Measure{"f1_score_samples", "F1 per record", Fraction}, Measure{"exact_match", "all labels right", Binary})
}
