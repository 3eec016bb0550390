package recipe

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/nn"
)

// steps labels sequences: the model predicts a class for each time step.
type steps struct{}

func (steps) String() string { return "a model that predicts a class per time step" }

func (steps) Objective() (string, []string) { return classLoss, []string{"accuracy"} }

func (steps) Usage() Usage { return predictUsage }

func (steps) ShowsScores() bool { return false }

func (steps) is(o Output) bool {
	return o.Label.Sequence && o.loss.Labels == nn.ClassLabels || o.steps > 1 && o.loss.Labels == nn.OneHotLabels
}

// ClassSteps returns the number of time steps or pixels for which the output predicts a class each, or 0.
func (o Output) ClassSteps() int {
	switch {
	case o.Label.Sequence:
		return o.Label.Len
	case steps{}.is(o):
		return o.steps
	}
	return 0
}

func (steps) Check(Output) error { return nil }

func (steps) Baseline(o Output) *Baseline { return mostFrequentClass(o, o.ClassSteps()) }

// Decode gives ties to the lower ID.
func (steps) Decode(o Output, values []float32, _ int) (a Answer) {
	for p := range slices.Chunk(values, o.Units/o.ClassSteps()) {
		best := argmax(p)
		a.Steps = append(a.Steps, Choice{best, p[best]})
	}
	return a
}

func (steps) Head(o Output) Head {
	return Head{Activation: "softmax", Content: Classes.Head(o).Content + ", for each step", Names: o.Label.ClassNames}
}

// Score weighs all sequences equally, whatever their length.
func (steps) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	return scorePredictions(ctx, o, s, func(truth, predicted []float32) RecordResult {
		var expected, given []string
		var right float64
		for t, class := range truth {
			if class != dataset.Padding {
				expected = append(expected, nameOf(o.Label.ClassNames, class))
				given = append(given, nameOf(o.Label.ClassNames, predicted[t]))
				right += binaryValue(class == predicted[t])
			}
		}
		return listed(expected, given, right/float64(len(expected)), binaryValue(slices.Equal(expected, given)))
	}, Measure{"step_accuracy", "accuracy per step", Fraction}, Measure{"exact_match", "all steps right", Binary})
}
