package ui

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// Style formats messages for a terminal. The zero value leaves them unchanged.
type Style struct {
	Width int  // in columns; 0 disables wrapping
	Color bool // highlight warnings and errors
}

var (
	// severity matches the start of a warning or an error, which may follow the name of the program or of a node.
	severity = regexp.MustCompile(`^(?:\S+: )?(warning|error): `)
	// label matches the first column of a line such as "best epoch     3 of 5".
	label = regexp.MustCompile(`^ *\S.{0,24}?  +`)
	// colors are the ECMA-48 parameters of each severity: yellow and bold red.
	colors = map[string]string{"warning": "33", "error": "1;31"}
)

// Format wraps the lines of a text between words, and colors those that start with "warning:" or "error:".
func (s Style) Format(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = wrap(line, s.Width)
		if m := severity.FindStringSubmatch(line); m != nil && s.Color {
			lines[i] = "\x1b[" + colors[m[1]] + "m" + lines[i] + "\x1b[0m"
		}
	}
	return strings.Join(lines, "\n")
}

// wrap breaks a line at spaces. If the line has two columns, it continues in the second. Indented commands
// stay on one line so that they can be copied, and so do words that are longer than the width.
func wrap(line string, width int) string {
	out := label.FindString(line)
	if width <= 0 || strings.HasPrefix(line, "  dlnode ") || out == "" && strings.HasPrefix(line, " ") {
		return line
	}
	indent := utf8.RuneCountInString(out)
	column := indent
	for i, word := range strings.Split(line[len(out):], " ") {
		n := utf8.RuneCountInString(word)
		if i > 0 && n > 0 && column+1+n > width {
			out, column = strings.TrimRight(out, " ")+"\n"+strings.Repeat(" ", indent), indent
		} else if i > 0 {
			out, column = out+" ", column+1
		}
		out, column = out+word, column+n
	}
	return out
}
