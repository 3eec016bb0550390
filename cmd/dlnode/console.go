package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"

	"golang.org/x/term"

	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/train"
)

// console is what 'dlnode run' writes: the log to standard error and, beside it, what the node reports. For a
// program (--events) that is JSON on standard output. For people it is the progress and a line for each epoch:
// below the log on a terminal, otherwise as lines of the log.
type console struct {
	log     *slog.Logger
	display *ui.Display // nil with --events

	mu   sync.Mutex
	json *json.Encoder // nil without --events
	err  error         // the first of json; nothing is written after it
}

// openConsole checks the flags of the log. The caller has to close the console.
func (m *Main) openConsole(f runFlags) (*console, error) {
	o := &slog.HandlerOptions{}
	var level slog.Level
	if err := level.UnmarshalText([]byte(f.logLevel)); err != nil {
		return nil, usage("--log-level: %q is not allowed (want debug, info, warn or error)", f.logLevel)
	}
	o.Level = level
	c := &console{}
	file, isFile := m.Stderr.(*os.File)
	live := !f.events && f.logFormat == "text" && isFile && term.IsTerminal(int(file.Fd())) && m.getenv("TERM") != "dumb"
	var to io.Writer = m.Stderr
	switch {
	case f.logFormat != "text" && f.logFormat != "json":
		return nil, usage("--log-format: %q is not allowed (want text or json)", f.logFormat)
	case f.events:
		c.json = json.NewEncoder(m.Stdout)
	case live:
		c.display = ui.Open(file, ui.Config{ASCII: !m.utf8()})
		to = c.display
	}
	if f.logFormat == "json" {
		c.log = slog.New(slog.NewJSONHandler(to, o))
	} else {
		c.log = slog.New(slog.NewTextHandler(to, o))
	}
	if !f.events && !live {
		c.display = ui.Start(logLines{c.log}, ui.Config{}, func() int { return 0 })
	}
	return c, nil
}

// logLines makes a log record of each line that a display writes.
type logLines struct{ log *slog.Logger }

func (l logLines) Write(lines []byte) (int, error) {
	for line := range strings.Lines(string(lines)) {
		l.log.Info(strings.TrimSpace(line))
	}
	return len(lines), nil
}

// line writes what the node reports.
func (c *console) line(l train.Line) {
	switch {
	case c.display == nil:
		c.encode(l)
	case l.Progress != nil:
		c.display.Progress(fleet.DisplayProgress(l.Progress))
	case l.Epoch != nil:
		c.display.EndEpoch(fleet.DisplayEpoch(l.Epoch))
	}
}

func (c *console) encode(l train.Line) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return
	}
	if err := c.json.Encode(l); err != nil {
		c.err = fmt.Errorf("standard output: %w", err)
	}
}

// close ends the progress and returns the first error of writing. The log can still be written to. It may be
// called again.
func (c *console) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.display == nil {
		return c.err
	}
	return errors.Join(c.err, c.display.Close())
}
