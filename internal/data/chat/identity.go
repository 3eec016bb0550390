package chat

import "github.com/dlnode/dlnode/internal/data/record"

// AppendInputs appends what identifies the chat as a record: its messages, without those of the assistant and, unless withSystem is set,
// without the system prompt.
func (c *Chat) AppendInputs(dst []byte, withSystem bool) []byte {
	for i := range c.messages {
		if role := c.role(i); role != assistant && (withSystem || role != system) {
			dst = record.AppendText(dst, []byte(c.content(i)))
		}
	}
	return dst
}
