package chat

import "github.com/dlnode/dlnode/internal/data/record"

// AppendInputs appends what identifies the chat as a record: its messages, without those of the assistant.
func (c *Chat) AppendInputs(dst []byte) []byte {
	for i := range c.messages {
		if c.role(i) != assistant {
			dst = record.AppendText(dst, []byte(c.content(i)))
		}
	}
	return dst
}
