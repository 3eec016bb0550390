package chat

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/tokenizer"
)

func encoder(t *testing.T, template string) Encoder {
	t.Helper()
	tok, err := tokenizer.Open("testdata/model")
	if err != nil {
		t.Fatal(err)
	}
	e := Encoder{Tokenizer: tok, EndToken: "<end>"}
	if template != "" {
		if e.Template, err = Compile(template, map[string]string{"bos_token": "<s>", "eos_token": "<end>"}); err != nil {
			t.Fatal(err)
		}
	}
	return e
}

func parse(line string) (*Chat, error) {
	var r struct{ Messages, Prompt, Completion, Tools json.RawMessage }
	if err := json.Unmarshal([]byte(line), &r); err != nil {
		return nil, err
	}
	return Parse(Row{r.Messages, r.Prompt, r.Completion, r.Tools})
}

// marked returns the text of a line, with its answers in brackets, or the error.
func marked(e Encoder, line string) string {
	c, err := parse(line)
	if err != nil {
		return err.Error()
	}
	return bracketed(e, c)
}

// bracketed is like marked, for a chat.
func bracketed(e Encoder, c *Chat) string {
	ids, answers, err := e.Encode(c, 1000)
	if err != nil {
		return err.Error()
	}
	text, at := "", 0
	for _, a := range answers {
		text, at = text+e.Tokenizer.DecodeAll(ids[at:a.Lo])+"["+e.Tokenizer.DecodeAll(ids[a.Lo:a.Hi])+"]", a.Hi
	}
	return text + e.Tokenizer.DecodeAll(ids[at:])
}

var recordedFile = flag.String("recorded", "testdata/recorded.json", "the results of Transformers; bench/pretrained/chat_formats.py passes those for published templates")

func TestTextsTokensAndAnswersEqualThoseOfTransformers(t *testing.T) {
	var recorded struct {
		Templates map[string]string
		Chats     []json.RawMessage
		Cases     []struct {
			Template  string
			Chat      int
			Prompt    bool
			Text      *string
			IDs, Mask []int32
		}
	}
	text, err := os.ReadFile(*recordedFile)
	if err == nil {
		err = json.Unmarshal(text, &recorded)
	}
	if err != nil || len(recorded.Cases) == 0 {
		t.Fatal(err)
	}
	encoders := map[string]Encoder{}
	for name, template := range recorded.Templates {
		encoders[name] = encoder(t, template)
	}
	for _, want := range recorded.Cases {
		e := encoders[want.Template]
		c, err := parse(string(recorded.Chats[want.Chat]))
		if err != nil {
			t.Fatal(err)
		}
		switch got, err := e.Template.Render(c, len(c.messages), want.Prompt); {
		case want.Text == nil && err == nil:
			t.Errorf("%s, chat %d: want the template's exception", want.Template, want.Chat)
		case want.Text != nil && (err != nil || got != *want.Text):
			t.Errorf("%s, chat %d: %v\n got %q\nwant %q", want.Template, want.Chat, err, got, *want.Text)
		}
		if want.IDs == nil {
			continue
		}
		text, err := e.Text(c, true)
		ids := e.tokens(text)
		var answers []Span
		if !want.Prompt {
			ids, answers, err = e.Encode(c, 1000)
		}
		mask := make([]int32, len(ids))
		for _, a := range answers {
			copy(mask[a.Lo:], slices.Repeat([]int32{1}, a.Hi-a.Lo))
		}
		if err != nil || !slices.Equal(ids, want.IDs) || !slices.Equal(mask, want.Mask) {
			t.Errorf("chat %d: %v\n got %v %v\nwant %v %v", want.Chat, err, ids, mask, want.IDs, want.Mask)
		}
	}
}

func TestAnswersAndInvalidChats(t *testing.T) {
	const (
		turns = "{% for m in messages %}<turn>{{ m.content }}<end>\n{% endfor %}{% if add_generation_prompt %}<turn>{% endif %}"
		a, b  = `{"role": "user", "content": "a"}`, `{"role": "assistant", "content": "b"}`
		twice = `{"messages": [` + a + `,` + b + `,` + a + `,` + b + `]}`
	)
	for _, c := range []struct{ template, line, want string }{
		{turns, `{"prompt": "a", "completion": "b"}`, "<turn>a<end>\n<turn>[b<end>]\n"},
		{turns, `{"prompt": [` + a + `,` + b + `,` + a + `], "completion": [` + b + `]}`, "<turn>b<end>\n<turn>a<end>\n<turn>[b<end>]\n"},
		{turns, `{"messages": [` + b + `,` + a + `,` + b + `]}`, "<turn>b<end>\n<turn>a<end>\n<turn>[b<end>]\n"},
		{turns + "{% if not add_generation_prompt %}<eot>{% endif %}", twice, "[b<end>\n]<turn>a<end>\n<turn>[b<end>\n<eot>]"},
		{"", `{"prompt": "a", "completion": " b"}`, "<s>a[ b<end>]"},
		{"", `{"prompt": "a ", "completion": "the"}`, "<s>a[ the<end>]"},
		{"", twice, "the model has no chat template"},
		{"{{ messages[-1].content }}" + turns, twice, "message 2: cannot find the answer"},
		{turns, `{"messages": [` + a + `]}`, "the chat has no answer"},
		{turns, `{"prompt": "a"}`, `want either "messages", or both "prompt" and "completion"`},
		{turns, `{"prompt": "a", "completion": 4}`, "completion: got 4, want a string or a list"},
		{turns, `{"messages": "a"}`, `messages: got "a", want a list`},
		{turns, `{"messages": [{"from": "human"}]}`, `messages[0]: the key "role" is missing from {"from": "human"}`},
		{turns, `{"messages": [{"role": "Assistant"}]}`, `messages[0].role: got "Assistant", want one of`},
		{turns, `{"messages": [{"role": "user", "content": null}]}`, "messages[0].content: got null, want a string"},
		{turns, `{"messages": [` + a + `, {"role": "assistant"}]}`, `messages[1]: the key "content" is missing`},
		{turns, `{"messages": [` + a + `], "tools": "x"}`, `tools: got "x", want a list`},

		{"{{ dict(b=1, a=2) | tojson }}", twice, "the order of its keys is lost"},
		{"{% macro f() %}{{ f() }}{% endmacro %}{{ f() }}", twice, "recursion limit"},
		{"{{ 'a' | indent(-1) }}", twice, "invalid operation"},
		{"{% include 'testdata/record.py' %}", twice, "not found"},
		{"{{ strftime_now('%b').lower() }}" + turns, twice, "jul<turn>"},
		{"{{ strftime_now('%j') }}", twice, `does not support the format "%j"`},
		{"{{ 'a'.zfill(3) }}", twice, "the string method zfill is not supported"},
	} {
		if got := marked(encoder(t, c.template), c.line); !strings.Contains(got, c.want) {
			t.Errorf("%s\n%s\n got %q\nwant %q", c.template, c.line, got, c.want)
		}
	}
}

// Like that of Llama 3, the template ends a prompt with two line breaks. They are one token there, and two before a word.
func TestTheWhitespaceOfAPromptHasNoLabelsUnlessTheRunIsOlder(t *testing.T) {
	const byteLevel = `{"type": "ByteLevel", "add_prefix_space": false, "use_regex": true}`
	dir := t.TempDir()
	err := os.WriteFile(filepath.Join(dir, "tokenizer.json"), []byte(`{"version": "1.0", "pre_tokenizer": `+byteLevel+`, "decoder": `+byteLevel+`,
		"model": {"type": "BPE", "vocab": {"a": 0, "b": 1, ":": 2, "Ċ": 3, "ĊĊ": 4}, "merges": [["Ċ", "Ċ"]]}}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	e := encoder(t, "{% for m in messages %}:\n\n{{ m.content }}{% endfor %}{% if add_generation_prompt %}:\n\n{% endif %}")
	if e.Tokenizer, err = tokenizer.Open(dir); err != nil {
		t.Fatal(err)
	}
	for approximate, want := range map[bool]string{false: ":\n\na:\n\n[b]", true: ":\n\na:[\n\nb]"} {
		e.Template.Approximate, e.AsFinished = approximate, true
		if got := marked(e, `{"prompt": "a", "completion": "b"}`); got != want {
			t.Errorf("approximate %v: got %q, want %q", approximate, got, want)
		}
	}
}

func TestAnEmptyLoopStopsAtTheLimits(t *testing.T) {
	for _, limit := range []func(*Template){
		func(t *Template) { t.timeout = 0 },
		func(t *Template) { t.env.SetFuel(new(uint64(100))) },
	} {
		e := encoder(t, "{% for i in range(1000) %}{% endfor %}")
		limit(e.Template)
		if got := marked(e, `{"prompt": "a", "completion": "b"}`); !strings.Contains(got, ErrLimit.Error()) {
			t.Error(got)
		}
	}
}

func TestFiltersRecursiveLoopsAndUnpackingWorkWithinTheBudget(t *testing.T) {
	const long = "{% set a = 'a' * 999999 %}"
	limit := "chat template: " + ErrLimit.Error()
	for _, c := range []struct{ template, want string }{
		{"{{ '%03d%% %.1f %s'|format(7, 2.5, 'a') }}", "007% 2.5 a"},
		{"{{ [1, 2, 3]|batch(2, 0) }} {{ [1, 2, 3]|slice(2) }}", "[[1, 2], [3, 0]] [[1, 2], [3]]"},
		{"{{ [1]|chain([2])|zip('ab')|map('join')|join }} {{ {'a': 1}|pprint }}", "1a2b {\n    \"a\": 1,\n}"},
		{"{% macro f(a, b, c) %}{{ a ~ b ~ c }}{% endmacro %}{{ f(*[1, 2], **{'c': 3}) }}{{ 'ab'.strip(*['b']) }}", "123a"},
		{"{% for x in [1, [2, [3]], 0] if x recursive -%} {{ x if x is number else loop(x) }}{% endfor %}", "123"},
		{"{% filter replace('a', 'b') %}a{% endfilter %}{% set x | trim %} c{% endset %}{{ x }}{{ '<'|e }}{{ 1.5e1 }}", "bc&lt;15.0"},
		{"{% macro f() %}{{ caller(1) }}{% endmacro %}{% call(x) f() %}{{ x }}{% endcall %}", "1"},
		{"{% set recursive = [1] %}{% for x in recursive if x in recursive %}{{ x }}{% endfor %}", "1"},

		{"{{ [1]|batch(999999999, 0) }}", limit},
		{"{{ [1]|slice(999999999) }}", limit},
		{"{{ '%%(%99999999999c)'|format(97) }}", limit},
		{long + "{{ ('%(a)s' * 999)|format({'a': a}) }}", limit},
		{long + "{{ [1]|chain(a, a) }}", limit},
		{long + "{{ [1]|zip(a, a) }}", limit},
		{long + "{{ range(*a, *a, *a) }}", limit},
		{"{% set n = namespace(x=1) %}{% for i in range(400) %}{% set n.x = [n.x] %}{% endfor %}{{ n.x|pprint }}", limit},
		{"{% for x in [1] recursive %}{% set again = loop %}{{ again('a' * 99999) }}{% endfor %}", limit},
	} {
		e := encoder(t, c.template)
		chat, _ := parse(`{"prompt": "a", "completion": "b"}`)
		for _, approximate := range []bool{false, true} {
			e.Template.Approximate = approximate
			got, err := e.Text(chat, false)
			if err != nil {
				got = err.Error()
			}
			if got != c.want {
				t.Errorf("%s, approximate %v: got %.200q, want %q", c.template, approximate, got, c.want)
			}
		}
	}
}

// A tag that is not rewritten to its end could take any amount of memory.
func TestWhatCannotBeRewrittenIsRejected(t *testing.T) {
	for _, source := range []string{"{% generation and 'a' * 9999999999 %}{% endgeneration %}", "{% filter upper|trim %}a{% endfilter %}"} {
		if _, err := Compile(source, nil); err == nil || !strings.Contains(err.Error(), "unsupported syntax") {
			t.Errorf("%s: got %v", source, err)
		}
	}
}

func TestValuesAreThoseOfPython(t *testing.T) {
	const source = `{% set d = {'b': none, 'a': 'x'} %}{{ d|first }} {{ d|map('upper')|join }} {{ d|replace('x', 'y') }} {{ [d]|join }} {{ -7 % 3 }} {{ "'"|e }}`
	const want = "b BA {'b': None, 'a': 'y'} {'b': None, 'a': 'x'} 2 &#39;"
	c, _ := parse(`{"prompt": "a", "completion": "b"}`)
	if got, err := encoder(t, source).Text(c, false); got != want {
		t.Errorf("got %q (%v), want %q", got, err, want)
	}
}

func TestATemplateAddsTheSharedSystemPromptToChatsWithoutOne(t *testing.T) {
	const prompt = "Say \"\\n\"\r\n%} é"
	e := encoder(t, WithSystem("\n{% for m in messages %}{{ m.role }}:{{ m.content }};{% endfor %}", prompt))
	for role, want := range map[string]string{user: "\nsystem:" + prompt + ";user:a;", system: "\nsystem:a;"} {
		c, _ := parse(`{"messages": [{"role": "` + role + `", "content": "a"}]}`)
		if got, err := e.Text(c, false); got != want {
			t.Errorf("got %q (%v), want %q", got, err, want)
		}
	}
}
