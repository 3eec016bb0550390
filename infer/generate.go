package infer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/family"
)

// Sampling configures text generation. The fields have the same meaning as in Hugging Face's generate. The zero value is greedy
// decoding without a length limit. The same prompt and settings give the same text on every machine.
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

// Generate returns a language model's continuation of a prompt, without the prompt. It stops after s.MaxTokens tokens or at the
// model's end-of-text token; a model that has no such token needs MaxTokens. If ctx is done first, Generate returns the text so far
// with the error. Characters that the model has no token for are dropped from the prompt; [Model.CheckPrompt] reports them.
func (m *Model) Generate(ctx context.Context, prompt string, s Sampling) (string, error) {
	return m.continuing(prompt).text(ctx, s)
}

// Stream is like [Model.Generate], but yields the text piece by piece as it is generated. An error ends the iteration.
func (m *Model) Stream(ctx context.Context, prompt string, s Sampling) iter.Seq2[string, error] {
	return m.continuing(prompt).stream(ctx, s)
}

// FinishReason says why a generated text ended. The values are those of OpenAI's API.
type FinishReason string

// The reasons for which a text ends.
const (
	FinishStop   FinishReason = "stop"   // the model generated an end token
	FinishLength FinishReason = "length" // the text was cut at Sampling.MaxTokens
)

// GenerateTo is like [Model.Generate], but writes the text to w as it is generated, and returns why it ended.
func (m *Model) GenerateTo(ctx context.Context, w io.Writer, prompt string, s Sampling) (FinishReason, error) {
	return m.continuing(prompt).write(ctx, w, s)
}

func (m *Model) continuing(prompt string) request {
	if _, err := m.CheckPrompt(prompt); err != nil {
		return request{invalid: err}
	}
	return request{Model: m, ids: m.preprocess().Windows.Begin(prompt)}
}

// request holds the tokens that a model is to continue, or why it can't.
type request struct {
	*Model
	ids     []int32
	invalid error
}

// complete passes the continuation to emit, until that returns false.
func (r request) complete(ctx context.Context, s Sampling, emit func(string) bool) (ended bool, err error) {
	if r.invalid != nil {
		return false, r.invalid
	}
	network, err := r.networkFor(r.pre.Input)
	if err != nil {
		return false, err
	}
	return inference.Complete(ctx, network, r.ids, inference.Sampling(s), emit)
}

func (r request) stream(ctx context.Context, s Sampling) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if _, err := r.complete(ctx, s, func(piece string) bool { return yield(piece, nil) }); err != nil {
			yield("", err)
		}
	}
}

func (r request) text(ctx context.Context, s Sampling) (string, error) {
	var b strings.Builder
	_, err := r.write(ctx, &b, s)
	return b.String(), err
}

func (r request) write(ctx context.Context, w io.Writer, s Sampling) (FinishReason, error) {
	var writeErr error
	ended, err := r.complete(ctx, s, func(piece string) bool {
		_, writeErr = io.WriteString(w, piece)
		return writeErr == nil
	})
	if err := cmp.Or(err, writeErr); err != nil {
		return "", err
	}
	return finishReason(ended), nil
}

func finishReason(ended bool) FinishReason {
	if ended {
		return FinishStop
	}
	return FinishLength
}

// language returns the preprocessing of a language model.
func (m *Model) language() (*dataset.Windows, error) {
	if w := m.preprocess().Windows; w != nil {
		return w, nil
	}
	return nil, inference.Incompatible(fmt.Errorf("%s is not a language model: it must be trained on data of the kind corpus or chats", m.name()))
}

// CheckPrompt returns a warning if tokenization alters a prompt or if it exceeds the model's context window, and an error if no token
// remains. The error matches [ErrIncompatible] if the model is not a language model. An empty prompt is valid and starts a new text or line.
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
	return append(warnings, m.checkLength("prompt", w.Begin(prompt))...), nil
}

// checkLength returns a warning if the tokens of a prompt or a chat exceed the context window.
func (m *Model) checkLength(what string, ids []int32) []string {
	if w := m.preprocess().Windows; w != nil && len(ids) > w.Length && len(ids) > family.ContextOf(m.job, w) {
		return []string{fmt.Sprintf("the %s has %d tokens, but the model reads only the last %d", what, len(ids), family.ContextOf(m.job, w))}
	}
	return nil
}

// neutralSettings holds generation settings of Transformers that are not applied, with the values at which they have no effect.
var neutralSettings = map[string]any{
	"repetition_penalty": 1.0, "length_penalty": 1.0, "typical_p": 1.0, "num_beams": 1.0, "num_return_sequences": 1.0,
	"no_repeat_ngram_size": 0.0, "min_length": 0.0, "min_p": 0.0,
}

// knownSettings are applied, or have no effect on the text.
var knownSettings = []string{
	"do_sample", "temperature", "top_k", "top_p", "max_new_tokens", "eos_token_id",
	"bos_token_id", "pad_token_id", "transformers_version", "use_cache", "cache_implementation", "output_attentions", "output_hidden_states",
}

// DefaultSampling returns the settings in the generation_config.json of a pretrained language model, with the defaults of Transformers,
// and a warning for each setting that is not applied. MaxTokens is 0 unless the file sets max_new_tokens. For any other model, it
// returns the temperature 1.
func (m *Model) DefaultSampling() (s Sampling, warnings []string) {
	w := m.preprocess().Windows
	if w == nil || w.Model == nil {
		return Sampling{Temperature: 1}, nil
	}
	config := w.Model.Generation
	number := func(key string, fallback float64) float64 {
		if v, ok := config[key].(float64); ok {
			return v
		}
		return fallback
	}
	s.MaxTokens = int(number("max_new_tokens", 0))
	if config["do_sample"] == true {
		s.Temperature, s.TopK, s.TopP = number("temperature", 1), int(number("top_k", 50)), number("top_p", 1)
	}
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if v := config[key]; v != nil && v != neutralSettings[key] && !slices.Contains(knownSettings, key) && !strings.HasPrefix(key, "_") {
			status := "is not supported and is not applied"
			if key == "repetition_penalty" { // as a default, it would change the texts of earlier releases
				status = "is applied only if you set it"
			}
			warnings = append(warnings, fmt.Sprintf("generation_config.json: %s (%v) %s", key, v, status))
		}
	}
	return s, warnings
}
