package recipe

import (
	"cmp"
	"context"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// corpus is language modeling on unlabeled text: the class of each time step is the next token.
type corpus struct{ steps }

func (corpus) String() string { return "a language model" }

func (corpus) Objective() (string, []string) { return classLoss, []string{"accuracy", "perplexity"} }

func (corpus) Usage() Usage {
	return Usage{"generate text", func(model string) advice.Command { return advice.Dlnode("generate", model) }}
}

func (k corpus) is(o Output) bool { return k.steps.is(o) && o.language }

// isLanguage reports whether a spec reads the data of a language model.
func isLanguage(spec any) bool { return reads(spec, trait.Corpus) || reads(spec, trait.Chats) }

func (corpus) adapt(spec dataset.Spec, b *Base) bool {
	t := trait.Of(spec)
	if t.Samples != trait.Corpus || b.Input != Language {
		return false
	}
	*t.Length = cmp.Or(b.MaxLength, min(b.Length, textLength))
	return true
}

func (corpus) suits(d Data, _ *Base) bool { return reads(d.Spec, trait.Corpus) }

func (k corpus) plan(d Data, b *Base) (Plan, error) {
	if b != nil {
		return languageTuning(k, d, b, func(model string) advice.Command {
			return advice.Dlnode("generate", model).Flag("prompt", "The")
		}), nil
	}
	p := Plan{Kind: k, Summary: fmt.Sprintf("a character-level language model with a vocabulary of %d characters.", d.Info.Classes)}
	p.Loss, p.Metrics = k.Objective()
	return p, nil
}

// FewSequences is the minimum number of a language model's samples for holding out a tenth for validation.
const FewSequences = 20

func (corpus) Score(ctx context.Context, o Output, s Model) (*Results, error) {
	if o.loss.Custom {
		return scoreLosses(ctx, o, s, "loss", "loss per token", nil)
	}
	return scoreLosses(ctx, o, s, "loss", "loss per token", tokenFrequencies)
}
