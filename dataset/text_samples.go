package dataset

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
)

// labeledTexts encodes the labeled texts of a folder or table.
type labeledTexts struct {
	name     string
	classes  []string
	options  text.Options
	encoding string // as in Preprocess
	// read returns the text and the class of a record. It is called twice for each.
	read func(fields [][]byte) (text string, class int, err error)
}

// fill builds the vocabulary, then writes the token sequences.
func (c *labeledTexts) fill(ctx context.Context, w *setWriter, r *source.Records) error {
	if !numerics.PlainTexts.In(w.numerics) {
		c.options.Unicode = text.NFC
	}
	tok, err := c.count(ctx, w, r)
	if err = cmp.Or(err, r.Failures.Err(1)); err != nil {
		return err
	}
	report := w.progress
	w.progress = func(done, total int) { report((total+done)/2, total) } // count has reported the first half
	return w.write(ctx, r, Info{
		Name: c.name, Input: []int{tok.MaxLen}, Target: 1,
		Classes: len(c.classes), ClassNames: c.classes, Preprocess: &Preprocess{Text: tok, Encoding: c.encoding},
	}, func(_ int, fields [][]byte, x, y []float32) error {
		s, class, err := c.read(fields)
		y[0] = float32(class)
		tabular.EncodeText(tok, "", s, x, nil)
		return err
	})
}

// count reads every text, removes the invalid ones from r, and builds the vocabulary, unless a trained model provides it. It counts
// words in ID order, so that the vocabulary does not depend on shuffling.
func (c *labeledTexts) count(ctx context.Context, w *setWriter, r *source.Records) (tok *text.Tokenizer, err error) {
	if w.fitted != nil && w.fitted.Preprocess.Text != nil {
		tok = w.fitted.Preprocess.Text
		c.options = tok.Options
	}
	counter, invalid, done := text.NewCounter(c.options), make([]bool, r.Len()), 0
	err = source.Map(ctx, r, slices.Concat(source.InFileOrder(r.Train), r.Test), 1, func(_ int, fields [][]byte) (string, error) {
		s, _, err := c.read(fields)
		return s, err
	}, func(row int, s string, err error) error {
		done++
		w.progress(done/2, r.Len())
		if invalid[row] = err != nil; invalid[row] {
			r.Failures.Add(err)
		} else if done <= len(r.Train) {
			counter.Add(s)
		}
		return nil
	})
	isInvalid := func(row int) bool { return invalid[row] }
	r.Train, r.Test = slices.DeleteFunc(r.Train, isInvalid), slices.DeleteFunc(r.Test, isInvalid)
	if err == nil && tok == nil {
		tok, err = counter.Tokenizer()
	}
	if err == nil {
		noteTexts(w, counter.Stats(), tok)
	}
	return tok, err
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
		say := w.Detail
		if 100*s.Empty >= s.Texts {
			say = w.Warn
		}
		say("training texts without any words: %d (remove them, unless other inputs describe their samples)", s.Empty)
	}
	warnOfTokens(w, "training texts", s, tok)
	if s.Unsplit() && !tok.CharLevel && tok.Subwords == nil {
		w.Warn("most words occur only once or are whole sentences, so a model cannot learn from them (for languages without spaces between words, set char_level: true)")
	}
}

// warnOfTokens warns of the texts that a subword tokenizer misreads. what names them.
func warnOfTokens(w *setWriter, what string, s text.Stats, tok *text.Tokenizer) {
	if u := s.Unknown; u.N > 0 {
		w.Warn("%s that largely become unknown tokens: %d of %d, such as %q, which the model reads as %q (use a model or a tokenizer for their language)",
			what, u.N, s.Texts, diag.Short(u.Example), diag.Short(tok.Decode(tok.Subwords.Encode(nil, u.Example, false))))
	}
	if s.Special.N > 0 {
		w.Warn("%s with special tokens, which the model does not read as text: %d, such as %q", what, s.Special.N, diag.Short(s.Special.Example))
	}
}

// addTextOptions appends the tokenization to the data section of a first job.
func addTextOptions(f *trait.Fields, o *text.Options, published bool) {
	if published {
		f.Add("maxlen", o.MaxLen, truncationComment)
		return
	}
	if o.CharLevel {
		f.Add("char_level", true, "each character is a token, because the language is written without spaces")
	}
	f.Add("num_words", o.NumWords, "vocabulary size; out-of-vocabulary words are skipped")
	f.Add("maxlen", o.MaxLen, "longer texts are truncated at the start")
}

const truncationComment = "texts with more tokens are truncated"
