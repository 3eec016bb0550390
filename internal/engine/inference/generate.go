package inference

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/team"
	"github.com/dlnode/dlnode/nn"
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
	g, err := p.newGenerator(slices.Clone(prompt), sampling)
	if err != nil {
		return false, err
	}
	threads := team.New(team.Config{Threads: runtime.GOMAXPROCS(0)})
	defer threads.Close()
	threads.Linger(true)
	g.threads = threads.Submitter(0)
	ends := p.text.Ends()
	for n := 0; sampling.MaxTokens == 0 || n < sampling.MaxTokens; n++ {
		id, err := g.next(ctx)
		if err != nil {
			return false, err
		}
		if ended = slices.Contains(ends, id); ended {
			break
		}
		if piece := g.write(id); piece != "" && !emit(piece) {
			return false, nil
		}
	}
	if rest := g.rest(); rest != "" {
		emit(rest)
	}
	return ended, nil
}

// generator holds the state of one call of Generate.
type generator struct {
	*Predictor
	sampling Sampling
	threads  kernel.Team
	decoder  *nn.Decoder // nil before the first token
	ids      []int32     // the prompt and the generated tokens
	begin    int         // index in ids of the start of the context window
	drawn    uint64      // number of tokens generated
	input    []float32
	scratch  []candidate

	// ids[:yielded] have been yielded. The text of a token may depend on its neighbors, so new text is found by decoding from
	// ids[before], with and without the new tokens.
	before, yielded int
}

func (p *Predictor) newGenerator(ids []int32, sampling Sampling) (*generator, error) {
	if p.text == nil {
		return nil, errors.New("generate: the model is not a language model: it must be trained on data of the kind corpus or chats")
	}
	if err := cmp.Or(sampling.Validate(), p.text.CheckTokens(ids)); err != nil {
		return nil, fmt.Errorf("generate: %w", err)
	}
	if len(ids) == 0 {
		return nil, errors.New("generate: the prompt is empty, or all its tokens are out of vocabulary")
	}
	return &generator{Predictor: p, sampling: sampling, ids: ids, before: len(ids) - 1, yielded: len(ids)}, nil
}

// fitWindow moves the context window so that it ends with the last token, and makes the KV cache large enough for it. A cache for the
// whole context of a published model could take gigabytes, so it grows fourfold when it is full, and the tokens are read again.
func (g *generator) fitWindow() (err error) {
	window := g.window
	if g.decoder == nil || g.decoder.Cap() < min(window, len(g.ids)) {
		if g.decoder, err = nn.NewDecoder(g.spec, []int{min(window, 4*len(g.ids))}, 1); err != nil {
			return fmt.Errorf("generate: %w", err)
		}
		g.decoder.ShareWith(g.threads)
	}
	if len(g.ids)-g.begin > window { // at the same positions for prompt tokens and generated ones
		quarter := max(1, window/4)
		g.begin += (len(g.ids) - g.begin - window + quarter - 1) / quarter * quarter
		g.decoder.Truncate(0)
	}
	return nil
}

// next chooses the next token.
func (g *generator) next(ctx context.Context) (int32, error) {
	if err := g.fitWindow(); err != nil {
		return 0, err
	}
	var out []float32
	for ids := range slices.Chunk(g.ids[g.begin+g.decoder.Len():], nn.DecoderSteps) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		g.input = g.input[:0]
		for _, id := range ids {
			g.input = append(g.input, float32(id))
		}
		out = g.decoder.Read(g.params, g.input, len(ids))
		out = out[len(out)-len(out)/len(ids):]
	}
	for id, v := range out {
		if !(v >= 0 && v <= 1) {
			return 0, fmt.Errorf("generate: the model returned %v for token %d, which is not a probability", v, id)
		}
	}
	var id int32
	id, g.scratch = g.sampling.choose(out, g.drawn, g.scratch)
	g.drawn++
	return id, nil
}

// write appends a token and returns the new text, or "" if it ends in an incomplete character.
func (g *generator) write(id int32) string {
	g.ids = append(g.ids, id)
	piece := g.rest()
	if strings.HasSuffix(piece, "\ufffd") {
		return ""
	}
	g.before, g.yielded = g.yielded, len(g.ids)
	return piece
}

// rest returns the text that has not been yielded yet.
func (g *generator) rest() string {
	decode := g.text.Tokenizer.Decode
	return strings.TrimPrefix(decode(g.ids[g.before:]), decode(g.ids[g.before:g.yielded]))
}
