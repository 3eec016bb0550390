package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"golang.org/x/term"

	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/internal/sys/spool"
)

// A printer is standard output or standard error. It records the first error of writing, which fails the command when it has ended,
// so commands need not check what they print. It is safe for concurrent use.
type printer struct {
	w        io.Writer
	terminal *os.File  // w, if that is a terminal that supports control sequences
	look     ui.Config // of a terminal
	meter    *progressMeter

	escaping sync.Mutex     // guards escaper
	escaper  *escape.Stream // nil unless w is a terminal, of any kind

	mu      sync.Mutex                                     // orders the calls of w
	onError func(error) error                              // see detach; guarded by mu, as are the next two
	spool   *spool.Writer                                  // takes the place of w after detach
	hurried func() bool                                    // reports whether the user has asked the process to stop
	notice  atomic.Pointer[func(w io.Writer, text string)] // see formatNotices
	err     atomic.Pointer[error]
}

// newPrinter returns a printer for w. See https://no-color.org for NO_COLOR.
func (m *Main) newPrinter(w io.Writer) *printer {
	p := &printer{w: w, meter: m.meter}
	f := asTerminal(w)
	if f != nil {
		p.escaper = &escape.Stream{}
	}
	if f != nil && m.getenv("TERM") != "dumb" && shell.EnableEscapeCodes(f) {
		locale := strings.ToLower(cmp.Or(m.getenv("LC_ALL"), m.getenv("LC_CTYPE"), m.getenv("LANG")))
		utf8 := strings.Contains(locale, "utf-8") || strings.Contains(locale, "utf8")
		p.terminal, p.look = f, ui.Config{Live: true, ASCII: !utf8, Color: m.getenv("NO_COLOR") == ""}
	}
	return p
}

// asTerminal returns the file of a stream if it is a terminal, and nil otherwise.
func asTerminal(stream any) *os.File {
	if f, ok := stream.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return f
	}
	return nil
}

// interactive reports whether the output goes to a terminal that supports control sequences. All other output has a fixed format,
// which programs may parse.
func (p *printer) interactive() bool { return p.terminal != nil }

// Write implements io.Writer. It first ends a line of progress. A terminal gets control characters as escapes, while a
// file or a pipe gets the exact bytes.
func (p *printer) Write(b []byte) (int, error) {
	p.meter.end()
	if p.escaper == nil {
		return p.write(b)
	}
	p.escaping.Lock()
	defer p.escaping.Unlock()
	if _, err := p.write([]byte(p.escaper.Next(b))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// styled is a printer for text with dlnode's own control sequences, in which the names are already escaped.
type styled struct{ p *printer }

func (s styled) Write(b []byte) (int, error) {
	s.p.meter.end()
	s.p.writeHeld()
	return s.p.write(b)
}

// writeHeld writes the incomplete character at which the last Write may have ended.
func (p *printer) writeHeld() {
	if p.escaper == nil {
		return
	}
	p.escaping.Lock()
	defer p.escaping.Unlock()
	if rest := p.escaper.Rest(); rest != "" {
		_, _ = p.write([]byte(rest)) // it records an error
	}
}

func (p *printer) write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.w
	if p.spool != nil {
		w = p.spool
	}
	n, err := w.Write(b)
	if err != nil && p.onError != nil && (p.interactive() || p.onError(err) == nil) {
		return len(b), nil
	}
	p.record(err)
	return n, err
}

// detach queues the output, so that a stalled reader cannot stall the process: see package spool. It passes each write
// error to f, which must not print. If f returns nil, the output is dropped without an error. Output to a closed
// terminal is dropped too, since writing may fail before SIGHUP arrives.
func (p *printer) detach(f func(error) error, hurried func() bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onError, p.hurried = f, hurried
	if p.spool == nil {
		p.spool = spool.New(p.w, p.droppedNotice)
	}
}

// formatNotices sets how a stream with a fixed format says that lines were dropped.
func (p *printer) formatNotices(format func(w io.Writer, text string)) { p.notice.Store(&format) }

func (p *printer) droppedNotice(lines int) []byte {
	var b bytes.Buffer
	text := "dropped " + ui.Plural(lines, "line") + " of output, since nobody read them"
	if format := p.notice.Load(); format != nil {
		(*format)(&b, text)
	} else {
		fmt.Fprintf(&b, "dlnode: %s\n", text)
	}
	return b.Bytes()
}

// flushAfterStop is how long a process that was asked to stop waits for the reader of its output.
const flushAfterStop = 2 * time.Second

// flush waits until a detached stream has written all queued output, which includes the command's result.
func (p *printer) flush() {
	p.writeHeld()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.spool == nil {
		return
	}
	var limit time.Duration
	if p.hurried() {
		limit = flushAfterStop
	}
	if err := p.spool.Flush(limit); err != nil && !p.interactive() && p.onError(err) != nil {
		p.record(err)
	}
}

func (p *printer) record(err error) {
	if err != nil {
		p.err.CompareAndSwap(nil, &err)
	}
}

// failure returns the first error of writing, or nil.
func (p *printer) failure() error { return *cmp.Or(p.err.Load(), new(error)) }

// printf prints text for people, and escapes its control characters. Data that must stay as it is goes through Write.
func (p *printer) printf(format string, args ...any) { p.print(ui.Style{}, format, args...) }

func (p *printer) print(style ui.Style, format string, args ...any) {
	fmt.Fprint(styled{p}, style.Format(escape.Text(fmt.Sprintf(format, args...))))
}

// lines prints each text on a line.
func (p *printer) lines(all ...string) {
	for _, line := range all {
		p.printf("%s\n", line)
	}
}

// style returns how messages are formatted.
func (p *printer) style() ui.Style {
	if !p.interactive() {
		return ui.Style{}
	}
	return ui.Style{Width: ui.TerminalWidth(p.terminal), Color: p.look.Color}
}

// messagef is like printf, but wraps and colors the text on a terminal.
func (p *printer) messagef(format string, args ...any) {
	p.print(p.style(), format, args...)
}

// notef prints a line to standard error, after the program's name.
func (m *Main) notef(format string, args ...any) {
	m.stderr.messagef("dlnode: %s\n", fmt.Sprintf(format, args...))
}

// Remark prints a text with notef.
func (m *Main) Remark(text string) { m.notef("%s", text) }

// json prints a value as indented JSON.
func (p *printer) json(v any) {
	enc := json.NewEncoder(p)
	enc.SetIndent("", "  ")
	p.record(enc.Encode(v))
}

// jsonLine prints a value as one line of JSON. It prints nothing after an error, so that a stream of lines has no gap.
func (p *printer) jsonLine(v any) {
	if p.failure() == nil {
		p.record(json.NewEncoder(p).Encode(v))
	}
}

// A table holds rows of cells, which are formatted as by fmt.Sprint; nil is a dash. Rows may differ in length.
type table [][]any

func (t *table) add(cells ...any) { *t = append(*t, cells) }

// table prints left-aligned columns.
func (p *printer) table(t table) { p.columns(t, 0, "\n") }

// numbers prints right-aligned columns.
func (p *printer) numbers(t table) { p.columns(t, tabwriter.AlignRight, "\t\n") }

func (p *printer) columns(t table, align uint, end string) {
	w := tabwriter.NewWriter(p, 0, 0, 2, ' ', align)
	for _, row := range t {
		fmt.Fprint(w, joinFunc(row, "\t", cellText), end)
	}
	p.record(w.Flush())
}

func cellText(cell any) string {
	if cell == nil {
		return "-"
	}
	return ui.Clean(fmt.Sprint(cell))
}

// display returns a display, which redraws its last line on a terminal. The caller must close it.
func (p *printer) display() *ui.Display {
	p.meter.end()
	if p.interactive() {
		return ui.Start(styled{p}, p.look, func() int { return ui.TerminalWidth(p.terminal) })
	}
	return plainDisplay(p)
}

// plainDisplay returns a display that only appends lines.
func plainDisplay(w io.Writer) *ui.Display { return ui.Start(w, ui.Config{}, func() int { return 0 }) }
