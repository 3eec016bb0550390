package chat

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// marker returns a text that no chat contains and that no template changes. It is delimited by characters for private use.
func marker(n int) string { return fmt.Sprintf("\uf8f0%d\uf8f1", n) }

// piece is a part of a chat that must appear in its text once.
type piece struct {
	what   string
	answer int // the message that is pointless without it, or -1
}

func (p piece) isReasoning() bool {
	return p.what == "reasoning" || strings.Contains(p.what, "reasoning_content")
}

// Check adds remarks on what the text of a chat lacks or repeats, and on messages that contain special tokens. It mutes
// answers that are empty, or whose text or tool calls the template drops, since a model would learn to say nothing.
//
// Templates trim and escape texts, and a text may occur in another. So Check renders the chat with a marker in each piece, and counts
// the markers.
func (e Encoder) Check(c *Chat, tokens []string) error {
	for i := range c.messages {
		if c.isAnswer(i) && c.isEmpty(i) {
			c.muted[i] = true
			c.remark(true, "with empty answers, which are not trained on")
		}
		if c.role(i) == user && strings.TrimSpace(c.content(i)) == "" {
			c.remark(true, "with empty prompts")
		}
		if at := slices.IndexFunc(tokens, func(token string) bool { return strings.Contains(c.content(i), token) }); at >= 0 {
			c.remark(true, "whose texts already contain %s, which dlnode adds (remove such tokens from the data)", tokens[at])
		} else if token, at := e.Tokenizer.FindSpecial(c.content(i)); at >= 0 {
			c.remark(true, "whose texts contain the special token %s, which the model does not read as text", token)
		}
	}
	probe, pieces := e.trainedPart(c).marked()
	text, err := e.trainedText(probe)
	if err != nil {
		return err
	}
	for n, p := range pieces {
		switch count := strings.Count(text, marker(n)); {
		case count > 1:
			c.remark(true, "in which the chat template repeats %s", p.what)
		case count == 0 && p.answer >= 0:
			c.muted[p.answer] = true
			c.remark(true, "in which the chat template drops %s, so that these answers are not trained on", p.what)
		case count == 0 && p.isReasoning() && e.Template != nil && ThinkingOf(e.Template.source) == ThinkingOff: // the job drops it, and has its own warning
		case count == 0:
			c.remark(true, "in which the chat template drops %s", p.what)
		}
	}
	return nil
}

// CheckVocabulary adds a remark if a message largely becomes unknown tokens. ids are the tokens of the chat.
func (e Encoder) CheckVocabulary(c *Chat, ids []int32) {
	for i := range c.messages {
		if e.Tokenizer.LargelyUnknown(c.content(i), ids) {
			c.remark(true, "with messages that largely become unknown tokens (use a model for their language)")
		}
	}
}

// marked returns a copy of a chat in which piece n has marker(n).
func (c *Chat) marked() (probe *Chat, pieces []piece) {
	mark := func(what string, answer int) string {
		pieces = append(pieces, piece{what, answer})
		return marker(len(pieces) - 1)
	}
	markFunctions := func(list value.Value, what string, answer int) value.Value {
		all := slices.Clone(list.Iter())
		for i, item := range all {
			if f := item.GetAttr("function"); f.GetAttr("name").IsTrue() {
				all[i] = c.order.with(item, "function", c.order.with(f, "name", value.FromString(f.GetAttr("name").String()+mark(what, answer))))
			}
		}
		return value.FromSlice(all)
	}
	probe = &Chat{tools: c.tools, order: c.order, muted: c.muted}
	if c.tools.IsTrue() {
		probe.tools = markFunctions(c.tools, "the definitions of tools", -1)
	}
	for i, m := range c.messages {
		role, answer := c.role(i), -1
		if c.isAnswer(i) {
			answer = i
		}
		if calls := m.GetAttr("tool_calls"); calls.IsTrue() {
			m = c.order.with(m, "tool_calls", markFunctions(calls, "tool calls", answer))
			answer = -1
		}
		for _, key := range Others(objectOf(m).keys(), "role", "tool_calls") {
			switch text := m.GetAttr(key).String(); {
			case strings.TrimSpace(text) == "", key == "name" && role == tool:
			case key != "content":
				m = c.order.with(m, key, value.FromString(text+mark(fmt.Sprintf("the key %s of %s messages", key, role), -1)))
			default:
				if thought, rest, ok := strings.Cut(text, closeTag); ok && strings.TrimSpace(thought) != openTag {
					text = thought + mark("reasoning", -1) + closeTag + rest
				}
				m = c.order.with(m, key, value.FromString(text+mark("the text of "+role+" messages", answer)))
			}
		}
		probe.messages = append(probe.messages, m)
	}
	return probe, pieces
}
