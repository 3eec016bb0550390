package chat

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// Options are what a template gets for a prompt besides the messages. They are public as dataset.ChatOptions.
type Options struct {
	Tools      string // the definitions of tools in JSON, as in training data
	NoThinking bool   // switches thinking off; see WithThinking
}

// Prompt returns the tokens from which a model generates its answer to messages, a JSON list. Special tokens in a message are read as
// text, unless the message is the assistant's. It fails for an option that has no effect on the template.
func (e Encoder) Prompt(messages []byte, o Options) ([]int32, error) {
	c, err := Parse(Row{Messages: messages})
	if err != nil {
		return nil, err
	}
	return e.PromptOf(c, o)
}

// PromptOf is like Prompt for a chat, which it modifies.
func (e Encoder) PromptOf(c *Chat, o Options) ([]int32, error) {
	encode := e.Tokenizer.Encode
	for i, m := range c.messages {
		if escaped := e.Tokenizer.Escape(c.content(i)); escaped != c.content(i) && c.role(i) != assistant {
			c.messages[i] = c.order.with(m, "content", value.FromString(escaped))
			encode = e.Tokenizer.EncodeEscaped
		}
	}
	if err := e.apply(c, o); err != nil {
		return nil, err
	}
	text, err := e.Text(c, true)
	if err != nil {
		return nil, err
	}
	return encode(nil, text, e.Template == nil), nil
}

// apply gives the chat its tools, and the encoder the template that the options ask for.
func (e *Encoder) apply(c *Chat, o Options) (err error) {
	if o.Tools != "" {
		if !json.Valid([]byte(o.Tools)) {
			return fmt.Errorf("tools: got %s, want a JSON list of objects", diag.Short(o.Tools))
		}
		without := *c
		if err := (reader{c, Keys{Tools: "tools"}}).readTools(value.FromString(o.Tools)); err != nil {
			return err
		}
		if c.tools.IsTrue() && e.samePrompt(c, &without) {
			return errors.New("the model's chat template does not use tools (describe them in the system prompt)")
		}
	}
	if !o.NoThinking {
		return nil
	}
	if e.Template != nil {
		if e.Template, err = e.Template.withoutThinking(); err != nil || ThinkingOf(e.Template.source) == ThinkingOff {
			return err
		}
	}
	return errors.New("thinking cannot be switched off, since the model's chat template has no think block, and does not use enable_thinking")
}

// samePrompt reports whether the template accepts two chats and gives them the same prompt.
func (e Encoder) samePrompt(a, b *Chat) bool {
	textA, errA := e.Text(a, true)
	textB, errB := e.Text(b, true)
	return errA == nil && errB == nil && textA == textB
}
