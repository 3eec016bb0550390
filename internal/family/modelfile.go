package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// addModelfile adds the Modelfile to an export. If the one in dir differs, the user may have edited it, so it adds that under a new name.
func addModelfile(all contents, dir string, w *dataset.Windows, context int) (notes []string, err error) {
	text, notes := modelfile(w, context)
	all[modelfileName] = strings.NewReader(text)
	old, err := os.ReadFile(filepath.Join(dir, modelfileName))
	for name, n := oldModelfile, 2; err == nil && string(old) != text; name, n = fmt.Sprint(oldModelfile, n), n+1 {
		if _, err = os.Lstat(filepath.Join(dir, name)); err != nil {
			all[name], notes = bytes.NewReader(old), append(notes, "the previous Modelfile differs from the new one, and is kept as "+filepath.Join(dir, name))
		}
	}
	return notes, files.IgnoreMissing(err)
}

// modelfile returns the Modelfile with which Ollama prompts a chat model, samples and stops as dlnode generate does. The warnings say
// where it falls short of that.
func modelfile(w *dataset.Windows, context int) (text string, warnings []string) {
	var b strings.Builder
	b.WriteString("# Usage: ollama create NAME -f Modelfile\n# For the same tokens as in training, convert this directory with llama.cpp, and replace the dot with the path of the GGUF file.\nFROM .\n")
	stops := w.Ends()
	if l, err := layoutOf(w); err != nil {
		warnings = append(warnings, fmt.Sprintf("warning: the Modelfile has no TEMPLATE, so add one before you use Ollama: %v", err))
	} else {
		if after := w.Tokenizer.Encode(nil, strings.TrimSpace(l.afterAnswer), false); len(after) > 0 && !slices.Contains(stops, after[0]) {
			if token, _ := w.Tokenizer.Token(after[0]); slices.Contains(w.Tokenizer.Special(), token) {
				stops = append(stops, after[0])
			}
		}
		if bos, _, _ := affixes(w.Tokenizer); bos { // Ollama adds the token to every prompt
			token, _ := w.Tokenizer.Token(w.Tokenizer.Encode(nil, "", true)[0])
			if !strings.HasPrefix(l.start, token) {
				warnings = append(warnings, fmt.Sprintf("warning: Ollama and llama.cpp begin each prompt with %s, which the chat template does not", token))
			}
			l.start, l.beforeSystem = strings.TrimPrefix(l.start, token), strings.TrimPrefix(l.beforeSystem, token)
		}
		if system := w.Model.System; system != "" && quotable(system) { // the template also has it, as its default
			fmt.Fprintf(&b, "SYSTEM \"\"\"%s\"\"\"\n", system)
		}
		fmt.Fprintf(&b, "TEMPLATE \"\"\"%s\"\"\"\n", l.template())
	}
	for _, id := range stops {
		token, _ := w.Tokenizer.Token(id)
		fmt.Fprintf(&b, "PARAMETER stop \"%s\"\n", token)
	}
	temperature, k, p := any(0), any(50), any(1) // the defaults of transformers, which Ollama's differ from
	if g := w.Model.Generation; g["do_sample"] == true {
		temperature, k, p = cmp.Or[any](g["temperature"], 1), cmp.Or(g["top_k"], k), cmp.Or(g["top_p"], p)
	}
	fmt.Fprintf(&b, "PARAMETER temperature %v\nPARAMETER top_k %v\nPARAMETER top_p %v\nPARAMETER repeat_penalty 1\n", temperature, k, p)
	if w.Length > ollamaContext {
		fmt.Fprintf(&b, "PARAMETER num_ctx %d\n", w.Length)
	}
	if context > max(w.Length, ollamaContext) {
		fmt.Fprintf(&b, "# Ollama truncates a chat to num_ctx tokens, and allocates memory for all of them. The model allows:\n# PARAMETER num_ctx %d\n", context)
	}
	return b.String(), warnings
}

// ollamaContext is the smallest default of Ollama's context length, in tokens.
const ollamaContext = 4096

// layout holds the texts that a chat template puts around the messages of a prompt:
//
//	(beforeSystem SYSTEM afterSystem | start) USER { beforeAnswer ASSISTANT afterAnswer USER } end
type layout struct {
	hasSystem                                                        bool // false if the template rejects or drops a system message
	beforeSystem, afterSystem, start, beforeAnswer, afterAnswer, end string
}

// layoutOf derives the layout of a chat template from prompts in which each message is a placeholder. It fails unless the layout also
// predicts the prompts of shorter and longer chats.
func layoutOf(w *dataset.Windows) (l layout, err error) {
	const placeholder = "Placeholder7f3a"
	// around returns the texts around the messages of a chat with some answers.
	around := func(system bool, answers int) ([]string, error) {
		roles := append(slices.Repeat([]string{"user", "assistant"}, answers), "user")
		if system {
			roles = slices.Insert(roles, 0, "system")
		}
		var chat []map[string]string
		for i, role := range roles {
			chat = append(chat, map[string]string{"role": role, "content": placeholder + strconv.Itoa(i)})
		}
		messages, _ := json.Marshal(chat) // can't fail for strings
		text, err := w.Render(messages, true)
		texts := strings.Split(text, placeholder)
		for i := range roles {
			if err == nil && (len(texts) != len(roles)+1 || !strings.HasPrefix(texts[i+1], strconv.Itoa(i))) {
				err = errors.New("the chat template does not write each message once, in order")
			}
			if err != nil {
				return texts, err
			}
			texts[i+1] = texts[i+1][1:]
		}
		return texts, nil
	}
	t, err := around(false, 1)
	if err != nil {
		return l, err
	}
	l = layout{start: t[0], beforeAnswer: t[1], afterAnswer: t[2], end: t[3]}
	if t, _ := around(true, 0); len(t) > 2 {
		l.hasSystem, l.beforeSystem, l.afterSystem = true, t[0], t[1]
	}
	for _, answers := range []int{0, 3} {
		for _, system := range []bool{false, l.hasSystem} {
			want := []string{l.start}
			if system {
				want = []string{l.beforeSystem, l.afterSystem}
			}
			want = slices.Concat(want, slices.Repeat([]string{l.beforeAnswer, l.afterAnswer}, answers), []string{l.end})
			if got, err := around(system, answers); err != nil || !slices.Equal(got, want) {
				return l, cmp.Or(err, errors.New("the text that the chat template puts around a message depends on its position"))
			}
		}
	}
	return l, nil
}

// template returns the layout in the language of text/template, for Ollama. A chat that ends with an answer continues that answer.
func (l layout) template() string {
	start := literal(l.start)
	if l.hasSystem {
		start = "{{ if .System }}" + literal(l.beforeSystem) + "{{ .System }}" + literal(l.afterSystem) + "{{ else }}" + start + "{{ end }}"
	}
	return start + `{{ $last := "" }}{{ range .Messages }}` +
		`{{ if eq .Role "user" }}{{ if $last }}` + literal(l.afterAnswer) + `{{ end }}{{ .Content }}{{ $last = .Role }}` +
		`{{ else if eq .Role "assistant" }}` + literal(l.beforeAnswer) + `{{ .Content }}{{ $last = .Role }}{{ end }}{{ end }}` +
		`{{ if eq $last "user" }}` + literal(l.end) + `{{ end }}`
}

// literal returns the part of a template that writes a text.
func literal(text string) string {
	if quotable(text) && !strings.Contains(text, "{") {
		return text
	}
	return "{{ " + strconv.Quote(text) + " }}"
}

// quotable reports whether a text can stand between triple quotes. A Modelfile has no escapes, and Ollama drops unprintable characters.
func quotable(text string) bool {
	return !strings.Contains(text, `"""`) && !strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !strconv.IsPrint(r) })
}
