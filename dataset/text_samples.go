package dataset

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/split"
)

// labeledTexts holds the labeled texts of a folder or table.
type labeledTexts struct {
	name        string
	classes     []string
	options     text.Options
	encoding    string        // as in Preprocess
	train, test int           // number of texts; test may be 0
	counted     []int         // indices of the training texts in ID order
	bad         diag.Failures // failures so far, and whether they are skipped
	// read returns text i, training texts first. It is called twice for each text.
	read func(i int) document
}

// fill builds the vocabulary, then writes the token sequences.
func (c *labeledTexts) fill(ctx context.Context, w *setWriter) error {
	if w.numerics > numerics.Released {
		c.options.Unicode = text.NFC
	}
	tok, err := c.count(ctx, w)
	if err = cmp.Or(err, c.bad.Err(1)); err != nil {
		return err
	}
	w.skip(&c.bad)
	meta := packMeta{inTokens, Info{
		Name: c.name, Input: []int{tok.MaxLen}, Target: 1,
		Classes: len(c.classes), ClassNames: c.classes, Preprocess: &Preprocess{Text: tok, Encoding: c.encoding},
	}}
	if err := c.write(ctx, w, meta, tok, 0, c.train); err != nil {
		return err
	}
	if c.test > 0 {
		if err := c.write(ctx, w, meta, tok, c.train, c.train+c.test); err != nil {
			return err
		}
	}
	return c.bad.Err(w.least())
}

// count reads every text and builds the vocabulary, unless a trained model provides it. It counts words in ID order, so that the
// vocabulary does not depend on shuffling.
func (c *labeledTexts) count(ctx context.Context, w *setWriter) (*text.Tokenizer, error) {
	var tok *text.Tokenizer
	if w.fitted != nil && w.fitted.Preprocess.Text != nil {
		tok = w.fitted.Preprocess.Text
		c.options = tok.Options
	}
	counter := text.NewCounter(c.options)
	c.bad.Total = max(c.train+c.test, c.bad.Total)
	err := parallel.Ordered(ctx, c.train+c.test, func(i int) (document, error) {
		if i < c.train {
			i = c.counted[i]
		}
		return c.read(i), nil
	}, func(i int, d document) error {
		w.progress((i+1)/2, c.train+c.test) // write reports the other half
		switch {
		case d.err != nil:
			c.bad.Add(d.err)
		case i < c.train:
			counter.Add(d.text)
		}
		return nil
	})
	if err == nil && tok == nil {
		tok, err = counter.Tokenizer()
	}
	if err == nil {
		noteTexts(w, counter.Stats(), tok)
	}
	return tok, err
}

// write packs texts [lo, hi).
func (c *labeledTexts) write(ctx context.Context, w *setWriter, meta packMeta, tok *text.Tokenizer, lo, hi int) error {
	p, err := w.part(meta)
	if err != nil {
		return err
	}
	return parallel.Ordered(ctx, hi-lo, func(i int) (document, error) {
		d := c.read(lo + i)
		d.tokens = make([]int32, tok.MaxLen)
		tok.Encode(d.text, d.tokens)
		return d, nil
	}, func(i int, d document) error {
		w.progress((c.train+c.test+lo+i+1)/2, c.train+c.test)
		switch {
		case d.err == nil:
			return p.addTokens(d.id, d.tokens, float32(d.class))
		case c.bad.Skip: // count has added it to the failures
			return nil
		}
		return d.err
	})
}

// document is one text, or the reason why it cannot be read.
type document struct {
	id     uint64
	text   string
	class  int
	err    error
	tokens []int32 // set by write
}

// byID returns the indices of samples in the order of their IDs.
func byID[T any](samples []T, id func(T) uint64) []int {
	ids, places := mapped(samples, id), split.Permutation(0, 0, len(samples))
	slices.SortFunc(places, func(a, b int) int { return cmp.Compare(ids[a], ids[b]) })
	return places
}

// noteTexts adds notes about the tokenization of the training texts.
func noteTexts(w *setWriter, s text.Stats, tok *text.Tokenizer) {
	unit := "words"
	if tok.CharLevel {
		unit = "characters"
	}
	if tok.Subwords != nil {
		unit = "tokens"
		w.Note("texts: %d tokens in %d training texts, vocabulary size %d, sequence length %d (maxlen)", s.Words, s.Texts, tok.Vocabulary(), tok.MaxLen)
	} else {
		w.Note("texts: %d %s in %d training texts, %d in the vocabulary, sequence length %d (maxlen)", s.Words, unit, s.Texts, len(tok.Words), tok.MaxLen)
	}
	if s.Cut > 0 {
		w.Note("training texts with more than %d %s: %d; they are truncated at the %s (maxlen, truncating)",
			tok.MaxLen, unit, s.Cut, map[string]string{"pre": "beginning", "post": "end"}[tok.Truncating])
	}
	if spare := tok.MaxLen - s.Longest; s.Longest > 0 && 5*spare > tok.MaxLen {
		w.Note("the longest training text has %d %s; reduce maxlen to speed up training", s.Longest, unit)
	}
	if s.Empty > 0 {
		w.Warn("training texts without any words: %d", s.Empty)
	}
	if s.Unsplit() && !tok.CharLevel && tok.Subwords == nil {
		w.Warn("most words occur only once or are whole sentences, so a model cannot learn from them (for languages without spaces between words, set char_level: true)")
	}
}

// pick returns element i of a followed by b.
func pick[T any](a, b []T, i int) T {
	if i < len(a) {
		return a[i]
	}
	return b[i-len(a)]
}
