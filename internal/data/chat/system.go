package chat

import "strings"

// The parts of the statement that adds a default system prompt, before and after that prompt.
const (
	systemStart = `{%- if messages[0].role not in ["system", "developer"] %}{%- set messages = [{"role": "system", "content": "`
	systemEnd   = `"}] + messages %}{%- endif %}` + "\n"
)

// The escapes of a string literal that all readers of templates know.
var (
	escapeLiteral   = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
	unescapeLiteral = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\n`, "\n", `\r`, "\r")
)

// WithSystem returns the source of a template that adds a system prompt to a chat that has none, and otherwise equals the given one.
func WithSystem(source, prompt string) string {
	if source == "" || prompt == "" {
		return source
	}
	return systemStart + escapeLiteral.Replace(prompt) + systemEnd + source
}

// SystemOf returns the system prompt that [WithSystem] has last written into the source of a template, or "".
func SystemOf(source string) string {
	_, rest, _ := strings.Cut(source, systemStart)
	literal, _, _ := strings.Cut(rest, systemEnd)
	return unescapeLiteral.Replace(literal)
}

// RejectsSystem reports whether a template accepts a question only without a system prompt.
func RejectsSystem(source string) bool {
	question, _ := Parse(Row{Messages: []byte(`[{"role": "user", "content": "a"}]`)}) // the row is valid
	accepts := func(source string) bool {
		t, err := Compile(source, map[string]string{"bos_token": "", "eos_token": ""})
		if err == nil {
			_, err = t.Render(question, 1, true)
		}
		return err == nil
	}
	return accepts(source) && !accepts(WithSystem(source, "b"))
}
