package main

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/dlnode/dlnode/internal/launch/ui"
)

// isTerminal reports whether w is a terminal.
func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// interactive reports whether w is a terminal that supports control sequences. All other output has a fixed format, which
// programs may parse.
func (m *Main) interactive(w io.Writer) bool { return isTerminal(w) && m.getenv("TERM") != "dumb" }

// style returns how messages to w are formatted. See https://no-color.org for NO_COLOR.
func (m *Main) style(w io.Writer) ui.Style {
	if !m.interactive(w) {
		return ui.Style{}
	}
	return ui.Style{Width: ui.TerminalWidth(w.(*os.File)), Color: m.getenv("NO_COLOR") == ""}
}

// printf prints a message in the style of w.
func (m *Main) printf(w io.Writer, format string, args ...any) {
	fmt.Fprint(w, m.style(w).Format(fmt.Sprintf(format, args...)))
}

// notef prints a line to standard error, after the program's name.
func (m *Main) notef(format string, args ...any) {
	m.printf(m.Stderr, "dlnode: %s\n", fmt.Sprintf(format, args...))
}

// display returns a display on w, which redraws its last line if w is interactive. The caller must close it.
func (m *Main) display(w io.Writer) *ui.Display {
	if m.interactive(w) {
		return ui.Open(w.(*os.File), ui.Config{ASCII: !m.utf8(), Color: m.style(w).Color})
	}
	return ui.Start(w, ui.Config{}, func() int { return 0 })
}

// utf8 reports whether the user's locale supports the characters of the progress bar.
func (m *Main) utf8() bool {
	for _, key := range []string{"LC_ALL", "LC_CTYPE", "LANG"} {
		if v := strings.ToLower(m.getenv(key)); v != "" {
			return strings.Contains(v, "utf-8") || strings.Contains(v, "utf8")
		}
	}
	return false
}
