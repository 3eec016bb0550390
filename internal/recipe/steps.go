package recipe

import (
	"slices"

	"github.com/dlnode/dlnode/nn"
)

// steps labels sequences: the model predicts a class for each time step.
type steps struct{}

func (steps) String() string { return "a model that predicts a class per time step" }

func (steps) Objective() (string, []string) { return classLoss, []string{"accuracy"} }

func (steps) Usage() Usage { return predictUsage }

func (steps) is(o Output) bool { return o.Label.Sequence && o.loss.Labels == nn.ClassLabels }

func (steps) Check(Output) error { return nil }

func (steps) Baseline(o Output) *Baseline { return mostFrequentClass(o, o.Label.Len) }

// Decode gives ties to the lower ID.
func (steps) Decode(o Output, values []float32, _ int) (a Answer) {
	for p := range slices.Chunk(values, o.Units/o.Label.Len) {
		best := argmax(p)
		a.Steps = append(a.Steps, Choice{best, p[best]})
	}
	return a
}

func (steps) Head(o Output) Head {
	return Head{Activation: "softmax", Content: Classes.Head(o).Content + ", for each step", Names: o.Label.ClassNames}
}
