package recipe

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	chatdata "github.com/dlnode/dlnode/internal/data/chat"
)

// Generating a token reads all weights, so there are few examples, and their answers are cut short.
const (
	examples      = 3
	drawnChats    = 12 // the chats with the shortest prompts among these are chosen
	exampleTokens = 48
)

// An Example is a chat up to its first answer, which shows a person what a model has learned.
type Example struct {
	Request
	Sample             int // index in the dataset
	Question, Expected string
}

// Examples chooses a few chats of a dataset that have different questions. The choice depends only on the data.
func Examples(ctx context.Context, data dataset.Dataset) (all []Example, err error) {
	info, n := data.Info(), min(drawnChats, data.Len())
	text, x, y := info.Preprocess.Windows, make([]float32, info.InputLen()), make([]float32, info.Target)
	for k := range n {
		i := k * data.Len() / n
		if _, err := dataset.ReadContext(ctx, data, i, x, y); err != nil {
			return nil, err
		}
		if turns := chatdata.Turns(x, y); len(turns) > 0 {
			first := turns[0]
			e := Example{Request{first.Prompt, exampleTokens}, i, Question(text, first.Prompt), text.Tokenizer.Decode(first.Answer)}
			if !slices.ContainsFunc(all, func(other Example) bool { return other.Question == e.Question }) {
				all = append(all, e)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Example) int { return len(a.Prompt) - len(b.Prompt) })
	return all[:min(examples, len(all))], nil
}
