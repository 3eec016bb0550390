package inference

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Generate continues a prompt with a language model. It yields the text piece by piece until it reaches MaxTokens or the
// end-of-text token, ctx is done, or the caller stops. The same arguments give the same text on every processor.
//
// The context window is that of the published model that the run started from, or else the sequence length of the training samples.
// When it is full, its oldest quarter is dropped.
func (p *Predictor) Generate(ctx context.Context, prompt string, sampling Sampling) iter.Seq2[string, error] {
	var ids []int32
	if p.text != nil {
		ids = p.text.Begin(prompt)
	}
	return func(yield func(string, error) bool) {
		if _, err := Complete(ctx, p, ids, sampling, func(piece string) bool { return yield(piece, nil) }); err != nil {
			yield("", err)
		}
	}
}

// Complete passes the continuation of a prompt to emit, piece by piece, until emit returns false. It reports whether the model ended the
// text with an end token. It uses all cores.
func Complete(ctx context.Context, p *Predictor, prompt []int32, sampling Sampling, emit func(string) bool) (ended bool, err error) {
	s, err := p.newScheduler(sampling)
	if err != nil {
		return false, err
	}
	q, err := p.newSequence(prompt, sampling.MaxTokens)
	if err != nil {
		return false, fmt.Errorf("generate: %w", err)
	}
	text := detokenizer{p.text.Tokenizer.Decode, len(prompt) - 1, len(prompt)}
	err = s.run(ctx, []*sequence{q}, func(q *sequence) bool {
		piece := text.next(q.ids, q.finished())
		return piece == "" || emit(piece)
	})
	return q.ended, err
}

// A Request is a prompt to continue.
type Request struct {
	Prompt    []int32
	MaxTokens int // 0: that of the Sampling

	// Report receives the completion after each of its tokens. It must not modify the tokens. It is optional.
	Report func(c Completion, finished bool)
}

// A Completion is the continuation of a prompt.
type Completion struct {
	Tokens []int32 // without the end token
	Ended  bool    // the model ended the text; otherwise it was cut
}

// CompleteAll continues many prompts, each with the tokens that [Complete] gives it, but in batches and with common prefixes computed
// once. It uses all cores. After each token, it calls done, unless that is nil, with the number of finished requests.
func CompleteAll(ctx context.Context, p *Predictor, requests []Request, sampling Sampling, done func(n int)) ([]Completion, error) {
	s, err := p.newScheduler(sampling)
	if err != nil {
		return nil, err
	}
	return s.completeAll(ctx, requests, done)
}

func (s *scheduler) completeAll(ctx context.Context, requests []Request, done func(n int)) (_ []Completion, err error) {
	all := make([]*sequence, len(requests))
	for i, r := range requests {
		if all[i], err = s.newSequence(r.Prompt, cmp.Or(r.MaxTokens, s.sampling.MaxTokens)); err != nil {
			return nil, fmt.Errorf("generate: prompt %d: %w", i+1, err)
		}
	}
	finished := 0
	err = s.run(ctx, all, func(q *sequence) bool {
		if q.finished() {
			finished++
		}
		if report := requests[slices.Index(all, q)].Report; report != nil {
			report(Completion{q.answer(), q.ended}, q.finished())
		}
		if done != nil {
			done(finished)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	completions := make([]Completion, len(all))
	for i, q := range all {
		completions[i] = Completion{q.answer(), q.ended}
	}
	return completions, nil
}

// Text returns the text of the tokens that continue a prompt, as [Complete] emits it.
func Text(p *Predictor, prompt, tokens []int32) string {
	ids := slices.Concat(prompt[len(prompt)-1:], tokens)
	pieces := detokenizer{p.text.Tokenizer.Decode, 0, 1}
	var text strings.Builder
	for n := 2; n <= len(ids); n++ {
		text.WriteString(pieces.next(ids[:n], n == len(ids)))
	}
	return text.String()
}

// A detokenizer turns a growing list of tokens into pieces of text. The text of a token may depend on its neighbors, so new text is found
// by decoding from an earlier token on, with and without the new ones.
type detokenizer struct {
	decode  func([]int32) string
	before  int // index of that earlier token
	yielded int // number of tokens whose text has been returned
}

// next returns the new text. Unless it is the last, it is held back while it ends in an incomplete character.
func (d *detokenizer) next(ids []int32, last bool) string {
	piece := strings.TrimPrefix(d.decode(ids[d.before:]), d.decode(ids[d.before:d.yielded]))
	if !last && strings.HasSuffix(piece, "\ufffd") {
		return ""
	}
	d.before, d.yielded = d.yielded, len(ids)
	return piece
}
