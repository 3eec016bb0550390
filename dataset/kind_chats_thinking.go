package dataset

import (
	"cmp"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/data/chat"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// withThinking returns a copy of w whose chat template follows a choice, and that choice. It is empty if the model does not think.
func (w *Windows) withThinking(choice string) (_ Windows, applied string, err error) {
	own := *w
	if w.Model == nil {
		return own, "", nil
	}
	own.Model = new(*w.Model)
	own.Model.Template, err = chat.WithThinking(w.Model.Template, w.Model.Tokens, choice)
	return own, own.thinking(), err
}

// thinking returns the choice that the chat template follows, or "".
func (w *Windows) thinking() string {
	return chat.ThinkingOf(cmp.Or(w.Model, &LanguageSettings{}).Template)
}

// reasoningCount counts chats, and those of them that have reasoning. It is safe for concurrent use.
type reasoningCount struct{ chats, reasoning atomic.Int64 }

func (n *reasoningCount) add(c *chat.Chat) {
	n.chats.Add(1)
	if c.HasReasoning() {
		n.reasoning.Add(1)
	}
}

// defaultThinking returns the choice that suits most of the chats.
func (n *reasoningCount) defaultThinking() string {
	if 2*n.reasoning.Load() > n.chats.Load() {
		return chat.ThinkingOn
	}
	return chat.ThinkingOff
}

// chooseThinking applies the job's choice, which may be empty, to the template. In an evaluation, a model keeps the choice with which it
// was trained. The chats must have been identified.
func (c *chatWriter) chooseThinking(stated string, evaluated bool) (err error) {
	reasoning, chats := c.count.reasoning.Load(), c.count.chats.Load()
	choice := cmp.Or(stated, c.count.defaultThinking())
	if evaluated {
		choice = cmp.Or(c.text.thinking(), choice)
	}
	if *c.text, choice, err = c.text.withThinking(choice); err != nil {
		return err
	}
	switch {
	case evaluated:
	case choice == "" && stated != "":
		c.w.Warn("thinking: %s has no effect, since the chat template has no switch for it that dlnode knows (remove the field)", stated)
	case choice == chat.ThinkingOff && reasoning > 0:
		c.w.Warn("%d of %d chats have reasoning, but the prompts switch thinking off (to train on it, set thinking: on under data.chats)", reasoning, chats)
	case choice == chat.ThinkingOff:
		c.w.NoteOn(diag.OnPrompts, "thinking is off: the model learns to answer at once, and its exports do not think; to keep that ability, add reasoning to most answers and set thinking: on")
	case choice == chat.ThinkingOn && reasoning == 0:
		c.w.Warn("thinking is on, but no answer has reasoning, so the model learns to skip it (add reasoning to most answers, or set thinking: off)")
	case choice == chat.ThinkingOn && reasoning < chats:
		c.w.NoteOn(diag.OnPrompts, "thinking is on; %d of %d chats have no reasoning, and teach the model to skip it", chats-reasoning, chats)
	}
	if choice != "" {
		c.encoder, err = c.text.chatEncoder()
	}
	return err
}
