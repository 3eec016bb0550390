package samples

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/engine/inference"
)

// promptEncoder returns the encoder of a language model for rows with a header. A model that was last trained on a corpus continues
// texts, even if it has a chat template.
func (r *Reader) promptEncoder(header []string, column string) (dataset.PromptEncoder, error) {
	w := *r.Preprocessing.Preprocess.Windows
	if trait.Of(r.Job.Data).Samples == trait.Corpus && w.Model != nil {
		w.Model = new(*w.Model)
		w.Model.Template = ""
	}
	if column != "" {
		at, err := match.Columns(header, false, column)
		if err != nil {
			return nil, fmt.Errorf("FileOptions.Column: %w", err)
		}
		column = header[at[0]]
	}
	encode, err := w.PromptEncoder(header, column, r.Chat)
	if errors.Is(err, chat.ErrNoPrompts) {
		err = fmt.Errorf("%w (set FileOptions.Column to the name of the prompt column)", err)
	}
	return func(fields []string) ([]int32, error) {
		ids, err := encode(fields)
		return ids, cmp.Or(err, inference.CheckPrompt(&w, ids))
	}, err
}

// promptFiller returns the filler of a language model, for JSON fields that begin with those of a header.
func (r *Reader) promptFiller(header []string) (filler, error) {
	if len(header) == 1 && len(r.Keep) > 0 { // a kept column is the prompt only if it would also be beside another one
		if _, err := r.promptEncoder([]string{header[0], ""}, r.Column); errors.Is(err, chat.ErrNoPrompts) {
			return nil, fmt.Errorf("%w: the only column, %q, is in FileOptions.Keep (if it is the prompt, also set FileOptions.Column)", chat.ErrNoPrompts, header[0])
		}
	}
	encode, err := r.promptEncoder(header, r.Column)
	texts := make([]string, len(header))
	return func(s Sample, fields [][]byte) Sample {
		for i := range texts {
			texts[i] = string(fields[i])
		}
		return s.prompted(encode(texts))
	}, err
}

// textPrompt returns the tokens of a prompt that is a line or a whole file.
func (r *Reader) textPrompt(content []byte) ([]int32, error) {
	text, err := source.DecodeText(content, "")
	if err == nil && r.encodeText == nil {
		r.encodeText, err = r.promptEncoder([]string{"prompt"}, "prompt")
	}
	if err != nil {
		return nil, err
	}
	field, _ := json.Marshal(text) // can't fail for a string
	return r.encodeText([]string{string(field)})
}

// prompted returns s with a prompt, or with the reason why it has none.
func (s Sample) prompted(ids []int32, err error) Sample {
	if err != nil {
		return s.failed(err)
	}
	s.Prompt = ids
	return s
}
