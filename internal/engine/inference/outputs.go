package inference

import (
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
func (p *Predictor) Outputs() []PredictedOutput { return p.outputs }

// Whole returns the output of a single-output model. Its name is empty.
func (p *Predictor) Whole() *PredictedOutput { return &p.whole[0] }

// Of returns the values of this output. out is the model's output for one sample.
func (o *PredictedOutput) Of(out []float32) []float32 { return out[o.lo:o.hi:o.hi] }

// Choices is like [Predictor.Choices] for this output. out is the model's output for one sample.
func (o *PredictedOutput) Choices(out []float32, k int) []Choice {
	if o.Label.Sequence {
		return nil
	}
	return choices(o.loss, o.Of(out), k)
}

// Decide is like Choices, but the first of two classes is the one that a threshold selects. A threshold of 0 means 0.5.
func (o *PredictedOutput) Decide(out []float32, k int, threshold float64) []Choice {
	if !o.isBinary() {
		return o.Choices(out, k)
	}
	all, d := probabilities(o.loss, o.Of(out)), o.decision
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

func (o *PredictedOutput) isBinary() bool {
	if o.loss == "binary_crossentropy" {
		return !o.Label.Sequence && o.hi-o.lo == 1
	}
	return !o.Label.Sequence && o.hi-o.lo == 2 && strings.HasSuffix(o.loss, "categorical_crossentropy")
}

func (o *PredictedOutput) isMultiLabel() bool {
	return o.loss == "binary_crossentropy" && !o.Label.Sequence && o.hi-o.lo > 1
}

// TakesThreshold reports whether the model has an output with two classes or with independent labels.
func (p *Predictor) TakesThreshold() bool {
	return slices.ContainsFunc(p.heads(), func(o PredictedOutput) bool { return o.isBinary() || o.isMultiLabel() })
}

// heads returns the outputs, one for each of the job's objectives.
func (p *Predictor) heads() []PredictedOutput {
	if p.outputs != nil {
		return p.outputs
	}
	return p.whole[:]
}

func outputsOf(m *nn.Model, outputs []job.Output, labels []dataset.Label) (all []PredictedOutput) {
	for i, o := range outputs {
		lo, hi, ok := m.OutputOf(o.Layer)
		if !ok {
			panic("inference: the model has no output " + o.Layer)
		}
		all = append(all, PredictedOutput{Name: o.Layer, Label: labels[i], lo: lo, hi: hi, loss: o.Loss})
	}
	return all
}

// Target describes the labels that the model was trained with.
func (p *Predictor) Target() nn.Target { return p.target }

// Steps returns the most probable class of each time step, or nil unless the model labels sequences. out is the
// model's output for the sample.
func (p *Predictor) Steps(out []float32) []Choice { return argmaxPerStep(p.target, out) }

// Steps is like [Predictor.Steps] for this output. out is the model's output for one sample.
func (o *PredictedOutput) Steps(out []float32) []Choice {
	return argmaxPerStep(nn.Target{Len: o.Label.Len, Sequence: o.Label.Sequence}, o.Of(out))
}

// argmaxPerStep returns the most probable class of each time step. Ties go to the lower id.
func argmaxPerStep(t nn.Target, out []float32) (all []Choice) {
	if !t.Sequence {
		return nil
	}
	classes := len(out) / t.Len
	for ; len(out) > 0; out = out[classes:] {
		best := Choice{0, out[0]}
		for c, p := range out[:classes] {
			if p > best.Probability {
				best = Choice{c, p}
			}
		}
		all = append(all, best)
	}
	return all
}
