package infer

import (
	"context"
	"encoding/json"
	"io"
	"iter"

	"github.com/dlnode/dlnode/dataset"
)

// Message is one turn of a chat.
type Message struct {
	Role    string `json:"role"` // "system", "user" or "assistant"
	Content string `json:"content"`
}

// Chat returns a language model's answer to a chat, which it formats with the model's chat template. A model without a template accepts
// a single message from the user, and continues it as plain text. The answer ends at the end of the model's turn, or after s.MaxTokens
// tokens. If ctx is done first, Chat returns the text so far with the error.
//
// If nearly all training chats had the same system prompt, it is added to a chat that does not start with one. Special tokens in a
// message are read as text, unless it is the assistant's. To offer tools or to switch thinking off, use [Model.With].
func (m *Model) Chat(ctx context.Context, messages []Message, s Sampling) (string, error) {
	return m.answering(messages).text(ctx, s)
}

// StreamChat is like [Model.Chat], but yields the answer piece by piece as it is generated. An error ends the iteration.
func (m *Model) StreamChat(ctx context.Context, messages []Message, s Sampling) iter.Seq2[string, error] {
	return m.answering(messages).stream(ctx, s)
}

// ChatTo is like [Model.Chat], but writes the answer to w as it is generated, and returns why it ended.
func (m *Model) ChatTo(ctx context.Context, w io.Writer, messages []Message, s Sampling) (FinishReason, error) {
	return m.answering(messages).write(ctx, w, s)
}

// CheckChat returns a warning if a chat exceeds the model's context window, and an error if the chat template rejects it. The error
// matches [ErrIncompatible] if the model is not a language model.
func (m *Model) CheckChat(messages []Message) (warnings []string, err error) {
	r := m.answering(messages)
	return m.checkLength("chat", r.ids), r.invalid
}

func (m *Model) answering(messages []Message) request {
	w, err := m.language()
	if err != nil {
		return request{invalid: err}
	}
	text, _ := json.Marshal(messages) // can't fail for strings
	ids, err := w.AskWith(text, dataset.ChatOptions{Tools: m.options.Tools, NoThinking: m.options.NoThinking})
	return request{m, ids, err}
}
