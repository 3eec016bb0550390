package step

import "github.com/dlnode/dlnode/nn"

// Target describes the labels that the model was trained with.
func (p *Predictor) Target() nn.Target { return p.target }

// Steps returns the most probable class of each step, if the model has one for each step of a sample, and else nil. out is the
// model's output for the sample.
func (p *Predictor) Steps(out []float32) []Choice { return likeliest(p.target, out) }

// Steps is that of Predictor for this output. out is the model's output for one sample.
func (o *PredictedOutput) Steps(out []float32) []Choice {
	return likeliest(nn.Target{Len: o.Label.Len, Sequence: o.Label.Sequence}, o.Of(out))
}

// likeliest returns the most probable class of each step, the first of equal ones.
func likeliest(t nn.Target, out []float32) (all []Choice) {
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
