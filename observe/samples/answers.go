package samples

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// Generating a token reads all weights, so there are few prompts, and answers are cut short.
const (
	prompts       = 3
	drawnChats    = 12 // of which the shortest prompts are chosen
	answerTokens  = 48
	answerTimeout = 15 * time.Second
)

// isChats reports whether the samples of a task are chats.
func isChats(t *train.Task) bool { return recipe.Of(&t.Job.Maths, t.Train.Info()) == recipe.Chat }

// choosePrompts sets the previews and the prompts of a panel of chats. A prompt is a chat up to its first answer.
func (p *panel) choosePrompts(ctx context.Context) error {
	info := p.data.Info()
	text, x, y := info.Preprocess.Windows, make([]float32, info.InputLen()), make([]float32, info.Target)
	first := map[int]chat.Turn{}
	for _, i := range scatter(p.data.Len(), drawnChats) {
		if _, err := dataset.ReadContext(ctx, p.data, i, x, y); err != nil {
			return err
		}
		if turns := chat.Turns(x, y); len(turns) > 0 {
			first[i], p.shown = turns[0], append(p.shown, i)
		}
	}
	slices.SortStableFunc(p.shown, func(a, b int) int { return len(first[a].Prompt) - len(first[b].Prompt) })
	for _, i := range p.shown[:min(prompts, len(p.shown))] {
		p.prompts = append(p.prompts, first[i].Prompt)
		p.previews = append(p.previews, observe.Prediction{
			Sample: strconv.Itoa(i), Text: short(recipe.Question(text, first[i].Prompt), maxLetters), Label: short(text.Tokenizer.Decode(first[i].Answer), maxLetters),
		})
	}
	return nil
}

// answers returns a model's answers to the prompts, by greedy decoding. One that was cut short ends with an ellipsis.
func (p *panel) answers(ctx context.Context, m *inference.Predictor) (*observe.Predictions, error) {
	all := &observe.Predictions{Part: p.part, Samples: slices.Clone(p.previews)}
	for i, prompt := range p.prompts {
		limited, cancel := context.WithTimeout(ctx, answerTimeout)
		var text strings.Builder
		ended, err := inference.Complete(limited, m, prompt, inference.Sampling{MaxTokens: answerTokens}, func(piece string) bool {
			text.WriteString(piece)
			return true
		})
		cancel()
		if err != nil && (ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded)) {
			return nil, err
		}
		if !ended {
			text.WriteString(" …")
		}
		all.Samples[i].Reply = new(short(text.String(), 2*maxLetters))
	}
	return all, nil
}
