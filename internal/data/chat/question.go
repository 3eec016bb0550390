package chat

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// ErrNoPrompts is matched by the error for records in which [Keys.Questions] finds nothing to answer.
var ErrNoPrompts = errors.New("no column holds messages or prompts")

// Questions returns a function like [Keys.Read] for records that a model is to answer. Their last answer is optional, and is not part of
// the chat. Without the usual keys, the prompt is a text, or the only field.
//
// It gives each record a completion that replaces its own answer, reads it as for training, and removes that completion.
func (k Keys) Questions(header []string) (func(fields [][]byte) (*Chat, error), error) {
	const placeholder = "\x00"
	if answered, err := k.Resolve(header); err == nil {
		k = answered
	}
	k.Completion = placeholder
	completed := append(slices.Clip(header), placeholder)
	k, err := k.Resolve(completed)
	if errors.Is(err, ErrNoChats) {
		text := TextKey(header)
		if text == "" && len(header) != 1 {
			return nil, fmt.Errorf("%w: the columns are %s", ErrNoPrompts, diag.List(header))
		}
		k.Prompt = []string{cmp.Or(text, header[0])}
	} else if err != nil {
		return nil, err
	}
	return func(fields [][]byte) (*Chat, error) {
		c, err := k.Read(completed, append(slices.Clip(fields), []byte(`"answer"`)))
		if err != nil {
			return nil, err
		}
		c.messages = c.messages[:len(c.messages)-1]
		if len(c.messages) == 0 {
			return nil, errors.New("the chat has no message to answer")
		}
		return c, nil
	}, nil
}
