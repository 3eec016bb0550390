package samples

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// answerTimeout is the time after which the answers of a model are cut short. The answers of two models fit in
// modelTimeout.
const answerTimeout = 25 * time.Second

// isChats reports whether the samples of a task are chats.
func isChats(t *train.Task) bool { return recipe.Of(&t.Job.Maths, t.Train.Info()) == recipe.Chat }

// choosePrompts sets the examples and the previews of a panel of chats.
func (p *panel) choosePrompts(ctx context.Context) (err error) {
	p.examples, err = recipe.Examples(ctx, p.data)
	for _, x := range p.examples {
		p.previews = append(p.previews, chatPreview(x.Sample, x.Question, x.Expected))
	}
	return err
}

func chatPreview(sample int, question, expected string) observe.Prediction {
	return observe.Prediction{Sample: strconv.Itoa(sample), Text: short(question, maxLetters), Label: short(expected, maxLetters)}
}

// replyText returns the text that is shown for a reply. A reply that was cut short ends with an ellipsis.
func replyText(r scorecard.Reply) *string {
	if r.Cut {
		r.Text += " …"
	}
	return new(short(r.Text, 2*maxLetters))
}

// answers returns a model's answers to the examples, by greedy decoding in one batch.
func (p *panel) answers(ctx context.Context, m *inference.Predictor) (*observe.Predictions, error) {
	var requests []inference.Request
	completions := make([]inference.Completion, len(p.examples))
	for i, x := range p.examples {
		requests = append(requests, inference.Request{Prompt: x.Prompt, MaxTokens: x.MaxTokens, Report: func(c inference.Completion, _ bool) { completions[i] = c }})
	}
	limited, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	_, err := inference.CompleteAll(limited, m, requests, inference.Sampling{}, nil)
	if err != nil && (ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded)) {
		return nil, err
	}
	all := &observe.Predictions{Part: p.part, Samples: slices.Clone(p.previews)}
	for i, c := range completions {
		all.Samples[i].Reply = replyText(scorecard.Reply{Text: inference.Text(m, p.examples[i].Prompt, c.Tokens), Cut: !c.Ended})
	}
	return all, nil
}

// WithScored returns the results with the example answers of a run's final scores, if the scores have any. saved is the
// epoch of the final model, and epochs is the last epoch.
func (r Results) WithScored(card *scorecard.Card, saved, epochs int) Results {
	if len(card.Examples) == 0 {
		return r
	}
	before, after := observe.Predictions{}, observe.Predictions{Epoch: saved, Part: observe.Validation}
	for _, x := range card.Examples {
		s := chatPreview(x.Sample, x.Prompt, x.Expected)
		if x.Base != nil {
			s.Reply = replyText(*x.Base)
			before.Samples = append(before.Samples, s)
		}
		s.Reply = replyText(x.Tuned)
		after.Samples = append(after.Samples, s)
		if x.Split == "train" {
			after.Part = observe.Training
		}
	}
	scored := Results{Samples: together([]observe.Predictions{before, after}, saved)} // it drops an epoch without samples
	if saved < epochs {
		scored.Restored = saved
	}
	return scored.join(r.before(epochs + 1))
}
