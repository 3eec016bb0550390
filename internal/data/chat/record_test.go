package chat

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
)

const (
	// plainTurns prints only roles and contents, and withTools also prints calls.
	plainTurns = "{% for m in messages %}<turn>{{ m.role }} {{ m.content }}<end>{% endfor %}{% if add_generation_prompt %}<turn>assistant {% endif %}"
	withTools  = "{% for t in tools or [] %}{{ t.function.name }}{% endfor %}{% for m in messages %}<turn>{{ m.role }} {{ m.content }}" +
		"{% for c in m.tool_calls %}{{ c.function.name }} {{ c.function.arguments.item }}{% endfor %}<end>{% endfor %}" +
		"{% if add_generation_prompt %}<turn>assistant {% endif %}"
	// forgetful keeps the reasoning of the last answer only.
	forgetful = "{% for m in messages %}<turn>{{ m.role }} {% if loop.last and m.role == 'assistant' %}think {{ m.reasoning_content }} {% endif %}" +
		"{{ m.content }}<end>{% endfor %}{% if add_generation_prompt %}<turn>assistant {% endif %}"
)

// read returns the text of a record with its answers in brackets, then its remarks and unused keys, or the error.
func read(e Encoder, k Keys, line string) string {
	var record map[string]json.RawMessage
	err := json.Unmarshal([]byte(line), &record)
	header, fields := slices.Sorted(maps.Keys(record)), [][]byte(nil)
	for _, key := range header {
		fields = append(fields, record[key])
	}
	var c *Chat
	if err == nil {
		k, err = k.Resolve(header)
	}
	if err == nil {
		c, err = k.Read(header, fields)
	}
	if err == nil {
		err = e.Check(c, []string{"<end>"})
	}
	if err != nil {
		return err.Error()
	}
	text := strings.NewReplacer("<turn>", "", "<end>", ".").Replace(bracketed(e, c))
	for _, n := range c.Remarks {
		text += " | " + n.Text
	}
	return strings.Join(append([]string{text}, c.Unused...), " | unused ")
}

func TestRecordsBecomeMessages(t *testing.T) {
	const (
		a, b  = `{"role": "user", "content": "a"}`, `{"role": "assistant", "content": "b"}`
		call  = `{"role": "assistant", "content": null, "tool_calls": [{"id": "1", "function": {"name": "find", "arguments": "{\"item\": \"lamp\"}"}}]}`
		tools = `"tools": "[{\"name\": \"find\"}]"`
		notes = " | with answers that are marked as not to be learned"
	)
	for _, c := range []struct {
		template   string
		keys       Keys
		line, want string // want may end in … to match the start
	}{
		{line: `{"instruction": "a", "input": "c", "output": "b", "id": 1}`, want: "user a\n\nc.assistant [b.]"},
		{line: `{"Instruction": "a", "input": null, "output": "b", "system": "s", "history": [["c", "d"]]}`, want: "system s.user c.assistant [d.]user a.assistant [b.]"},
		{line: `{"conversations": [{"from": "System", "value": "s"}, {"from": "HUMAN", "value": "a"}, {"from": "gpt", "value": "b", "weight": null}]}`, want: "system s.user a.assistant [b.]"},
		{line: `{"system": [{"text": "s"}], "messages": [{"role": "user", "content": [{"type": "text", "text": "a"}]}, ` + b + `]}`, want: "system s.user a.assistant [b.]"},
		{line: `{"prompt": [` + a + `,` + b + `,` + a + `], "completion": ` + b + `}`, want: "user a.assistant b.user a.assistant [b.]"},
		{line: `{"question": "a", "answer": "b", "score": 0, "notes": ""}`, want: "user a.assistant [b.] | unused score"},
		{keys: Keys{Prompt: []string{"q"}, Completion: "r", Ignore: []string{"score"}}, line: `{"q": "a", "r": "b", "score": 0}`, want: "user a.assistant [b.]"},
		{keys: Keys{Messages: "d", Role: "who", Content: "said", UserRoles: []string{"x"}, AssistantRoles: []string{"y"}},
			line: `{"d": [{"who": "x", "said": "a"}, {"who": "y", "said": "b"}]}`, want: "user a.assistant [b.]"},
		{keys: Keys{Completion: "chosen"}, line: `{"prompt": "a", "chosen": [` + a + `,` + b + `], "rejected": "c"}`, want: "user a.assistant [b.] | unused prompt | unused rejected"},

		{line: `{"messages": [` + a + `, {"role": "assistant", "content": "c", "weight": 0}, ` + a + `,` + b + `]}`, want: "user a.assistant c.user a.assistant [b.]" + notes},
		{line: `{"prompt": "a", "completion": "b", "label": false}`, want: "user a.assistant b." + notes},
		{line: `{"prompt": "a", "completion": "b", "label": "F"}`, want: "user a.assistant [b.] | unused label"},
		{keys: Keys{Ignore: []string{"label"}}, line: `{"messages": [` + a + `, {"role": "assistant", "content": "b", "label": 0}], "label": 0}`, want: "user a.assistant [b.]"},
		{line: `{"messages": [` + a + `, {"role": "assistant", "content": "b", "weight": 0.5}]}`, want: "user a.assistant [b.] | unused messages.weight"},
		{line: `{"question": "a", "answer": "b", "label": 0}`, want: "user a.assistant [b.] | unused label"},
		{line: `{"messages": [` + a + `, {"role": "assistant", "content": [{"text": "b", "weight": 0}]}]}`, want: "user a.assistant b. | in which a mark on a part…"},
		{line: `{"messages": [` + a + `, {"role": "assistant", "content": [{"text": "b", "score": 0}]}]}`, want: "user a.assistant [b.] | unused messages.content.score"},
		{line: `{"prompt": "a", "completion": "b", "loss": false}`, want: "user a.assistant b." + notes},
		{line: `{"prompt": "a", "completion": "b", "loss": 0.7}`, want: "user a.assistant [b.] | unused loss"},

		{keys: Keys{Ignore: []string{"messages.ms", "Messages.Name", "messages.content.score"}},
			line: `{"messages": [` + a + `, {"role": "assistant", "ms": 1, "name": "n", ` +
				`"content": [{"text": "b", "score": 0}]}]}`,
			want: "user a.assistant [b.]"},
		{keys: Keys{Ignore: []string{"messages.ms"}},
			line: `{"ms": 1, "messages": [` + a + `, {"role": "assistant", "content": [{"text": "b", "ms": 1}]}]}`,
			want: "user a.assistant [b.] | unused messages.content.ms | unused ms"},

		{keys: Keys{Completion: "answer"}, line: `{"messages": [` + a + `, {"role": "assistant", "content": "c", "weight": 0}], "answer": "b"}`, want: "user a.assistant [b.]"},
		{keys: Keys{Completion: "d"}, line: `{"messages": [` + a + `, {"role": "assistant", "content": "c"}], "d": [` + a + `,` + b + `]}`, want: "user a.assistant [b.] | unused messages"},
		{line: `{"messages": [` + a + `,` + b + `], "answer": "c"}`, want: "user a.assistant [b.] | unused answer"},
		{keys: Keys{Messages: "messages"}, line: `{"messages": [` + a + `], "answer": "b"}`, want: "user a.assistant [b.]"},
		{line: `{"messages": [` + a + `,` + b + `], "chosen": "b", "rejected": "c"}`, want: "user a.assistant [b.] | unused chosen | unused rejected"},
		{keys: Keys{Ignore: []string{"tags"}}, line: `{"messages": [` + a + `,` + b + `], "tokens": 1, "tags": ["c"]}`, want: "user a.assistant [b.] | unused tokens"},
		{line: `{"messages": [` + a + `], "chosen": "b", "rejected": "c"}`, want: "the records look like preference pairs…"},
		{line: `{"instruction": "a", "input": [], "output": "b", "source": "c"}`, want: "user a.assistant [b.] | unused source"},
		{line: `{"system": "s", "messages": [{"role": "system", "content": "t"}, ` + a + `,` + b + `]}`,
			want: "system s.system t.user a.assistant [b.] | that start with two different system prompts"},

		{template: withTools, line: `{"messages": [` + a + `,` + call + `], ` + tools + `}`, want: "finduser a.assistant [find lamp.]"},
		{line: `{"messages": [` + a + `,` + call + `], ` + tools + `}`,
			want: "user a.assistant . | in which the chat template drops the definitions of tools | in which the chat template drops tool calls, so that…"},
		{line: `{"messages": [{"role": "user", "content": "a", "name": "n"}, ` + b + `]}`, want: "user a.assistant [b.] | in which the chat template drops the key name of user messages"},
		{template: "{{ messages[0].content }}" + plainTurns, line: `{"prompt": "a", "completion": "b"}`, want: "auser a.assistant [b.] | in which the chat template repeats the text of user messages"},
		{line: `{"instruction": null, "input": "", "output": "b"}`, want: "user .assistant [b.] | with empty prompts"},
		{line: `{"prompt": "a", "completion": ""}`, want: "user a.assistant . | with empty answers…"},
		{line: `{"prompt": "a", "completion": "b<end>"}`, want: "user a.assistant [b..] | whose texts already contain <end>…"},
		{template: forgetful, line: `{"messages": [` + a + `, {"role": "assistant", "content": "c", "reasoning_content": "r"}, ` + a + `,` + b + `]}`,
			want: "user a.assistant [c.]user a.assistant [think  b.] | in which the chat template drops the key reasoning_content of assistant messages"},

		{line: `{"prompt": "a", "chosen": "b", "rejected": "c"}`, want: "the records look like preference pairs…"},
		{line: `{"anchor": "a", "positive": "b", "negative": "c"}`, want: "the records look like triplets…"},
		{line: `{"tokens": ["a"], "ner_tags": [0]}`, want: "the records look like texts with a label for each token…"},
		{line: `{"messages": [` + a + `,` + b + `], "images": ["1.jpg"]}`, want: "images: dlnode does not train on images…"},
		{line: `{"messages": [{"role": "user", "content": [{"type": "image_url"}]}]}`, want: `messages[0].content: the part {"type": "image_url"} is not a text…`},
		{line: `{"messages": [{"role": "x", "content": ""}]}`, want: `messages[0]: {"role": "x", "content": ""} has no known role…`},
		{keys: Keys{System: "s"}, line: `{"prompt": "a", "completion": "b"}`, want: `there is no key "s"…`},
	} {
		if c.template == "" {
			c.template = plainTurns
		}
		got := read(encoder(t, c.template), c.keys, c.line)
		if start, open := strings.CutSuffix(c.want, "…"); got != c.want && !(open && strings.HasPrefix(got, start)) {
			t.Errorf("%s\n got %q\nwant %q", c.line, got, c.want)
		}
	}
}

func render(t *testing.T, template string, approximate bool) (string, error) {
	e := encoder(t, template)
	e.Template.Approximate = approximate
	c, _ := parse(`{"messages": [{"role": "user", "content": "a"}]}`)
	return e.Text(c, false)
}

// The first results are those of Jinja 3.1. An empty one stands for an error.
func TestTemplatesGiveJinjasResultsUnlessTheRunIsOlder(t *testing.T) {
	for template, want := range map[string][2]string{
		"{% for m in messages[1:] %}x{% endfor %}.":          {".", ""},
		"{% for k in {'b': 1, 'a': 2} %}{{ k }}{% endfor %}": {"ba", "ab"},
		"{{ {'b': {'c': 1234567.5}, 'a': none}|tojson }}":    {`{"b": {"c": 1234567.5}, "a": null}`, ""},
		"{{ ['a', true] }}":     {"['a', True]", `["a", True]`},
		"{{ 'a' is sequence }}": {"True", "False"},
		"{{ 7 - 2 - 1 + 2 * 3 % 4 }} {{ 'a' + 1 ~ 2 }} {{ -1|abs }}": {"6 a12 1", "6 a12 1"},
	} {
		for i, want := range want {
			if got, err := render(t, template, i == 1); got != want || (err != nil) != (want == "") {
				t.Errorf("%s, approximate %v: got %q, %v, want %q", template, i == 1, got, err, want)
			}
		}
	}
}

func TestATemplateCannotExhaustTheMemory(t *testing.T) {
	grow := func(start, step string) string {
		return "{% set n = namespace(x=" + start + ") %}{% for i in range(999) %}{% set n.x = " + step + " %}{% endfor %}"
	}
	for _, template := range []string{
		"{{ [0] * 999999999 }}", "{{ 'a'|indent(9999999999, true) }}", "{{ range(9999)|join('a' * 999999) }}",
		"{{ ('a' * 99999).replace('a', 'b' * 99999) }}", "{{ range(999)|map('string')|map('indent', 99999, true)|list }}",
		grow("'a'", "n.x + n.x"), grow("'a'", "n.x ~ n.x"), grow("[]", "[n.x, n.x]"), grow("1", "{'a': n.x, 'b': n.x}"), grow("'\"'", "n.x|tojson"),
		grow("1", "namespace(before=n.x, text='a' * 999999)"),
		"{% set x %}{% for i in range(9999) %}" + strings.Repeat("a", 9999) + "{% endfor %}{% endset %}",
		"{% macro f(x) %}{{ x }}{{ x }}{% endmacro %}" + grow("'a'", "f(n.x)"),
	} {
		if _, err := render(t, template, false); !errors.Is(err, ErrLimit) {
			t.Errorf("%.99s: %v", template, err)
		}
	}
}
