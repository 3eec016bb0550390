package dataset

import (
	"cmp"

	"github.com/dlnode/dlnode/internal/data/chat"
)

// withThinking returns a copy of w whose chat template follows a choice, and that choice. It is empty if the model does not think.
func (w *Windows) withThinking(choice string) (_ Windows, applied string, err error) {
	own := *w
	if w.Model == nil {
		return own, "", nil
	}
	own.Model = new(*w.Model)
	own.Model.Template, err = chat.WithThinking(w.Model.Template, w.Model.Tokens, choice)
	return own, chat.ThinkingOf(own.Model.Template), err
}

// defaultThinking returns the choice for chats with or without reasoning.
func defaultThinking(reasoning bool) string {
	if reasoning {
		return chat.ThinkingOn
	}
	return chat.ThinkingOff
}

// chooseThinking applies the job's choice, which may be empty, to the template. In an evaluation, a model keeps the choice with which it
// was trained. The chats must have been identified.
func (c *chatWriter) chooseThinking(stated string, evaluated bool) (err error) {
	reasoning := c.reasoning.Load()
	choice := cmp.Or(stated, defaultThinking(reasoning))
	if evaluated && c.text.Model != nil {
		choice = cmp.Or(chat.ThinkingOf(c.text.Model.Template), choice)
	}
	if *c.text, choice, err = c.text.withThinking(choice); err != nil {
		return err
	}
	switch {
	case evaluated:
	case choice == "" && stated == chat.ThinkingOn:
		c.w.Warn("thinking: on has no effect, since the chat template is not that of a model that thinks (remove the field)")
	case choice == chat.ThinkingOff && reasoning:
		c.w.Warn("some answers have reasoning, but the prompts switch thinking off (set thinking: on)")
	case choice == chat.ThinkingOff:
		c.w.Note("thinking is off: the model learns to answer at once, and its exports do not think; to keep that ability, add reasoning to most answers and set thinking: on")
	case choice == chat.ThinkingOn && !reasoning:
		c.w.Warn("thinking is on, but no answer has reasoning, so the model learns to skip it (add reasoning to most answers, or set thinking: off)")
	}
	if choice != "" {
		c.encoder, err = c.text.chatEncoder()
	}
	return err
}
