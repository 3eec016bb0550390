package train

import (
	"context"
	"iter"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/nn"
)

// A Predictor runs a trained network on preprocessed samples. It is safe for concurrent use.
//
// Most programs should use package [github.com/dlnode/dlnode/infer] instead. A Predictor neither preprocesses its input nor
// postprocesses its output: if the target was normalized for training, it returns normalized values, not the target's own units.
type Predictor struct {
	Model *nn.Model // the architecture

	//lint:ignore U1000 package bridge calls the promoted methods
	hidden[*inference.Predictor]
}

func (p *Predictor) built() *inference.Predictor { return *bridge.Of(p) }

// NewPredictor builds the model of a checkpoint for samples of the given shape, which excludes the batch dimension.
func NewPredictor(from *checkpoint.Snapshot, input []int) (*Predictor, error) {
	p, err := inference.Build(from, input, false)
	return publicPredictor(p), err
}

func publicPredictor(p *inference.Predictor) *Predictor {
	if p == nil {
		return nil
	}
	public := &Predictor{Model: p.Model}
	*bridge.Of(public) = p
	return public
}

// Predict returns the network's outputs [n, Model.OutputLen] for the preprocessed samples x [n, Model.InputLen], both row-major. It
// uses all cores, and each output depends only on its own sample. It fails if a sample is invalid for the model, or if the length of x
// is not a multiple of the input length.
func (p *Predictor) Predict(ctx context.Context, x []float32) ([]float32, error) {
	return p.built().Predict(ctx, x)
}

// Choices returns the k most probable classes, the most probable first. out is the model's output for one sample. The result is nil if
// the model isn't a classifier, has several outputs (see [Predictor.Outputs]), or labels sequences (see [Predictor.Steps]).
func (p *Predictor) Choices(out []float32, k int) []Choice {
	return publicChoices(p.built().Choices(out, k))
}

// Steps returns the most probable class of each time step, or nil unless the model labels sequences. out is the model's output for
// one sample.
func (p *Predictor) Steps(out []float32) []Choice { return publicChoices(p.built().Steps(out)) }

// Target describes the labels that the model was trained with.
func (p *Predictor) Target() nn.Target { return p.built().Target() }

// Outputs lists the outputs of a multi-output model, in the order of the job. It is nil for a model with a single output.
func (p *Predictor) Outputs() []PredictedOutput {
	return convert(p.built().Outputs(), func(o recipe.Output) PredictedOutput { return PredictedOutput{o.Name, o.Label, o} })
}

// Generate continues a prompt with a language model. It yields the text piece by piece until it reaches MaxTokens or the end-of-text
// token, ctx is done, or the caller stops. The same arguments give the same text on every processor.
//
// The context window is the sequence length of the training samples. When it is full, its oldest quarter is dropped.
func (p *Predictor) Generate(ctx context.Context, prompt string, sampling Sampling) iter.Seq2[string, error] {
	return p.built().Generate(ctx, prompt, inference.Sampling(sampling))
}

// Sampling configures [Predictor.Generate]. The fields have the same meaning as in Hugging Face's generate. The zero value is greedy
// decoding without a length limit.
type Sampling struct {
	Temperature float64 // divides the logits; 0 always picks the most probable token
	TopK        int     // sample from the TopK most probable tokens; 0 is all
	TopP        float64 // sample from the most probable tokens whose cumulative probability reaches TopP; 0 and 1 are all
	Seed        uint64  // random seed
	MaxTokens   int     // maximum number of tokens to generate; 0 is no limit

	// RepetitionPenalty divides the positive logits, and multiplies the negative ones, of the tokens that are in the prompt or have been
	// generated. 0 and 1 have no effect.
	RepetitionPenalty float64
}

// Validate returns an error that lists each invalid field.
func (s Sampling) Validate() error { return inference.Sampling(s).Validate() }

// A Choice is a class with its predicted probability.
type Choice struct {
	Class       int     // from 0
	Probability float32 // from 0 to 1
}

// A PredictedOutput is one output of a multi-output model. The argument out of its methods is the whole output of the model for one
// sample.
type PredictedOutput struct {
	Name  string        // name of the layer
	Label dataset.Label // what it predicts; Label.Classes is 0 for regression

	built recipe.Output
}

// Of returns the values of this output.
func (o *PredictedOutput) Of(out []float32) []float32 { return o.built.Of(out) }

// Choices is like [Predictor.Choices] for this output.
func (o *PredictedOutput) Choices(out []float32, k int) []Choice {
	return publicChoices(o.built.Choices(out, k))
}

// Steps is like [Predictor.Steps] for this output.
func (o *PredictedOutput) Steps(out []float32) []Choice {
	return publicChoices(o.built.Decode(out, 0).Steps)
}

func publicChoices(all []recipe.Choice) []Choice {
	return convert(all, func(c recipe.Choice) Choice { return Choice(c) })
}

// convert applies f to each element of a slice. The result is nil for an empty slice.
func convert[From, To any](all []From, f func(From) To) (to []To) {
	for _, x := range all {
		to = append(to, f(x))
	}
	return to
}
