package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/train"
)

// console is the output of 'dlnode run': the log on standard error, and the reports of the node. With --events the reports are
// JSON lines on standard output. On a terminal, both look like the output of launch. Otherwise the reports are log records.
type console struct {
	log     *slog.Logger
	display *ui.Display // nil with --events
	live    bool        // the display is a terminal, and shows the log

	mu   sync.Mutex
	json *json.Encoder // nil without --events
	err  error         // the first of json; nothing is written after it
}

// openConsole validates the logging flags. The caller must close the console.
func (m *Main) openConsole(f runFlags) (*console, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(f.logLevel)); err != nil {
		return nil, usage("--log-level: %q is not allowed (want debug, info, warn or error)", f.logLevel)
	}
	c, o := &console{live: !f.events && !f.logFormatSet && m.interactive(m.Stderr)}, &slog.HandlerOptions{Level: level}
	switch {
	case c.live:
		c.display, c.log = m.display(m.Stderr), slog.New(plainHandler{level: level, handle: c.show})
		return c, nil
	case f.logFormat == "json":
		c.log = slog.New(slog.NewJSONHandler(m.Stderr, o))
	case f.logFormat == "text":
		c.log = slog.New(slog.NewTextHandler(m.Stderr, o))
	default:
		return nil, usage("--log-format: %q is not allowed (want text or json)", f.logFormat)
	}
	if f.events {
		c.json = json.NewEncoder(m.Stdout)
	} else {
		c.display = m.display(logLines{c.log})
	}
	return c, nil
}

// logLines turns each line that a display writes into a log record.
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
