package chat

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/tokenizer"
)

// Encoder converts chats to tokens. It is safe for concurrent use.
type Encoder struct {
	Tokenizer *tokenizer.Tokenizer
	Template  *Template // nil if the model has none: a chat is then a prompt and a completion in plain text
	EndToken  string    // follows a completion in plain text

	// AsFinished trains on each answer where the finished chat has it, whatever its prompt is. See numerics.FinishedChats.
	AsFinished bool
}

// Span is the range [Lo, Hi) of the tokens of an answer, including the token that ends the turn.
type Span struct{ Lo, Hi int }

// Text returns the text of a chat. If prompt is set, it ends with the start of an answer.
func (e Encoder) Text(c *Chat, prompt bool) (string, error) {
	return e.text(c, len(c.messages), prompt)
}

// Length returns the number of tokens of a chat.
func (e Encoder) Length(c *Chat) (int, error) {
	finished, errFinished := e.Text(c, false)
	trained, errTrained := e.trainedText(c)
	if strings.HasPrefix(finished, trained) { // Encode then also returns what follows the last answer
		trained = finished
	}
	return len(e.tokens(trained)), cmp.Or(errFinished, errTrained)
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

// noLimit is a limit of tokens that no chat reaches.
const noLimit = math.MaxInt

// Encode returns the tokens of a chat and its answers. It omits the answers after the first that extends beyond limit tokens. There
// are none if all answers are muted. It adds a remark to the chat unless each answer follows the tokens from which it would be generated.
func (e Encoder) Encode(c *Chat, limit int) (ids []int32, answers []Span, err error) {
	s, err := e.locate(c, len(c.messages), false, limit)
	if err == nil && s.answers != nil && e.Template != nil && !e.AsFinished {
		s, err = e.afterPrompt(c, s)
	}
	if err != nil {
		return nil, nil, err
	}
	if s.answers == nil && len(c.muted) == 0 {
		return nil, nil, errors.New(`the chat has no answer to train on (want a message with the role "assistant" after the first message)`)
	}
	if !e.AsFinished {
		e.remarkUnserved(c, s.answers)
	}
	for _, a := range s.answers {
		answers = append(answers, a.Span)
	}
	return s.ids, answers, nil
}

// sample is a rendering of the first messages of a chat.
type sample struct {
	messages int
	prompt   bool // it asks for a further answer
	text     string
	ids      []int32
	answers  []located
}

// located is an answer within a sample.
type located struct {
	Span
	message int
	served  bool // the tokens before it are those of its prompt
}

// locate renders the first n messages of a chat, and finds their answers. limit is as in Encode.
//
// An answer starts after what the sample shares with its prompt, and ends where the chat would end without the later messages,
// apart from whitespace. A token that spans the start belongs to the answer.
func (e Encoder) locate(c *Chat, n int, prompt bool, limit int) (sample, error) {
	text, err := e.text(c, n, prompt)
	if err != nil {
		return sample{}, err
	}
	s := sample{messages: n, prompt: prompt, text: text, ids: e.tokens(text)}
	for i := range n {
		if !c.isAnswer(i) {
			continue
		}
		a := located{message: i}
		if a.Lo, a.served, err = e.boundary(c, i, true, s); err == nil {
			a.Hi, _, err = e.boundary(c, i+1, false, s)
		}
		if err == nil && a.Hi <= a.Lo {
			err = errors.New("the answer has no tokens")
		}
		if err != nil {
			return s, fmt.Errorf("message %d: %w", i+1, err)
		}
		s.answers = append(s.answers, a)
		if a.Hi > limit {
			break
		}
	}
	return s, nil
}

// boundary returns how many tokens of a sample belong to the first n messages, and whether these messages alone have the same tokens.
func (e Encoder) boundary(c *Chat, n int, prompt bool, s sample) (same int, exact bool, err error) {
	text, err := e.text(c, n, prompt)
	if err != nil {
		return 0, false, err
	}
	part := e.tokens(trimmed(text, prompt))
	same, rest := e.common(part, s.ids)
	if strings.TrimSpace(rest) == "" || strings.HasPrefix(s.text, trimmed(text, prompt)) { // some templates add a special token only at the end of a chat
		return same, slices.Equal(part, s.ids[:same]), nil
	}
	if text, err = e.rewritten(c, n, prompt, s); err != nil {
		return 0, false, err
	}
	same, _ = e.common(e.tokens(trimmed(text, prompt)), s.ids)
	return same, false, nil
}

// trimmed removes the whitespace after an answer.
func trimmed(text string, prompt bool) string {
	if prompt {
		return text
	}
	return strings.TrimRight(text, " \n")
}

// common returns how many tokens of part start ids, and the text of the others without special tokens.
func (e Encoder) common(part, ids []int32) (same int, rest string) {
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

// rewritten returns the part of a sample's text that belongs to the first n messages, for a template that changes earlier turns when a
// message is added, as that of Qwen3 removes their reasoning. It appends a marker to the last of these messages that the template
// prints. What follows the marker in both the short and the whole chat is the end of that part.
func (e Encoder) rewritten(c *Chat, n int, prompt bool, s sample) (string, error) {
	for i := n - 1; i >= 0 && e.Template != nil && !e.Template.Approximate; i-- {
		probe := c.with(i, "content", c.content(i)+marker(0))
		short, errShort := e.text(probe, n, prompt)
		long, errLong := e.text(probe, s.messages, s.prompt)
		if err := cmp.Or(errShort, errLong); err != nil {
			return "", err
		}
		a, b := strings.Split(short, marker(0)), strings.Split(long, marker(0))
		if len(a) != 2 || len(b) != 2 {
			continue
		}
		same := commonPrefix([]byte(a[1]), []byte(b[1]))
		if part, ok := strings.CutSuffix(s.text, b[1][same:]); ok && (i == n-1 || same == len(a[1])) {
			return part, nil
		}
		break
	}
	return "", errors.New("cannot find the answer, because the chat template changes the text of a chat when a message is added")
}

// text is like Template.Render, but also for a model without a template. Training and generation take every prompt from it.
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
