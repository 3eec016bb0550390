package recipe

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// chat is language modeling on conversations, of which only the answers have labels.
type chat struct{ corpus }

func (chat) String() string { return "a chat model" }

func (chat) Usage() Usage {
	return Usage{"chat with it", func(model string) advice.Command {
		return advice.Dlnode("generate", model).Flag("chat", "Hello")
	}}
}

func (chat) ShowsScores() bool { return true }

func (k chat) is(o Output) bool { return k.corpus.is(o) && o.padded }

func (chat) adapt(spec dataset.Spec, b *Base) bool {
	t := trait.Of(spec)
	if t.Samples != trait.Chats || b.Input != Language {
		return false
	}
	*t.Length = cmp.Or(b.MaxLength, b.chatLength())
	return true
}

func (chat) suits(d Data, b *Base) bool { return b != nil && reads(d.Spec, trait.Chats) }

// plan also trains those of the template's tokens that the model has never seen, without which its answers would not end.
func (k chat) plan(d Data, b *Base) (Plan, error) {
	p := languageTuning(k, d, b, k.Usage().Command)
	if d.Info.Preprocess == nil { // a placeholder
		return p, nil
	}
	text := d.Info.Preprocess.Windows
	tokens, err := text.TemplateTokens()
	if err != nil {
		return p, err
	}
	untrained, err := b.Untrained(tokens)
	if err != nil || len(untrained) == 0 {
		return p, err
	}
	if b.Optimizer == "" { // large steps have not been measured with tokens that must be learned from scratch
		withAdamW := *b
		withAdamW.Optimizer = AdamW
		p = languageTuning(k, d, &withAdamW, k.Usage().Command)
	}
	var ids, names []string
	for _, id := range untrained {
		name, _ := text.Tokenizer.Token(int32(id)) // it is one of the template's
		ids = append(ids, strconv.Itoa(id))
		names = append(names, strconv.Quote(name))
	}
	p.Method.Fields += fmt.Sprintf("\n  trainable_token_indices: [%s] # the model was not trained on %s", strings.Join(ids, ", "), strings.Join(names, ", "))
	return p, nil
}

// EndProbability is the metric of a chat model: the probability that it gives to the end token after a complete answer.
const EndProbability = "end_token_probability"

// Baseline is the share of the end token among the labels, since any pretrained language model beats the most frequent token.
func (k chat) Baseline(o Output) *Baseline {
	b := k.corpus.Baseline(o)
	if o.loss.Custom { // the probability is read from a cross-entropy
		return b
	}
	b.Metric, b.Alias, b.Rule = EndProbability, "", "token frequency"
	return b
}
