package chat

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzTemplate compiles any text, and renders a chat with what it accepts.
func FuzzTemplate(f *testing.F) {
	f.Add(`{% for m in messages %}{{ m.role ~ ": " + m['content'].strip() }}{% endfor %}{# note #}`)
	f.Add(`{% set ns = namespace(a=[1, 2] * 3) %}{{ {'k': ns.a[1:]} | tojson(indent=2) }}{% raw %}{{{% endraw %}`)
	f.Add(`{% macro twice(x) %}{{ x ~ x }}{% endmacro %}{{ twice("%5s" % bos_token) | replace("s", "ss") }}`)
	c, err := parse(`{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b"}]}`)
	if err != nil {
		f.Fatal(err)
	}
	fuzz.Large.Run(f, func(t *testing.T, source string) {
		template, err := Compile(source, map[string]string{"bos_token": "<s>"})
		if err != nil {
			return
		}
		template.timeout = 2 * time.Second
		if text, err := template.Render(c, 2, true); err != nil && text != "" {
			t.Errorf("got %q and %v", text, err)
		}
	})
}

// FuzzRecord reads any line as a chat. A template must be able to print what is accepted.
func FuzzRecord(f *testing.F) {
	f.Add(`{"messages": [{"role": "user", "content": [{"type": "text", "text": "a"}]}], "tools": [{"a": 1.5}]}`)
	f.Add(`{"messages": "[{'from': 'human', 'value': 'a'}, {'from': 'gpt', 'value': 'b'}]"}`)
	f.Add(`{"prompt": "a", "completion": "b"}`)
	template, err := Compile(`{% for m in messages %}{{ m.role }}{% endfor %}`, nil)
	if err != nil {
		f.Fatal(err)
	}
	fuzz.Run(f, func(t *testing.T, line string) {
		if c, err := parse(line); err == nil {
			if _, err := template.Render(c, len(c.messages), false); err != nil {
				t.Error(err)
			}
		}
	})
}
