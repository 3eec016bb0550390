package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// writeModelfile writes a Modelfile. If the one at path differs, the user may have edited it, so it is kept under a new name.
func writeModelfile(path, text string) (notes []string, err error) {
	old, err := os.ReadFile(path)
	if files.IgnoreMissing(err) != nil {
		return nil, err
	}
	if err == nil && string(old) != text {
		kept := path + oldSuffix
		for n := 2; files.Exists(kept); n++ {
			kept = path + oldSuffix + strconv.Itoa(n)
		}
		if err := files.Write(kept, bytes.NewReader(old)); err != nil {
			return nil, err
		}
		notes = append(notes, "the previous Modelfile differs from the new one, and is kept as "+kept)
	}
	return notes, files.Write(path, strings.NewReader(text))
}

// modelfile returns the Modelfile with which Ollama prompts a model, samples and stops as dlnode generate does. from is the relative
// path of the model. The warnings say where it falls short of that.
func modelfile(from string, w *dataset.Windows, context int) (text string, warnings []string) {
	var b strings.Builder
	fmt.Fprintf(&b, "# Usage: ollama create NAME -f THIS_FILE\nFROM %s\n", from)
	warnings = templateWarnings(w.Model.Template)
	if w.Model.Template == "" {
		b.WriteString("TEMPLATE {{ .Prompt }}\n")
	} else if l, err := layoutOf(w); err != nil {
		warnings = append(warnings, fmt.Sprintf("warning: the Modelfile has no TEMPLATE, so add one before you use Ollama: %v", err))
	} else {
		if token, prompted := startToken(w); prompted { // Ollama adds the token to every prompt
			l.start, l.beforeSystem = strings.TrimPrefix(l.start, token), strings.TrimPrefix(l.beforeSystem, token)
		}
		if system := w.Model.System; system != "" && quotable(system) { // the template also has it, as its default
			fmt.Fprintf(&b, "SYSTEM \"\"\"%s\"\"\"\n", system)
		}
		fmt.Fprintf(&b, "TEMPLATE \"\"\"%s\"\"\"\n", l.template())
	}
	for _, id := range stopTokens(w) {
		token, _ := w.Tokenizer.Token(id)
		fmt.Fprintf(&b, "PARAMETER stop \"%s\"\n", token)
	}
	s := samplingOf(w)
	fmt.Fprintf(&b, "PARAMETER temperature %v\nPARAMETER top_k %v\nPARAMETER top_p %v\nPARAMETER repeat_penalty 1\n", s.temperature, s.topK, s.topP)
	if w.Length > ollamaContext {
		fmt.Fprintf(&b, "PARAMETER num_ctx %d\n", w.Length)
	}
	if context > max(w.Length, ollamaContext) {
		fmt.Fprintf(&b, "# Ollama truncates a chat to num_ctx tokens, and allocates memory for all of them. The model allows:\n# PARAMETER num_ctx %d\n", context)
	}
	return b.String(), warnings
}

// templateWarnings names the features of a chat template that a [layout] lacks. From its version 0.30 on, Ollama
// prefers the Jinja template of a GGUF file if that template has more features.
func templateWarnings(template string) (warnings []string) {
	const wayOut = " (run a GGUF export with a later Ollama or with llama-server, which apply the model's own chat template)"
	if strings.Contains(template, "tools") || strings.Contains(template, "tool_calls") {
		warnings = append(warnings, "warning: the Modelfile does not cover tools, so Ollama before 0.30 rejects requests with tools, and drops tool calls and their results"+wayOut)
	}
	if strings.Contains(template, "enable_thinking") || strings.Contains(template, "<think>") {
		warnings = append(warnings, "warning: the Modelfile does not cover thinking, so Ollama before 0.30 can neither switch it off nor separate it from the answer"+wayOut)
	}
	return warnings
}

// importWarnings says what goes wrong if Ollama converts the directory of a chat model itself.
func (a *architecture) importWarnings(modelType string, w *dataset.Windows) []string {
	vocabulary, err := gguf.ReadVocabulary(w.Tokenizer)
	if err := cmp.Or(a.err, err); err != nil {
		return []string{fmt.Sprintf("warning: %v; run the model with transformers or dlnode generate", err)}
	}
	var problem string
	switch start, prompted := startToken(w); {
	case !a.ollamaImports:
		problem = "may be unable to import a directory of " + modelType
	case vocabulary.Pre == "gpt-2" || vocabulary.Pre == "smollm": // it recognizes a pre-tokenizer only by the pattern of a Split
		problem = "would split some texts into other tokens than the training did, if it imports this directory"
	case start != "" && !prompted:
		problem = "would begin each prompt with " + start + ", unlike the chat template, if it imports this directory"
	default:
		return nil
	}
	return []string{"warning: Ollama " + problem + " (for Ollama, export to FILE.gguf)"}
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
