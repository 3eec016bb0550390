package job

import (
	"bytes"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Jobs come from web pages, text processors and chats, too. The functions here turn what these add into YAML. All lines keep
// their numbers.

const (
	wide    = `\x{a0}\x{2007}\x{202f}\x{3000}` // blanks of web pages and of East Asian keyboards
	bullets = "–—−•·‣◦▪*"                      // before the items of a list
)

var (
	// fence matches a line around a text in Markdown: ```yaml, or ``` and the name of a file.
	fence = regexp.MustCompile("^[ \t]*(```|~~~)")
	// jobField matches the beginning of a field that every job has.
	jobField = regexp.MustCompile(`(?m)^[ \t` + wide + `]*(data|model|loss|outputs)[ \t]*:`)
	// wideSpaces are blanks where YAML has a blank or a tab.
	wideSpaces = regexp.MustCompile(`(?m)(^|[:,\[{\-])[ \t` + wide + `]+`)
	// bullet matches a line of a list up to its text.
	bullet = regexp.MustCompile(`(?m)^([ \t` + wide + `]*)[` + bullets + `]([ \t` + wide + `])`)
	// curlyQuotes match a quoted value. Its text is in one of the last two groups.
	curlyQuotes = regexp.MustCompile(`(?m)((?:^|[:,\[{\-])[ \t` + wide + `]*)(?:[“”„]([^“”„\n]*)[“”]|[‘’‚]([^‘’‚\n]*)[‘’])`)
	// oddStart matches a plain value that was meant to be a list or quoted.
	oddStart = regexp.MustCompile(`^([` + bullets + `][ ` + wide + `]|[“”„‘’‚])`)
)

// typographic reports whether a value below n begins with a bullet or a curly quote, and has no quotes of YAML.
func typographic(n *yaml.Node) bool {
	if n.Kind == yaml.ScalarNode {
		return n.Style == 0 && oddStart.MatchString(n.Value)
	}
	for _, item := range n.Content {
		if typographic(item) {
			return true
		}
	}
	return false
}

// withoutChat empties all lines but those of the job, if there are fences of Markdown.
func withoutChat(data []byte) []byte {
	lines := bytes.Split(data, []byte("\n"))
	begin := 0
	for i := 0; i <= len(lines); i++ {
		if i < len(lines) && !fence.Match(lines[i]) {
			continue
		}
		if part := bytes.Join(lines[begin:i], []byte("\n")); jobField.Match(part) {
			return append(bytes.Repeat([]byte("\n"), begin), part...)
		}
		begin = i + 1
	}
	return data
}

// withoutTypography replaces special blanks, tabs at the beginning of a line, bullets and curly quotes.
func withoutTypography(data []byte) []byte {
	data = bullet.ReplaceAll(data, []byte("$1-$2"))
	data = curlyQuotes.ReplaceAllFunc(data, func(quoted []byte) []byte {
		m := curlyQuotes.FindSubmatch(quoted)
		text := strings.ReplaceAll(string(m[2])+string(m[3]), "'", "''")
		return []byte(string(m[1]) + "'" + text + "'")
	})
	return wideSpaces.ReplaceAllFunc(data, func(blanks []byte) []byte {
		var out []byte
		for _, r := range string(blanks) {
			switch r {
			case '\t':
				out = append(out, "        "...)
			case '\u00a0', '\u2007', '\u202f', '\u3000':
				out = append(out, ' ')
			default:
				out = append(out, string(r)...)
			}
		}
		return out
	})
}
