package chat

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// Chat is a conversation.
type Chat struct {
	messages []value.Value // maps with the keys role and content, and any others
	answers  int           // the assistant's messages from this index on are answers to train on
	tools    value.Value   // a list, or none
	thinking *bool         // the template's enable_thinking; nil leaves it undefined
	order    keyOrder
	muted    map[int]bool // answers that are only context, by index

	Remarks []diag.Note // what the user should know about the chat; each text continues "chats ..."
	Unused  []string    // keys of the record and of its messages that have no effect
}

// Row holds the JSON text of each field of a sample. A missing field is empty.
type Row struct{ Messages, Prompt, Completion, Tools []byte }

// The roles of messages.
const (
	system    = "system"
	user      = "user"
	assistant = "assistant"
	tool      = "tool"
)

var roles = []string{system, user, assistant, tool, "developer", "ipython"}

// Parse returns the chat of a row that has either messages, or a prompt and a completion. The template gets the messages as they are.
// Inference reads chats in this way, and so did training up to numerics version 4; see [Keys.Read].
func Parse(r Row) (c *Chat, err error) {
	c = &Chat{order: keyOrder{}}
	if c.tools, err = c.order.decode(r.Tools); err != nil || !c.tools.IsNone() && c.tools.Kind() != value.KindSeq {
		return nil, fmt.Errorf("tools: got %s, want a list", diag.Short(string(r.Tools)))
	}
	switch {
	case len(r.Messages) > 0:
		return c, c.add("messages", r.Messages, "")
	case len(r.Prompt) == 0 || len(r.Completion) == 0:
		return nil, errors.New(`want either "messages", or both "prompt" and "completion"`)
	}
	err = c.add("prompt", r.Prompt, user)
	c.answers = len(c.messages)
	return c, cmp.Or(err, c.add("completion", r.Completion, assistant))
}

// add appends the messages of a field. If role is set, the field may also be a string, which is one message with that role.
func (c *Chat) add(field string, text []byte, role string) error {
	v, err := c.order.decode(text)
	if err != nil {
		return fmt.Errorf("%s: %w", field, err)
	}
	if v.Kind() == value.KindString && role != "" {
		c.messages = append(c.messages, value.FromMap(map[string]value.Value{"role": value.FromString(role), "content": v}))
		return nil
	}
	list, _ := v.AsSlice()
	if len(list) == 0 {
		want := `a list of objects with "role" and "content"`
		if role != "" {
			want = "a string or " + want
		}
		return fmt.Errorf("%s: got %s, want %s", field, diag.Short(string(text)), want)
	}
	for i, m := range list {
		switch role, content := m.GetAttr("role"), m.GetAttr("content"); {
		case role.IsUndefined():
			return fmt.Errorf(`%s[%d]: the key "role" is missing from %s`, field, i, c.order.short(m))
		case !slices.Contains(roles, role.String()):
			return fmt.Errorf("%s[%d].role: got %s, want one of %s", field, i, c.order.short(role), strings.Join(roles, ", "))
		case content.Kind() == value.KindString || m.GetAttr("tool_calls").IsTrue():
		case content.IsUndefined():
			return fmt.Errorf(`%s[%d]: the key "content" is missing`, field, i)
		default:
			return fmt.Errorf("%s[%d].content: got %s, want a string", field, i, c.order.short(content))
		}
	}
	c.messages = append(c.messages, list...)
	return nil
}

func (c *Chat) role(i int) string    { return c.messages[i].GetAttr("role").String() }
func (c *Chat) content(i int) string { return c.messages[i].GetAttr("content").String() }

// with returns a copy of the chat in which a key of message i has another text.
func (c *Chat) with(i int, key, text string) *Chat {
	changed := *c
	changed.messages = slices.Clone(c.messages)
	changed.messages[i] = c.order.with(c.messages[i], key, value.FromString(text))
	return &changed
}

// isAnswer reports whether message i is one to train on. A greeting at the start of a chat answers nothing.
func (c *Chat) isAnswer(i int) bool {
	return i >= max(1, c.answers) && c.role(i) == assistant && !c.muted[i]
}

// isEmpty reports whether message i has neither a text nor tool calls.
func (c *Chat) isEmpty(i int) bool {
	return strings.TrimSpace(c.content(i)) == "" && !c.messages[i].GetAttr("tool_calls").IsTrue()
}

// maxMessages limits a chat for training. Finding its answers takes a time that is quadratic in their number.
const maxMessages = 1000

// CheckSize returns an error if the chat has too many messages to train on.
func (c *Chat) CheckSize() error {
	if len(c.messages) > maxMessages {
		return fmt.Errorf("the chat has %d messages, the limit is %d (split it into several chats)", len(c.messages), maxMessages)
	}
	return nil
}

// System returns the system prompt, or "" if there is none.
func (c *Chat) System() string {
	if c.role(0) != system {
		return ""
	}
	return c.content(0)
}

// Last returns the text of the last message, which is the answer in a chat to train on, or "" if it has none.
func (c *Chat) Last() (text string) {
	if n := len(c.messages); n > 0 {
		text, _ = c.messages[n-1].GetAttr("content").AsString()
	}
	return text
}

// remark records something about the chat, once.
func (c *Chat) remark(warning bool, format string, args ...any) {
	if n := (diag.Note{Warning: warning, Text: fmt.Sprintf(format, args...)}); !slices.Contains(c.Remarks, n) {
		c.Remarks = append(c.Remarks, n)
	}
}
