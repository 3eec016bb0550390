package text

import (
	"cmp"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/format/field"
)

// checkTokenizer rejects Keras Tokenizer options that are set together with a tokenizer file. Padding and Truncating are ignored,
// since their defaults cannot be distinguished from explicit values.
func (o Options) checkTokenizer() error {
	if o.Tokenizer == "" {
		return nil
	}
	d := Default()
	const want = "it unset when tokenizer is set"
	return errors.Join(
		field.Check(o.Lower == d.Lower, "lower", o.Lower, want),
		field.Check(o.Filters == d.Filters, "filters", o.Filters, want),
		field.Check(o.Split == d.Split, "split", o.Split, want),
		field.Check(o.OOV == d.OOV, "oov_token", o.OOV, want),
		field.Check(o.CharLevel == d.CharLevel, "char_level", o.CharLevel, want))
}

// fitSubwords derives the options from the subword tokenizer.
func (t *Tokenizer) fitSubwords(longest int) error {
	if t.MaxLen == 0 {
		t.MaxLen = max(1, min(longest, cmp.Or(t.Subwords.MaxLength(), maxLen)))
	}
	t.Padding, t.Truncating = sideName(t.Subwords.PadsLeft()), sideName(t.Subwords.CutsLeft())
	return t.checkSubwords()
}

// sideName returns the value of Padding or Truncating for a side.
func sideName(left bool) string {
	if left {
		return "pre"
	}
	return "post"
}

// checkSubwords validates a subword tokenizer, such as one loaded from a checkpoint.
func (t *Tokenizer) checkSubwords() error {
	if len(t.Words) > 0 {
		return errors.New("words: must be empty when a tokenizer is set")
	}
	if _, ok := t.Subwords.PaddingID(); !ok {
		return errors.New("tokenizer: the file defines no padding token (such as [PAD] or <pad>)")
	}
	return nil
}

// Knows reports whether a row contains at least one in-vocabulary token.
func (t *Tokenizer) Knows(row []int32) bool {
	if t.Subwords != nil {
		return t.Subwords.Decode(row) != "" // special tokens are left out
	}
	least := int32(1)
	if t.OOV != "" {
		least = 2 // 1 is the out-of-vocabulary id
	}
	return slices.ContainsFunc(row, func(id int32) bool { return id >= least })
}
