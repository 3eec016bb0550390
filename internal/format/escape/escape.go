// Package escape keeps names and messages from becoming commands or structure. Columns, classes and files may have any
// name, so a line break in one could end a YAML comment, and an escape sequence could control a terminal.
//
// It replaces control characters by Go's escapes, such as \x1b, which are also valid in a quoted YAML string. Invalid
// UTF-8 becomes U+FFFD. Escaping a text again does not change it.
package escape

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsControl reports whether a character commands a terminal, ends a line, changes the direction of writing, or is not
// allowed in YAML or XML.
func IsControl(r rune) bool {
	switch r {
	case '\u2028', '\u2029', '\ufeff', '\ufffe', '\uffff':
		return true
	}
	return unicode.IsControl(r) || r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069
}

// Text escapes a message for a terminal. It keeps tabs and line ends.
func Text(text string) string { return escape(text, true) }

// Line escapes a text that must stay on one line, such as a comment or a label. It keeps tabs.
func Line(text string) string { return escape(text, false) }

func escape(text string, keepLines bool) string {
	var b strings.Builder
	for i, r := range text {
		endsLine := r == '\n' || strings.HasPrefix(text[i:], "\r\n")
		if IsControl(r) && r != '\t' && !(keepLines && endsLine) {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Lines is an argument of [Sprintf] whose line breaks are intended. The names in it must already be escaped or quoted.
type Lines string

// Sprintf is like [fmt.Sprintf], but only the format and arguments of the type [Lines] can begin a new line. It passes
// all other texts through [Line].
func Sprintf(format string, args ...any) string {
	escaped := make([]any, len(args))
	for i, arg := range args {
		_, isLines := arg.(Lines)
		if v := reflect.ValueOf(arg); isLines || v.CanInt() || v.CanUint() || v.CanFloat() {
			escaped[i] = arg
		} else {
			escaped[i] = Line(fmt.Sprint(arg))
		}
	}
	return fmt.Sprintf(format, escaped...)
}

// A Stream is like [Text] for a text that arrives in parts, which may end within a character or a line end.
type Stream struct{ held []byte }

// Next returns the escaped text so far, except for an incomplete end.
func (s *Stream) Next(part []byte) string {
	text := append(s.held, part...)
	end := len(text)
	for i := max(0, len(text)-utf8.UTFMax+1); i < len(text); i++ {
		if !utf8.FullRune(text[i:]) || string(text[i:]) == "\r" {
			end = i
			break
		}
	}
	s.held = append([]byte(nil), text[end:]...)
	return Text(string(text[:end]))
}

// Rest returns what Next has held back.
func (s *Stream) Rest() string {
	rest := Text(string(s.held))
	s.held = nil
	return rest
}
