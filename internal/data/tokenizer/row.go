package tokenizer

import (
	"fmt"
	"sync"
)

// paddingTokens are the padding tokens of published models. Causal language models have none, and use the end-of-text token.
var paddingTokens = []string{"[PAD]", "<pad>", "<|pad|>", "<|endoftext|>"}

// PaddingID returns the id of the padding token, or false if the file defines none.
func (t *Tokenizer) PaddingID() (int32, bool) {
	if p := t.file.Padding; p != nil {
		if _, there := t.Token(p.ID); there {
			return p.ID, true
		}
	}
	for _, token := range paddingTokens {
		if id, there := t.ID(token); there {
			return id, true
		}
	}
	return 0, false
}

// MaxLength returns the maximum sequence length including special tokens, or 0 if the file sets none.
func (t *Tokenizer) MaxLength() int {
	if t.file.Truncation == nil {
		return 0
	}
	return t.file.Truncation.MaxLength
}

// PadsLeft reports whether short sequences are padded on the left.
func (t *Tokenizer) PadsLeft() bool {
	return t.file.Padding != nil && t.file.Padding.Direction == "Left"
}

// CutsLeft reports whether long sequences are truncated on the left.
func (t *Tokenizer) CutsLeft() bool {
	return t.file.Truncation != nil && t.file.Truncation.Direction == "Left"
}

// Row fills row with the ids of a text and its special tokens, truncating or padding to fit.
func (t *Tokenizer) Row(row []int32, text string) {
	ids := t.Encode(nil, text, false)
	if over := len(t.before) + len(ids) + len(t.after) - len(row); over > 0 {
		over = min(over, len(ids))
		if t.CutsLeft() {
			ids = ids[over:]
		} else {
			ids = ids[:len(ids)-over]
		}
	}
	padding, _ := t.PaddingID()
	for i := range row {
		row[i] = padding
	}
	if length := len(t.before) + len(ids) + len(t.after); t.PadsLeft() && length < len(row) {
		row = row[len(row)-length:]
	}
	for _, part := range [][]int32{t.before, ids, t.after} {
		row = row[copy(row, part):]
	}
}

// Affixes returns the special tokens before and after a text. They must not be modified.
func (t *Tokenizer) Affixes() (before, after []int32) { return t.before, t.after }

// RowLength returns the number of ids of a text, including special tokens.
func (t *Tokenizer) RowLength(text string) int { return len(t.Encode(nil, text, true)) }

// ForRows returns a copy of the tokenizer whose file sets the sequence length n, so that Hugging Face truncates and pads as
// [Tokenizer.Row] does for rows of n ids.
func (t *Tokenizer) ForRows(n int) *Tokenizer {
	id, _ := t.PaddingID()
	token, _ := t.Token(id)
	sized := *t
	sized.file.Truncation = &truncation{Direction: direction(t.CutsLeft()), MaxLength: n, Strategy: "LongestFirst"}
	sized.file.Padding = &padding{Strategy: fmt.Appendf(nil, `{"Fixed":%d}`, n), Direction: direction(t.PadsLeft()), ID: id, Token: token}
	sized.written = sync.OnceValues(func() ([]byte, error) { return encoded(sized.file) })
	return &sized
}

// direction returns the name of a side in a tokenizer file.
func direction(left bool) string {
	if left {
		return "Left"
	}
	return "Right"
}
