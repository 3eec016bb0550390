package infer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/samples"
)

// A Completion is a text that a language model has generated.
type Completion struct {
	Text   string
	Reason FinishReason
}

// GenerateBatch returns the continuation of each prompt. It gives the same texts as calling [Model.Generate] for each, but is several
// times faster: it decodes many prompts together, and computes what they have in common at their start only once. If a prompt is invalid,
// the call fails and the error includes its index.
func (m *Model) GenerateBatch(ctx context.Context, prompts []string, s Sampling) ([]Completion, error) {
	return completeEach(ctx, m, prompts, m.continuing, s)
}

// ChatBatch is like [Model.GenerateBatch] for the answers of [Model.Chat].
func (m *Model) ChatBatch(ctx context.Context, chats [][]Message, s Sampling) ([]Completion, error) {
	return completeEach(ctx, m, chats, m.answering, s)
}

func completeEach[T any](ctx context.Context, m *Model, inputs []T, encode func(T) request, s Sampling) ([]Completion, error) {
	requests := make([]inference.Request, len(inputs))
	for i, input := range inputs {
		r := encode(input)
		if r.invalid == nil {
			r.invalid = inference.CheckPrompt(m.preprocess().Windows, r.ids)
		}
		if r.invalid != nil {
			return nil, fmt.Errorf("input %d: %w", i, r.invalid)
		}
		requests[i].Prompt = r.ids
	}
	return m.completeAll(ctx, requests, s, nil)
}

func (m *Model) completeAll(ctx context.Context, requests []inference.Request, s Sampling, done func(n int)) ([]Completion, error) {
	if len(requests) == 0 {
		return nil, nil
	}
	network, err := m.networkFor(m.pre.Input)
	if err != nil {
		return nil, err
	}
	generated, err := inference.CompleteAll(ctx, network, requests, inference.Sampling(s), done)
	if err != nil {
		return nil, err
	}
	all := make([]Completion, len(generated))
	for i, c := range generated {
		all[i] = Completion{inference.Text(network, requests[i].Prompt, c.Tokens), finishReason(c.Ended)}
	}
	return all, nil
}

// defaultMaxTokens limits the answers to the prompts in files, so that one that never ends doesn't hold back the others.
const defaultMaxTokens = 256

// promptBatcher is a batcher that also accepts prompts.
type promptBatcher struct {
	*batcher
	options  FileOptions
	prompts  []samples.Sample // pending, with the invalid records and blank lines between them
	answered int
}

func (b *promptBatcher) add(ctx context.Context, s samples.Sample) error {
	if len(b.prompts) == inference.MaxBatchSamples || len(b.prompts) > 0 && s.Decode != nil {
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	if s.Prompt == nil && len(b.prompts) == 0 {
		return b.batcher.add(ctx, s)
	}
	b.prompts = append(b.prompts, s)
	return nil
}

func (b *promptBatcher) flush(ctx context.Context) error {
	pending := b.prompts
	b.prompts = nil
	if err := b.batcher.flush(ctx); err != nil || len(pending) == 0 {
		return err
	}
	completions, err := b.answer(ctx, pending)
	if err != nil {
		return err
	}
	batch := make([]Prediction, len(pending))
	for i, s := range pending {
		p := &batch[i]
		*p = predictionOf(s)
		if s.Prompt != nil {
			p.Completion, completions = &completions[0], completions[1:]
		}
		for _, text := range b.model.checkLength("prompt", s.Prompt) {
			p.Causes = append(p.Causes, column.Warning{Kind: column.TruncatedText, Text: text})
			p.Warnings = append(p.Warnings, s.Prefix()+text)
		}
	}
	return b.emit(batch)
}

// answer returns a completion for each of the samples that have a prompt.
func (b *promptBatcher) answer(ctx context.Context, pending []samples.Sample) ([]Completion, error) {
	var requests []inference.Request
	for _, s := range pending {
		if s.Prompt != nil {
			requests = append(requests, inference.Request{Prompt: s.Prompt, MaxTokens: cmp.Or(b.options.Sampling.MaxTokens, defaultMaxTokens)})
		}
	}
	before, read := b.answered, b.answered+len(requests)
	return b.model.completeAll(ctx, requests, b.options.Sampling, func(n int) {
		if before+n == b.answered {
			return
		}
		b.answered = before + n
		if b.options.Answered != nil {
			b.options.Answered(b.answered, read)
		}
	})
}
