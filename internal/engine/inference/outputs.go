package inference

import (
	"slices"

	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
)

// All lists the outputs of the model, in the order of the job.
func (p *Predictor) All() []recipe.Output { return p.outputs }

// Outputs is like All, but nil for a model with a single output.
func (p *Predictor) Outputs() []recipe.Output {
	if p.Whole().Name == "" {
		return nil
	}
	return p.outputs
}

// Whole returns the output of a single-output model. Its name is empty.
func (p *Predictor) Whole() recipe.Output { return p.outputs[0] }

// TakesThreshold reports whether the model has an output with two classes or with independent labels.
func (p *Predictor) TakesThreshold() bool {
	return slices.ContainsFunc(p.outputs, recipe.Output.TakesThreshold)
}

// Target describes the labels that the model was trained with.
func (p *Predictor) Target() nn.Target { return p.target }

// Choices is [recipe.Output.Choices] for a model with a single output. It returns nil for any other model.
func (p *Predictor) Choices(out []float32, k int) []recipe.Choice {
	if p.Outputs() != nil {
		return nil
	}
	return p.Whole().Choices(out, k)
}

// Steps is [recipe.Answer.Steps] for a model with a single output. It returns nil for any other model.
func (p *Predictor) Steps(out []float32) []recipe.Choice {
	if p.Outputs() != nil {
		return nil
	}
	return p.Whole().Decode(out, 0).Steps
}
