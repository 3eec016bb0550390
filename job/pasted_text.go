package job

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Jobs are also pasted from web pages, word processors and chats. These functions remove the formatting that those add,
// preserving line numbers.

const (
	wide    = `\x{a0}\x{2007}\x{202f}\x{3000}` // non-breaking and ideographic spaces
	bullets = "–—−•·‣◦▪*"                      // before the items of a list
)

var (
	// fence matches a Markdown code fence, such as ```yaml.
	fence = regexp.MustCompile("^[ \t]*(```|~~~)")
	// jobField matches the beginning of a field that every job has.
	jobField = regexp.MustCompile(`(?m)^[ \t` + wide + `]*(data|model|loss|outputs)[ \t]*:`)
	// wideSpaces matches whitespace, including wide spaces, where YAML expects a space or a tab.
	wideSpaces = regexp.MustCompile(`(?m)(^|[:,\[{\-])[ \t` + wide + `]+`)
	// bullet matches a line of a list up to its text.
	bullet = regexp.MustCompile(`(?m)^([ \t` + wide + `]*)[` + bullets + `]([ \t` + wide + `])`)
	// curlyQuotes match a quoted value. Its text is in one of the last two groups.
	curlyQuotes = regexp.MustCompile(`(?m)((?:^|[:,\[{\-])[ \t` + wide + `]*)(?:[“”„]([^“”„\n]*)[“”]|[‘’‚]([^‘’‚\n]*)[‘’])`)
	// oddStart matches a plain value that was meant to be a list or quoted.
	oddStart = regexp.MustCompile(`^([` + bullets + `][ ` + wide + `]|[“”„‘’‚])`)
)

// typographic reports whether an unquoted value under n starts with a bullet or a curly quote.
func typographic(n *yaml.Node) bool {
	if n.Kind == yaml.ScalarNode {
		return n.Style == 0 && oddStart.MatchString(n.Value)
	}
	return slices.ContainsFunc(n.Content, typographic)
}

// withoutMarkdown clears all lines outside the Markdown code block that contains the job, if there is one.
func withoutMarkdown(data []byte) []byte {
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

// withoutTypography replaces wide spaces, indenting tabs, bullets and curly quotes.
func withoutTypography(data []byte) []byte {
	data = bullet.ReplaceAll(data, []byte("$1-$2"))
	data = curlyQuotes.ReplaceAllFunc(data, func(quoted []byte) []byte {
		m := curlyQuotes.FindSubmatch(quoted)
		text := strings.ReplaceAll(string(m[2])+string(m[3]), "'", "''")
		return []byte(string(m[1]) + "'" + text + "'")
	})
	return wideSpaces.ReplaceAllFunc(data, func(spaces []byte) []byte {
		var out []byte
		for _, r := range string(spaces) {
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
