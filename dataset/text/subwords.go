package text

import (
	"cmp"
	"errors"

	"github.com/dlnode/dlnode/internal/format/field"
)

// checkTokenizer returns an error for options of Keras' Tokenizer that were set although a file says how texts become ids.
// Padding and Truncating have defaults that can't be told from a choice, and are ignored.
func (o Options) checkTokenizer() error {
	if o.Tokenizer == "" {
		return nil
	}
	d := Default()
	const want = "none, as tokenizer is the file that decides"
	return errors.Join(
		field.Check(o.Lower == d.Lower, "lower", o.Lower, want),
		field.Check(o.Filters == d.Filters, "filters", o.Filters, want),
		field.Check(o.Split == d.Split, "split", o.Split, want),
		field.Check(o.OOV == d.OOV, "oov_token", o.OOV, want),
		field.Check(o.CharLevel == d.CharLevel, "char_level", o.CharLevel, want))
}

// fitSubwords makes the options say what the tokenizer does.
func (t *Tokenizer) fitSubwords(longest int) error {
	if t.MaxLen == 0 {
		t.MaxLen = max(1, min(longest, cmp.Or(t.Subwords.MaxLength(), maxLen)))
	}
	side := map[bool]string{true: "pre", false: "post"}
	t.Padding, t.Truncating = side[t.Subwords.PadsLeft()], side[t.Subwords.CutsLeft()]
	return t.checkSubwords()
}

// checkSubwords checks what a checkpoint has.
func (t *Tokenizer) checkSubwords() error {
	if len(t.Words) > 0 {
		return errors.New("words: there are some, although the text has a tokenizer")
	}
	if _, ok := t.Subwords.PaddingID(); !ok {
		return errors.New("tokenizer: the file names no token that short texts are filled with (want one with [PAD] or <pad>)")
	}
	return nil
}

// Knows reports whether a row has a word of the vocabulary.
func (t *Tokenizer) Knows(row []int32) bool {
	if t.Subwords != nil {
		return t.Subwords.Decode(row) != "" // special tokens are left out
	}
	least := int32(1)
	if t.OOV != "" {
		least = 2 // 1 stands for unknown words
	}
	for _, id := range row {
		if id >= least {
			return true
		}
	}
	return false
}
