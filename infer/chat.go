package infer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"slices"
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
// If all training chats had the same system prompt, it is added to a chat that has none.
func (m *Model) Chat(ctx context.Context, messages []Message, s Sampling) (string, error) {
	return collect(m.StreamChat(ctx, messages, s))
}

// StreamChat is like [Model.Chat], but yields the answer piece by piece as it is generated. An error ends the iteration.
func (m *Model) StreamChat(ctx context.Context, messages []Message, s Sampling) iter.Seq2[string, error] {
	ids, err := m.chatTokens(messages)
	return m.stream(ctx, ids, err, s)
}

// ChatTo is like [Model.Chat], but writes the answer to w as it is generated, and returns why it ended.
func (m *Model) ChatTo(ctx context.Context, w io.Writer, messages []Message, s Sampling) (FinishReason, error) {
	ids, err := m.chatTokens(messages)
	if err != nil {
		return "", err
	}
	return m.write(ctx, w, ids, s)
}

// CheckChat returns a warning if a chat exceeds the model's sequence length, and an error if the chat template rejects it. The error
// matches [ErrIncompatible] if the model is not a language model.
func (m *Model) CheckChat(messages []Message) (warnings []string, err error) {
	ids, err := m.chatTokens(messages)
	if err == nil && len(ids) > m.preprocess().Windows.Length {
		warnings = append(warnings, fmt.Sprintf("the chat has %d tokens, but the model reads only the last %d (sequence_length)", len(ids), m.preprocess().Windows.Length))
	}
	return warnings, err
}

func (m *Model) chatTokens(messages []Message) ([]int32, error) {
	w, err := m.language()
	if err != nil {
		return nil, err
	}
	instructs := func(m Message) bool { return m.Role == "system" || m.Role == "developer" }
	if w.Model != nil && w.Model.System != "" && !slices.ContainsFunc(messages, instructs) {
		messages = append([]Message{{"system", w.Model.System}}, messages...)
	}
	text, err := json.Marshal(messages)
	if err != nil {
		return nil, err
	}
	return w.Ask(text)
}
