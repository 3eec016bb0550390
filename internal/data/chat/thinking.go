package chat

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// Programs disagree on whether a model thinks by default: Transformers leaves enable_thinking undefined, and llama-server sets it to true.
// A job's choice is therefore written into the source of the template, which checkpoints store and which exports hand to any reader.

// The choices of thinking. An empty string stands for no choice.
const (
	ThinkingOn  = "on"
	ThinkingOff = "off"
)

// The parts of a think block.
const (
	openTag, closeTag    = "<think>", "</think>"
	blockStart, blockEnd = openTag + "\n", "\n" + closeTag + "\n\n"
)

// The statements that a choice adds to a template. A request may still switch thinking off, but not on. The last two enclose a template
// that has no switch of its own, and are followed by a statement that completes its prompt with an empty think block.
const (
	setOn        = "{#- thinking: on #}{%- if enable_thinking is not defined %}{%- set enable_thinking = true %}{%- endif %}\n"
	setOff       = "{#- thinking: off #}{%- set enable_thinking = false %}\n"
	captureStart = "{%- set text_with_thinking %}\n"
	captureEnd   = "{% endset %}{{- text_with_thinking }}"
)

var (
	// finalBlock matches a think block without reasoning at the end of a prompt. The block may be open.
	finalBlock = regexp.MustCompile(`<think>\s*(</think>\s*)?$`)
	// emptyBlock matches a think block without reasoning at the start of an answer. The prompt may have opened it.
	emptyBlock = regexp.MustCompile(`^\s*(<think>\s*)?</think>\s*`)
)

// EmptyReasoning returns the start of an answer that only ends a think block without reasoning, or "".
func EmptyReasoning(answer string) string { return emptyBlock.FindString(answer) }

// FinalBlock returns the think block without reasoning that ends a prompt, or "". The block may be open.
func FinalBlock(prompt string) string { return finalBlock.FindString(prompt) }

// ThinkingOf returns the choice that [WithThinking] has written into the source of a template, or "".
func ThinkingOf(source string) string {
	switch {
	case strings.Contains(source, setOff):
		return ThinkingOff
	case strings.Contains(source, setOn):
		return ThinkingOn
	}
	return ""
}

// WithThinking returns the source of a template whose prompts follow a choice, in place of any earlier choice. The template of a model that
// does not think is returned as it is. tokens is as in [Compile].
func WithThinking(source string, tokens map[string]string, choice string) (string, error) {
	if choice == "" || choice == ThinkingOf(source) {
		return source, nil
	}
	source, _, _ = strings.Cut(source, captureEnd)
	source = strings.NewReplacer(setOn, "", setOff, "", captureStart, "").Replace(source)
	t, err := Compile(source, tokens)
	if err != nil {
		return "", err
	}
	thinks, ending, closing := t.probeThinking()
	switch {
	case !thinks:
		return source, nil
	case choice == ThinkingOn:
		return setOn + source, nil
	case closing == "":
		return setOff + source, nil
	}
	return setOff + captureStart + strings.TrimSuffix(source, "\n") + captureEnd + // Jinja drops a final line break
		"{%- if add_generation_prompt and text_with_thinking.endswith(" + strconv.Quote(ending) + ") %}{{- " + strconv.Quote(closing) + " }}{%- endif %}", nil
}

// probeThinking reports whether the template is that of a model that thinks: its prompt opens a think block or depends on enable_thinking,
// or it removes the think block of an answer. If enable_thinking does not switch thinking off, closing does so after a prompt that
// ends with ending.
func (t *Template) probeThinking() (thinks bool, ending, closing string) {
	r := reader{Chat: &Chat{tools: value.None(), order: keyOrder{}}}
	r.messages = []value.Value{r.message(user, value.FromString("a")), r.message(assistant, value.FromString(blockStart+marker(0)+blockEnd+marker(1)))}
	render := func(n int, thinking bool) string {
		r.thinking = &thinking
		text, _ := t.Render(r.Chat, n, n == 1) // an error is reported for the chats of the data
		return text
	}
	on, off, answered := render(1, true), render(1, false), render(2, true)
	switch block := finalBlock.FindString(off); {
	case block != "" && !strings.Contains(block, closeTag):
		return true, block, blockEnd
	case on != off:
		return true, "", ""
	case block == "" && strings.Contains(answered, marker(1)) && !strings.Contains(answered, marker(0)):
		return true, "", blockStart + blockEnd
	}
	return false, "", ""
}

// reasoning separates the reasoning of message i, which may be empty, from the rest of its content.
func (c *Chat) reasoning(i int) (thought, rest string) {
	if thought, rest, ok := strings.Cut(c.content(i), closeTag); ok {
		return strings.TrimSpace(strings.Replace(thought, openTag, "", 1)), strings.TrimLeft(rest, "\n")
	}
	thought, _ = c.messages[i].GetAttr("reasoning_content").AsString()
	return strings.TrimSpace(thought), c.content(i)
}

// HasReasoning reports whether an answer of the chat has reasoning.
func (c *Chat) HasReasoning() bool {
	for i := range c.messages {
		if thought, _ := c.reasoning(i); thought != "" && c.isAnswer(i) {
			return true
		}
	}
	return false
}
