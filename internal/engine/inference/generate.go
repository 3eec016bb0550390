package inference

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/nn"
)

// Generate continues a text by a model that was trained on windows of texts. It yields what it writes, piece by piece, until
// there are enough tokens, the model ends the text, ctx ends or the caller has enough. The same arguments give the same text on
// every processor.
//
// The model reads at most as many tokens as its samples had. When there are more, the oldest quarter is forgotten.
func (p *Predictor) Generate(ctx context.Context, prompt string, how Sampling) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		w, err := p.newWriter(prompt, how)
		if err != nil {
			yield("", err)
			return
		}
		for n := 0; how.MaxTokens == 0 || n < how.MaxTokens; n++ {
			id, err := w.next(ctx)
			if err != nil {
				yield("", err)
				return
			}
			if end, ok := p.text.End(); ok && id == end {
				break
			}
			if piece := w.write(id); piece != "" && !yield(piece, nil) {
				return
			}
		}
		if rest := w.rest(); rest != "" {
			yield(rest, nil)
		}
	}
}

// writer writes a text.
type writer struct {
	*Predictor
	how     Sampling
	decoder *nn.Decoder
	ids     []int32 // of the text with the prompt
	begin   int     // first of them that the decoder has read
	drawn   uint64  // tokens so far
	input   []float32
	room    []candidate

	// What was yielded ends with token yielded. The text of a token may depend on the one before it and on the one after it, so
	// texts are compared from the token before on.
	before, yielded int
}

func (p *Predictor) newWriter(prompt string, how Sampling) (*writer, error) {
	if p.text == nil {
		return nil, errors.New("generate: the model was not trained to continue texts (want one that was trained on data of the kind corpus)")
	}
	if err := how.Validate(); err != nil {
		return nil, fmt.Errorf("generate: %w", err)
	}
	decoder, err := nn.NewDecoder(p.spec, []int{p.text.Length}, 1)
	if err != nil {
		return nil, fmt.Errorf("generate: %w", err)
	}
	ids := p.text.Begin(prompt)
	if len(ids) == 0 {
		return nil, fmt.Errorf("generate: the prompt %q has no token that the model knows", prompt)
	}
	return &writer{Predictor: p, how: how, decoder: decoder, ids: ids, before: len(ids) - 1, yielded: len(ids)}, nil
}

// next chooses the next token.
func (w *writer) next(ctx context.Context) (int32, error) {
	if room := w.decoder.Cap(); len(w.ids)-w.begin > room { // always at the same tokens, whether written or given
		quarter := max(1, room/4)
		w.begin += (len(w.ids) - w.begin - room + quarter - 1) / quarter * quarter
		w.decoder.Truncate(0)
	}
	var out []float32
	for ids := range slices.Chunk(w.ids[w.begin+w.decoder.Len():], nn.DecoderSteps) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		w.input = w.input[:0]
		for _, id := range ids {
			w.input = append(w.input, float32(id))
		}
		out = w.decoder.Read(w.params, w.input, len(ids))
		out = out[len(out)-len(out)/len(ids):]
	}
	for id, v := range out {
		if !(v >= 0 && v <= 1) {
			return 0, fmt.Errorf("generate: the model returns %v for token %d, want a probability", v, id)
		}
	}
	var id int32
	id, w.room = w.how.choose(out, w.drawn, w.room)
	w.drawn++
	return id, nil
}

// write appends a token to the text and returns what is new in it, "" if a character is incomplete.
func (w *writer) write(id int32) string {
	w.ids = append(w.ids, id)
	piece := w.rest()
	if strings.HasSuffix(piece, "\ufffd") {
		return ""
	}
	w.before, w.yielded = w.yielded, len(w.ids)
	return piece
}

// rest returns the text that was not yielded yet.
func (w *writer) rest() string {
	decode := w.text.Tokenizer.Decode
	return strings.TrimPrefix(decode(w.ids[w.before:]), decode(w.ids[w.before:w.yielded]))
}
