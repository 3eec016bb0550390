package recipe

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/dlnode/dlnode/dataset"
)

// corpus is language modeling on unlabeled text: the class of each time step is the next token.
type corpus struct{ steps }

func (corpus) String() string { return "a language model" }

func (corpus) Objective() (string, []string) { return classLoss, []string{"accuracy", "perplexity"} }

func (corpus) Usage() Usage { return Usage{"generate text", "generate %s"} }

func (k corpus) is(o Output) bool { return k.steps.is(o) && o.language }

// isLanguage reports whether a spec reads the data of a language model.
func isLanguage(spec any) bool { return is[*dataset.Corpus](spec) || is[*dataset.Chats](spec) }

func (corpus) adapt(spec dataset.Spec, b *Base) bool {
	s, ok := spec.(*dataset.Corpus)
	if !ok || b.Input != Language {
		return false
	}
	s.SequenceLength = cmp.Or(b.MaxLength, min(b.Length, textLength))
	return true
}

func (corpus) suits(d Data, _ *Base) bool { return is[*dataset.Corpus](d.Spec) }

func (k corpus) plan(d Data, b *Base) (Plan, error) {
	if b != nil {
		return languageTuning(k, d, `generate %s --prompt "The"`), nil
	}
	p := Plan{Kind: k, Summary: fmt.Sprintf("a character-level language model with a vocabulary of %d characters.", d.Info.Classes)}
	p.Loss, p.Metrics = k.Objective()
	return p, nil
}

// FewSequences is the minimum number of a language model's samples for holding out a tenth for validation.
const FewSequences = 20

// The method for a published language model. bench/pretrained/chats.py measures it.
const (
	minLoraSteps  = 100 // few samples get more epochs, to reach this many steps
	minLoraEpochs = 2
	maxLoraEpochs = 10
	enoughToStop  = 30  // validation samples; with fewer, their loss is too noisy to select an epoch
	enoughToHold  = 200 // validation samples; more would take time, and not change the result
)

// heldFraction returns the validation split: a tenth, or the fraction with two significant digits that gives about enoughToHold samples.
func heldFraction(samples int) float64 {
	if samples <= 10*enoughToHold {
		return 0.1
	}
	scale := 1.0
	for scale*enoughToHold < 10*float64(samples) {
		scale *= 10
	}
	return math.Floor(scale*enoughToHold/float64(samples)) / scale
}

// languageTuning returns the plan that fine-tunes a language model with LoRA.
func languageTuning(k Kind, d Data, command string) Plan {
	m := Method{
		Name: "LoRA", Command: command, Rate: "0.0004", RateGrows: true, Batch: 8, Micro: 2, Epochs: minLoraEpochs, Frozen: true, Int8: true,
		Fields: "lora: # trains low-rank adapters; the model stays frozen\n  rank: 8\n  alpha: 48\n  layers: [query, key, value, attention_output, feedforward_*]",
	}
	if d.Samples == 0 || d.Samples >= FewSequences || d.Held {
		m.Validation = heldFraction(d.Samples)
	}
	m.StopsEarly = d.Held || float64(d.Samples)*m.Validation >= enoughToStop
	if d.Samples > 0 {
		if m.samples(d)*maxLoraEpochs < float64(m.Batch*minLoraSteps) {
			m.Batch /= 2
		}
		m.Epochs = min(max(int(math.Ceil(minLoraSteps/m.steps(d))), minLoraEpochs), maxLoraEpochs)
	}
	return Plan{Kind: k, Loss: classLoss, Metrics: []string{"accuracy"}, Method: m}
}

func (corpus) Score(ctx context.Context, o Output, s Subject) (*Sheet, error) {
	return scoreLosses(ctx, o, s, "loss", "loss per token")
}
