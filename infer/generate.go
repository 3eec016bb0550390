package infer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
)

// Sampling configures text generation. The fields have the same meaning as in Hugging Face's generate. The zero value is greedy
// decoding without a length limit. The same prompt and settings give the same text on every machine.
type Sampling struct {
	Temperature float64 // divides the logits; 0 always picks the most probable token
	TopK        int     // sample from the TopK most probable tokens; 0 is all
	TopP        float64 // sample from the most probable tokens whose cumulative probability reaches TopP; 0 and 1 are all
	Seed        uint64  // random seed
	MaxTokens   int     // maximum number of tokens to generate; 0 is no limit
}

// Generate returns a language model's continuation of a prompt, without the prompt. It stops after s.MaxTokens tokens or at the
// model's end-of-text token; a model that has no such token needs MaxTokens. If ctx is done first, Generate returns the text so far
// with the error. Characters that the model has no token for are dropped from the prompt; [Model.CheckPrompt] reports them.
func (m *Model) Generate(ctx context.Context, prompt string, s Sampling) (string, error) {
	return collect(m.Stream(ctx, prompt, s))
}

// collect joins the pieces of a text up to the first error.
func collect(pieces iter.Seq2[string, error]) (string, error) {
	var text strings.Builder
	for piece, err := range pieces {
		if err != nil {
			return text.String(), err
		}
		text.WriteString(piece)
	}
	return text.String(), nil
}

// Stream is like [Model.Generate], but yields the text piece by piece as it is generated. An error ends the iteration.
func (m *Model) Stream(ctx context.Context, prompt string, s Sampling) iter.Seq2[string, error] {
	if _, err := m.CheckPrompt(prompt); err != nil {
		return m.stream(ctx, nil, err, s)
	}
	return m.stream(ctx, m.preprocess().Windows.Begin(prompt), nil, s)
}

// stream yields the continuation of ids, or only invalid if that is not nil.
func (m *Model) stream(ctx context.Context, ids []int32, invalid error, s Sampling) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if invalid != nil {
			yield("", invalid)
		} else if network, err := m.networkFor(m.pre.Input); err != nil {
			yield("", err)
		} else {
			inference.Continue(ctx, network, ids, inference.Sampling(s))(yield)
		}
	}
}

// language returns the preprocessing of a language model.
func (m *Model) language() (*dataset.Windows, error) {
	if w := m.preprocess().Windows; w != nil {
		return w, nil
	}
	return nil, inference.Incompatible(fmt.Errorf("%s is not a language model: it must be trained on data of the kind corpus or chats", m.name()))
}

// CheckPrompt returns a warning if tokenization alters a prompt, and an error if no token remains. The error matches
// [ErrIncompatible] if the model is not a language model. An empty prompt is valid and starts a new text or line.
func (m *Model) CheckPrompt(prompt string) (warnings []string, err error) {
	w, err := m.language()
	switch {
	case err != nil:
		return nil, err
	case len(w.Begin(prompt)) > 0:
	case prompt == "":
		return nil, errors.New("prompt: must not be empty, since the vocabulary has neither a newline nor a space to start from")
	default:
		return nil, fmt.Errorf("prompt: all characters of %q are out of vocabulary", prompt)
	}
	if read := w.Read(prompt); read != prompt {
		warnings = append(warnings, fmt.Sprintf("the prompt has out-of-vocabulary characters; the model reads it as %q", read))
	}
	return warnings, nil
}
