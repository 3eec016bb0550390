package chat

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/tokenizer"
)

// bench/pretrained/served_prompts.py compares the published templates with llama-server. These have only their ways of asking and answering.
const (
	// dropping removes all reasoning, and opening also opens a think block, as for the distills of DeepSeek-R1.
	dropping = "{% for m in messages %}{{ m.role[0]|upper }}:{{ m.content.split('</think>')[-1] }}.{% endfor %}{% if add_generation_prompt %}A:{% endif %}"
	opening  = dropping + "{% if add_generation_prompt and messages[-1].role == 'user' %}<think>\n{% endif %}\n"
	// Only the last answer has a think block. The prompts are those of Qwen3 and Qwen3.5.
	lastThinks = "{% for m in messages %}{{ m.role[0]|upper }}:{% if loop.last and m.role == 'assistant' %}<think>\n{{ m.reasoning_content }}\n</think>\n\n{% endif %}" +
		"{{ m.content }}.{% endfor %}{% if add_generation_prompt %}A:{% if enable_thinking is false %}<think>\n\n</think>\n\n"
	switching        = lastThinks + "{% endif %}{% endif %}"
	switchingOpening = lastThinks + "{% else %}<think>\n{% endif %}{% endif %}"
	// lateSystem has the system prompt only before a final question, as for Mistral.
	lateSystem = "{% for m in messages[1:] %}({% if loop.last and m.role == 'user' %}{{ messages[0].content }}/{% endif %}{{ m.content }}){% endfor %}"
)

func thinkingEncoder(t *testing.T, template string, choices ...string) Encoder {
	t.Helper()
	for _, choice := range choices {
		var err error
		if template, err = WithThinking(template, nil, choice); err != nil {
			t.Fatal(err)
		}
	}
	e := encoder(t, template)
	e.Tokenizer = tokenizer.Bytes()
	return e
}

func TestAnAnswerFollowsItsPromptOrCausesAWarning(t *testing.T) {
	t.Parallel()
	const (
		question, answer = `{"role": "user", "content": "q"}`, `{"role": "assistant", "content": "<b>"}`
		plain            = question + "," + answer
		inKey            = question + `, {"role": "assistant", "content": "b", "reasoning_content": "so"}`
		inContent        = question + `, {"role": "assistant", "content": "<think>\nso\n</think>\n\nb"}`
		earlier          = question + `, {"role": "assistant", "content": "a"}, `
		empty            = "<think>\n\n</think>\n\n"
		turns            = "{% for m in messages %}{{ m.role[0]|upper }}:{{ m.content }}.{% endfor %}"
	)
	for _, c := range []struct{ template, thinking, messages, want, warning string }{
		{opening, ThinkingOff, plain, "U:q.A:" + empty + "[<b>.]", ""},
		{opening, ThinkingOn, plain, "U:q.A:<think>\n[\n</think>\n\n<b>.]", ""},
		{opening, ThinkingOn, inKey, "U:q.A:<think>\n[so\n</think>\n\nb.]", ""},
		{opening, ThinkingOn, inContent, "U:q.A:<think>\n[so\n</think>\n\nb.]", ""},
		{opening, ThinkingOff, inContent, "U:q.A:" + empty + "[b.]", ""},
		{opening, ThinkingOff, inKey, "U:q.A:" + empty + "[b.]", ""},
		{opening, ThinkingOn, inContent + "," + question, "U:q.A:<think>\n[so\n</think>\n\nb.]", ""},
		{dropping, ThinkingOn, inContent + "," + plain, "U:q.A:[\n\nb.]U:q.A:[<b>.]", "drops reasoning"},
		{opening, ThinkingOff, `{"role": "tool", "content": "q"}, ` + answer, "T:q.A:[<b>.]", ""},
		{opening, ThinkingOff, earlier + plain, "U:q.A:[a.]U:q.A:" + empty + "[<b>.]", "whose earlier answers"},
		{dropping, ThinkingOff, plain, "U:q.A:" + empty + "[<b>.]", ""},
		{dropping, ThinkingOn, inContent, "U:q.A:[<think>\nso\n</think>\n\nb.]", ""},
		{switching, ThinkingOff, plain, "U:q.A:" + empty + "[<b>.]", ""},
		{switching, ThinkingOn, earlier + inKey, "U:q.A:[a.]U:q.A:[<think>\nso\n</think>\n\nb.]", ""},
		{switchingOpening, ThinkingOn, inContent, "U:q.A:<think>\n[so\n</think>\n\nb.]", ""},
		{switchingOpening, ThinkingOff, plain + "," + question, "U:q.A:" + empty + "[<b>.]", ""},
		{lateSystem, ThinkingOff, `{"role": "system", "content": "s"}, ` + plain, "(s/q)[(<b>)]", ""},
		{turns + "{% if add_generation_prompt %} A:{% endif %}", "", plain, "U:q. A:[<b>.]", ""},
		{strings.Replace(turns, ".{%", ".{{ ' ' if not loop.last }}{%", 1) + "{% if add_generation_prompt %}A:{% endif %}", "", plain, "U:q.A:[<b>.]", ""},
		{turns + "{% if add_generation_prompt %}A:Well,{% endif %}", "", plain, "U:q.A:[<b>.]", "starts a finished answer differently"},
	} {
		got, warning, _ := strings.Cut(read(thinkingEncoder(t, c.template, c.thinking), Keys{}, `{"messages": [`+c.messages+`]}`), " | ")
		if got != c.want || (warning == "") != (c.warning == "") || !strings.Contains(warning, c.warning) {
			t.Errorf("%q, thinking %s, %s\n got %q, %q\nwant %q, %q", c.template, c.thinking, c.messages, got, warning, c.want, c.warning)
		}
	}
}

// The vocabulary has the token " the".
func TestNoTokenSpansThePromptAndTheAnswerWithoutAWarning(t *testing.T) {
	t.Parallel()
	for template, want := range map[string]string{plainTurns: "user a .assistant [the.]", "": "<s>a[ the.] | whose prompts get other tokens"} {
		if got := read(encoder(t, template), Keys{}, `{"prompt": "a ", "completion": "the"}`); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTheLastChoiceOfThinkingDecidesThePrompt(t *testing.T) {
	t.Parallel()
	const off = "U:q.A:<think>\n\n</think>\n\n"
	for template, on := range map[string]string{dropping: "U:q.A:", switching: "U:q.A:", opening: "U:q.A:<think>\n", switchingOpening: "U:q.A:<think>\n"} {
		for _, c := range []struct {
			choices    []string
			noThinking bool
			want       string
		}{
			{[]string{ThinkingOff, ThinkingOn}, false, on}, {[]string{ThinkingOff, ThinkingOn, ThinkingOff}, false, off},
			{nil, true, off}, {[]string{ThinkingOn}, true, off}, {[]string{ThinkingOff}, true, off},
		} {
			e := thinkingEncoder(t, template, c.choices...)
			question, _ := parse(`{"messages": [{"role": "user", "content": "q"}]}`)
			question.thinking = new(true) // as llama-server does
			ids, err := e.PromptOf(question, Options{NoThinking: c.noThinking})
			if got := e.Tokenizer.DecodeAll(ids); got != c.want {
				t.Errorf("%q with %+v: got %q (%v)", template, c, got, err)
			}
		}
	}
}

func TestAnExportIgnoresTheDateOfAServer(t *testing.T) {
	t.Parallel()
	template, err := Compile(WithFixedDate("{{ date_string if date_string is defined else 'fixed' }}"), map[string]string{"date_string": "today"})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := template.Render(&Chat{}, 0, true); got != "fixed" {
		t.Errorf("got %q (%v)", got, err)
	}
}

func TestTheLastDefaultSystemPromptIsReadBack(t *testing.T) {
	t.Parallel()
	const prompt = "a\\n\r" + systemEnd + `\`
	if got := SystemOf(WithSystem(WithSystem(dropping, "first"), prompt)); got != prompt || SystemOf(dropping) != "" {
		t.Errorf("got %q, and %q without a prompt", got, SystemOf(dropping))
	}
}
