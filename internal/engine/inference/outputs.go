package inference

import (
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// PredictedOutput is one output of a multi-output model.
type PredictedOutput struct {
	Name  string        // of the layer
	Label dataset.Label // what it predicts; Label.Classes is 0 for regression

	lo, hi int
	loss   string
}

// Outputs lists the outputs of a multi-output model, in the order of the job. It is nil for a model with a single output.
func (p *Predictor) Outputs() []PredictedOutput { return p.outputs }

// Of returns the values of this output. out is the model's output for one sample.
func (o *PredictedOutput) Of(out []float32) []float32 { return out[o.lo:o.hi:o.hi] }

// Choices is like [Predictor.Choices] for this output. out is the model's output for one sample.
func (o *PredictedOutput) Choices(out []float32, k int) []Choice {
	if o.Label.Sequence {
		return nil
	}
	return choices(o.loss, o.Of(out), k)
}

func outputsOf(m *nn.Model, outputs []job.Output, labels []dataset.Label) (all []PredictedOutput) {
	for i, o := range outputs {
		lo, hi, ok := m.OutputOf(o.Layer)
		if !ok {
			panic("inference: the model has no output " + o.Layer)
		}
		all = append(all, PredictedOutput{o.Layer, labels[i], lo, hi, o.Loss})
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
