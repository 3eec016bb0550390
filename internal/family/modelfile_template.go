package family

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/chat"
)

// layout holds the texts that a chat template puts around the messages of a prompt:
//
//	beforeOnly USER afterLast
//	beforeFirst USER beforeAnswer ASSISTANT { beforeNext USER beforeAnswer ASSISTANT } beforeLast USER afterLast
//
// A system prompt appears within these texts, as systemPlaceholder.
type layout [afterLast + 1]string

const (
	beforeOnly = iota
	beforeFirst
	beforeAnswer
	beforeNext
	beforeLast
	afterLast
)

// The contents of the messages from which a layout is derived.
const placeholder, systemPlaceholder = "Placeholder7f3a", "System7f3a"

var errMessageOrder = errors.New("the chat template does not write each message once, in order")

// textsAround returns the texts around the questions and answers of a prompt.
func textsAround(w *dataset.Windows, system bool, answers int) ([]string, error) {
	var list []map[string]string
	if system {
		list = append(list, map[string]string{"role": "system", "content": systemPlaceholder})
	}
	roles := append(slices.Repeat([]string{"user", "assistant"}, answers), "user")
	for i, role := range roles {
		list = append(list, map[string]string{"role": role, "content": placeholder + strconv.Itoa(i)})
	}
	messages, _ := json.Marshal(list) // can't fail for strings
	text, err := w.Render(messages, true)
	texts := strings.Split(text, placeholder)
	if err != nil || len(texts) != len(roles)+1 {
		return nil, cmp.Or(err, errMessageOrder)
	}
	for i := range roles {
		var inOrder bool
		if texts[i+1], inOrder = strings.CutPrefix(texts[i+1], strconv.Itoa(i)); !inOrder {
			return nil, errMessageOrder
		}
	}
	return texts, nil
}

// layoutOf derives the layout of chats with or without a system message. It fails unless the layout predicts prompts of any length.
func layoutOf(w *dataset.Windows, system bool) (l layout, err error) {
	var t [4][]string // by the number of answers
	for answers := range t {
		if t[answers], err = textsAround(w, system, answers); err != nil {
			return l, err
		}
	}
	l = layout{beforeOnly: t[0][0], afterLast: t[0][1], beforeFirst: t[2][0], beforeAnswer: t[2][1], beforeNext: t[2][2], beforeLast: t[2][4]}
	for earlier, got := range t[1:] {
		middle := slices.Repeat([]string{l[beforeAnswer], l[beforeNext]}, earlier)
		if !slices.Equal(got, slices.Concat([]string{l[beforeFirst]}, middle, []string{l[beforeAnswer], l[beforeLast], l[afterLast]})) {
			return l, errors.New("the text that the chat template puts around a message depends on its position")
		}
	}
	return l, nil
}

// ollamaTemplate returns the chat template in the language of text/template. A chat that ends with an answer continues that answer.
// w.Length is 0 for a published model.
func ollamaTemplate(w *dataset.Windows) (_ string, warnings []string, err error) {
	quiet := *w
	quiet.Model = new(*w.Model)
	if quiet.Model.Template, err = chat.WithThinking(w.Model.Template, w.Model.Tokens, chat.ThinkingOff); err != nil {
		return "", nil, err
	}
	// A run without a choice of thinking may never close a think block, and Ollama would then take its whole answer for reasoning.
	if trained := w.Length > 0; trained && chat.ThinkingOf(w.Model.Template) == "" && chat.ThinkingOf(quiet.Model.Template) != "" {
		quiet = *w
		warnings = []string{"warning: the run has no choice of thinking, so Ollama before 0.30 can neither switch thinking off nor separate it from the answer, " +
			"and other servers may take the answer for reasoning (train a new run on chats)"}
	}
	usual, errUsual := actionsOf(w)
	off, errOff := actionsOf(&quiet)
	if err := cmp.Or(errUsual, errOff); err != nil {
		return "", nil, err
	}
	l, tags := eitherLayout("and $.IsThinkSet (not $.Think)", off, usual), ""
	if off != usual { // Ollama separates the reasoning from an answer by the texts around this field
		tags = `{{ if false }}<think>{{ .Thinking }}</think>{{ end }}`
	}
	return either("le (len .Messages) 2", l[beforeOnly], l[beforeFirst]) + `{{ $last := "" }}{{ range $i, $_ := .Messages }}` +
		`{{ if eq .Role "user" }}{{ if $last }}` + either("eq (len (slice $.Messages $i)) 1", l[beforeLast], l[beforeNext]) + `{{ end }}` +
		`{{ .Content }}{{ $last = .Role }}` +
		`{{ else if eq .Role "assistant" }}` + l[beforeAnswer] + tags + `{{ .Content }}{{ $last = .Role }}{{ end }}{{ end }}` +
		`{{ if eq $last "user" }}` + l[afterLast] + `{{ end }}`, warnings, nil
}

// actionsOf returns the layout of a chat template as parts of a text/template, which insert the system prompt of a request.
func actionsOf(w *dataset.Windows) (layout, error) {
	plain, err := layoutOf(w, false)
	withSystem := plain
	if _, rejected := textsAround(w, true, 0); err == nil && rejected == nil {
		withSystem, err = layoutOf(w, true)
	}
	start, prompted := startToken(w)
	for _, l := range []*layout{&plain, &withSystem} {
		if prompted { // Ollama adds the token to every prompt
			l[beforeOnly], l[beforeFirst] = strings.TrimPrefix(l[beforeOnly], start), strings.TrimPrefix(l[beforeFirst], start)
		}
		for i, text := range l {
			parts := strings.Split(text, systemPlaceholder)
			for k, part := range parts {
				parts[k] = literal(part)
			}
			l[i] = strings.Join(parts, "{{ $.System }}")
		}
	}
	return eitherLayout("$.System", withSystem, plain), err
}

// either returns the part of a template that is a if a condition holds, and otherwise b.
func either(condition, a, b string) string {
	if a == b {
		return a
	}
	return "{{ if " + condition + " }}" + a + "{{ else }}" + b + "{{ end }}"
}

func eitherLayout(condition string, a, b layout) (l layout) {
	for i := range l {
		l[i] = either(condition, a[i], b[i])
	}
	return l
}

// literal returns the part of a template that writes a text.
func literal(text string) string {
	if quotable(text) && !strings.Contains(text, "{") {
		return text
	}
	return "{{ " + strconv.Quote(text) + " }}"
}
