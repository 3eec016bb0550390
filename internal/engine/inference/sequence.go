package inference

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kvcache"
	"github.com/dlnode/dlnode/internal/format/field"
)

// A sequence is a text that is being generated.
type sequence struct {
	ids       []int32 // the prompt and the generated tokens
	prompt    int     // length of the prompt
	maxTokens int     // to generate; 0 is no limit
	ended     bool    // the model has chosen an end token, which is not in ids
	err       error   // why no token could be chosen

	begin int // index in ids of the start of the context window
	read  int // tokens of the window that are in the cache
	cache kvcache.Sequence
}

// CheckPrompt returns an error if a language model can't continue some tokens.
func CheckPrompt(text *dataset.Windows, prompt []int32) error {
	if len(prompt) == 0 {
		return errors.New("the prompt is empty, or all its tokens are out of vocabulary")
	}
	return text.CheckTokens(prompt)
}

func (p *Predictor) newSequence(prompt []int32, maxTokens int) (*sequence, error) {
	if err := errors.Join(CheckPrompt(p.text, prompt), field.AtLeast("max_tokens", maxTokens, 0)); err != nil {
		return nil, err
	}
	q := &sequence{ids: slices.Clone(prompt), prompt: len(prompt), maxTokens: maxTokens}
	q.slide(p.window)
	return q, nil
}

func (q *sequence) context() []int32 { return q.ids[q.begin:] }

// longestContext returns the most tokens in the context window of some sequences.
func longestContext(all []*sequence) (tokens int) {
	for _, q := range all {
		tokens = max(tokens, len(q.context()))
	}
	return tokens
}

func (q *sequence) answer() []int32 { return q.ids[q.prompt:] }

// prefilling reports whether no token has been generated yet.
func (q *sequence) prefilling() bool { return len(q.ids) == q.prompt }

func (q *sequence) finished() bool {
	return q.ended || q.maxTokens > 0 && len(q.answer()) == q.maxTokens
}

// slide moves the context window so that it includes the last token, and reports whether it has moved. It moves by quarters, and so to
// the same positions for prompt tokens and generated ones.
func (q *sequence) slide(window int) bool {
	excess, quarter := len(q.context())-window, max(1, window/4)
	if excess > 0 {
		q.begin += (excess + quarter - 1) / quarter * quarter
	}
	return excess > 0
}

// sharedWith returns how many tokens the sequence can take from the cache of others. The last one must be read for its logits.
func (q *sequence) sharedWith(others []int32) (n int) {
	own := q.context()
	for n < min(len(own)-1, len(others)) && own[n] == others[n] {
		n++
	}
	return n
}
