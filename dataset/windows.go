package dataset

import (
	"errors"

	"github.com/dlnode/dlnode/dataset/tokenizer"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Windows is how a text becomes the samples of a language model.
type Windows struct {
	Tokenizer *tokenizer.Tokenizer `json:"tokenizer"`
	Length    int                  `json:"length"`              // tokens of a sample
	EndToken  string               `json:"end_token,omitempty"` // of each file; "" if there is none
}

// End returns the token that ends a text, if there is one.
func (w *Windows) End() (id int32, ok bool) {
	if w.EndToken == "" {
		return 0, false
	}
	return w.Tokenizer.ID(w.EndToken)
}

// MayHave reports whether a text can have a token. Only the one for padding is in none, unless it also ends them.
func (w *Windows) MayHave(id int32) bool {
	padding, ok := w.Tokenizer.PaddingID()
	end, ends := w.End()
	return !ok || id != padding || ends && id == end
}

// Read returns a text as a model reads it, without what has no token.
func (w *Windows) Read(text string) string {
	return w.Tokenizer.Decode(w.Tokenizer.Encode(nil, text, false))
}

// Text returns the text of tokens, as samples have them.
func (w *Windows) Text(x []float32) string {
	ids := make([]int32, len(x))
	for i, id := range x {
		ids[i] = int32(id)
	}
	return w.Tokenizer.Decode(ids)
}

// Begin returns the tokens of a text that is to be continued. An empty one begins as a file or a line does, or a word in texts without
// line ends.
func (w *Windows) Begin(text string) []int32 {
	if text != "" {
		return w.Tokenizer.Encode(nil, text, false)
	}
	if end, ok := w.End(); ok {
		return []int32{end}
	}
	if line := w.Tokenizer.Encode(nil, "\n", false); len(line) > 0 {
		return line
	}
	return w.Tokenizer.Encode(nil, " ", false)
}

func (w *Windows) validate() error {
	if w.Tokenizer == nil {
		return errors.New("windows: the tokenizer is missing")
	}
	if _, ok := w.End(); !ok && w.EndToken != "" {
		return field.Within("windows", field.Check(false, "end_token", w.EndToken, "a token of the tokenizer"))
	}
	return field.Within("windows", field.Between("length", w.Length, 1, maxSequence))
}
