package chat

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"

	"github.com/dlnode/dlnode/dataset/tokenizer"
)

// Encoder converts chats to tokens. It is safe for concurrent use.
type Encoder struct {
	Tokenizer *tokenizer.Tokenizer
	Template  *Template // nil if the model has none: a chat is then a prompt and a completion in plain text
	EndToken  string    // follows a completion in plain text
}

// Span is the range [Lo, Hi) of the tokens of an answer, including the token that ends the turn.
type Span struct{ Lo, Hi int }

// Text returns the text of a chat. If prompt is set, it ends with the start of an answer.
func (e Encoder) Text(c *Chat, prompt bool) (string, error) {
	return e.text(c, len(c.messages), prompt)
}

// Length returns the number of tokens of a chat.
func (e Encoder) Length(c *Chat) (int, error) {
	text, err := e.Text(c, false)
	return len(e.tokens(text)), err
}

// Markup returns the special tokens that are added to a question and its answer, in ascending order. There are none if the template
// rejects so simple a chat.
func (e Encoder) Markup() (added []int32) {
	c, _ := Parse(Row{Prompt: []byte(`"a"`), Completion: []byte(`"b"`)}) // the row is valid
	ids, _, _ := e.Encode(c, 0)
	for _, token := range e.Tokenizer.Special() {
		if id, _ := e.Tokenizer.ID(token); slices.Contains(ids, id) {
			added = append(added, id)
		}
	}
	slices.Sort(added)
	return added
}

// Encode returns the tokens of a chat and its answers. It omits the answers after the first that extends beyond limit tokens. There
// are none if all answers are muted.
//
// An answer starts after the prompt from which it would be generated, and ends where the chat would end without the later messages,
// apart from whitespace. A token that spans the start belongs to the answer.
func (e Encoder) Encode(c *Chat, limit int) (ids []int32, answers []Span, err error) {
	whole, err := e.text(c, len(c.messages), false)
	if err != nil {
		return nil, nil, err
	}
	ids = e.tokens(whole)
	for i := range c.messages {
		if !c.isAnswer(i) {
			continue
		}
		var a Span
		if a.Lo, err = e.boundary(c, i, true, whole, ids); err == nil {
			a.Hi, err = e.boundary(c, i+1, false, whole, ids)
		}
		if err == nil && a.Hi <= a.Lo {
			err = errors.New("the answer has no tokens")
		}
		if err != nil {
			return nil, nil, fmt.Errorf("message %d: %w", i+1, err)
		}
		answers = append(answers, a)
		if a.Hi > limit {
			break
		}
	}
	if answers == nil && len(c.muted) == 0 {
		return nil, nil, errors.New(`the chat has no answer to train on (want a message with the role "assistant" after the first message)`)
	}
	return ids, answers, nil
}

// boundary returns how many tokens of the whole chat belong to its first n messages.
func (e Encoder) boundary(c *Chat, n int, prompt bool, whole string, ids []int32) (int, error) {
	text, err := e.text(c, n, prompt)
	if err != nil {
		return 0, err
	}
	same, rest := e.common(trimmed(text, prompt), ids)
	if strings.TrimSpace(rest) == "" || strings.HasPrefix(whole, trimmed(text, prompt)) { // some templates add a special token only at the end of a chat
		return same, nil
	}
	if text, err = e.rewritten(c, n, prompt, whole); err != nil {
		return 0, err
	}
	same, _ = e.common(trimmed(text, prompt), ids)
	return same, nil
}

// trimmed removes the whitespace after an answer.
func trimmed(text string, prompt bool) string {
	if prompt {
		return text
	}
	return strings.TrimRight(text, " \n")
}

// common returns how many tokens of a text start ids, and the text of the others without special tokens.
func (e Encoder) common(text string, ids []int32) (same int, rest string) {
	part := e.tokens(text)
	same = commonPrefix(part, ids)
	rest = e.Tokenizer.Decode(part[same:])
	// Whitespace at the end of a text may be split in another way once a word follows.
	for from := same; e.Template != nil && !e.Template.Approximate && strings.TrimSpace(rest) == "" && same < len(ids); same++ {
		if more := e.Tokenizer.DecodeAll(ids[from : same+1]); more == "" || !strings.HasPrefix(rest, more) {
			break
		}
	}
	return same, rest
}

func commonPrefix[T comparable](a, b []T) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// rewritten returns the part of the whole text that belongs to the first n messages, for a template that changes earlier turns when a
// message is added, as that of Qwen3 removes their reasoning. It appends a marker to the last of these messages that the template
// prints. What follows the marker in both the short and the whole chat is the end of that part.
func (e Encoder) rewritten(c *Chat, n int, prompt bool, whole string) (string, error) {
	for i := n - 1; i >= 0 && e.Template != nil && !e.Template.Approximate; i-- {
		probe := *c
		probe.messages = slices.Clone(c.messages)
		probe.messages[i] = c.order.with(c.messages[i], "content", value.FromString(c.content(i)+marker(0)))
		short, errShort := e.text(&probe, n, prompt)
		long, errLong := e.Text(&probe, false)
		if err := cmp.Or(errShort, errLong); err != nil {
			return "", err
		}
		a, b := strings.Split(short, marker(0)), strings.Split(long, marker(0))
		if len(a) != 2 || len(b) != 2 {
			continue
		}
		same := commonPrefix([]byte(a[1]), []byte(b[1]))
		if part, ok := strings.CutSuffix(whole, b[1][same:]); ok && (i == n-1 || same == len(a[1])) {
			return part, nil
		}
		break
	}
	return "", errors.New("cannot find the answer, because the chat template changes the text of a chat when a message is added")
}

// text is like Template.Render, but also for a model without a template.
func (e Encoder) text(c *Chat, n int, prompt bool) (string, error) {
	switch {
	case e.Template != nil:
		return e.Template.Render(c, n, prompt)
	case n == 1 && c.role(0) == user:
		return c.content(0), nil
	case len(c.messages) == 2 && n == 2 && c.role(0) == user && c.role(1) == assistant:
		return c.content(0) + c.content(1) + e.EndToken, nil
	}
	return "", errors.New("the model has no chat template, so it accepts only a prompt and its completion, without other messages")
}

// tokens tokenizes a text. A template writes special tokens such as the start of the text itself.
func (e Encoder) tokens(text string) []int32 { return e.Tokenizer.Encode(nil, text, e.Template == nil) }
