package inference

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// PredictedOutput is one output of a model.
type PredictedOutput struct {
	Name  string        // of the layer
	Label dataset.Label // what it predicts; Label.Classes is 0 for regression

	lo, hi   int
	loss     string
	decision nn.Decision // names the positive class
}

// Outputs lists the outputs of a multi-output model, in the order of the job. It is nil for a model with a single output.
func (p *Predictor) Outputs() []PredictedOutput {
	if p.Whole().Name == "" {
		return nil
	}
	return p.outputs
}

// Whole returns the output of a single-output model. Its name is empty.
func (p *Predictor) Whole() *PredictedOutput { return &p.outputs[0] }

// Of returns the values of this output. out is the model's output for one sample.
func (o *PredictedOutput) Of(out []float32) []float32 { return out[o.lo:o.hi:o.hi] }

// Classes returns the number of classes, or 0 unless the output predicts one class per sample.
func (o *PredictedOutput) Classes() int {
	switch units := o.hi - o.lo; {
	case o.Label.Sequence:
	case strings.HasSuffix(o.loss, "categorical_crossentropy"):
		return units
	case o.loss == "binary_crossentropy" && units == 1: // several units are independent labels
		return 2
	}
	return 0
}

// A Choice is a class and its probability.
type Choice struct {
	Class       int
	Probability float32
}

// probabilities returns all Classes, ordered by id.
func (o *PredictedOutput) probabilities(out []float32) (all []Choice) {
	p := o.Of(out)
	if o.Classes() > len(p) { // a sigmoid
		return []Choice{{0, 1 - p[0]}, {1, p[0]}}
	}
	for i := range o.Classes() {
		all = append(all, Choice{i, p[i]})
	}
	return all
}

// Choices returns the k most probable of the Classes, the most probable first. out is the model's output for one sample.
func (o *PredictedOutput) Choices(out []float32, k int) []Choice {
	all := o.probabilities(out)
	// NaN compares less than any number, so it comes last.
	slices.SortStableFunc(all, func(a, b Choice) int { return cmp.Compare(b.Probability, a.Probability) })
	return all[:min(k, len(all))]
}

// Decide is like Choices, but the first of two classes is the one that a threshold selects. A threshold of 0 means 0.5.
func (o *PredictedOutput) Decide(out []float32, k int, threshold float64) []Choice {
	if o.Classes() != 2 {
		return o.Choices(out, k)
	}
	all, d := o.probabilities(out), o.decision
	if d.Threshold = threshold; d.Class(o.Of(out)) == 1 {
		slices.Reverse(all)
	}
	return all[:min(k, len(all))]
}

// Labels returns the labels whose probability is above a threshold, in the order of their ids. A threshold of 0 means 0.5. The
// result is nil only if the output is not that of a multi-label classifier.
func (o *PredictedOutput) Labels(out []float32, threshold float64) []Choice {
	if !o.isMultiLabel() {
		return nil
	}
	all := []Choice{}
	for i, p := range o.Of(out) {
		if (nn.Decision{Threshold: threshold}).Exceeds(p) {
			all = append(all, Choice{i, p})
		}
	}
	return all
}

func (o *PredictedOutput) isMultiLabel() bool {
	return o.loss == "binary_crossentropy" && !o.Label.Sequence && o.hi-o.lo > 1
}

// TakesThreshold reports whether the model has an output with two classes or with independent labels.
func (p *Predictor) TakesThreshold() bool {
	return slices.ContainsFunc(p.outputs, func(o PredictedOutput) bool { return o.Classes() == 2 || o.isMultiLabel() })
}

// addOutput adds the output for one of the job's objectives.
func (p *Predictor) addOutput(o job.Output, label dataset.Label, d nn.Decision) {
	lo, hi, ok := p.Model.OutputOf(o.Layer)
	if !ok { // the only output has no name
		lo, hi = 0, p.Model.OutputLen()
	}
	p.outputs = append(p.outputs, PredictedOutput{o.Layer, label, lo, hi, o.Loss, d})
}

// Target describes the labels that the model was trained with.
func (p *Predictor) Target() nn.Target { return p.target }

// Steps returns the most probable class of each time step, or nil unless the output labels sequences. Ties go to the lower id. out is
// the model's output for one sample.
func (o *PredictedOutput) Steps(out []float32) (all []Choice) {
	if !o.Label.Sequence {
		return nil
	}
	for step := range slices.Chunk(o.Of(out), (o.hi-o.lo)/o.Label.Len) {
		best := Choice{0, step[0]}
		for c, p := range step {
			if p > best.Probability {
				best = Choice{c, p}
			}
		}
		all = append(all, best)
	}
	return all
}
