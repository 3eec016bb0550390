package main

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// console is the output of 'dlnode run': the log on standard error, and the reports of the node. With --events the reports are
// JSON lines on standard output. On a terminal, both look like the output of launch. Otherwise the reports are log records.
type console struct {
	log     *slog.Logger
	display *ui.Display // nil with --events
	live    bool        // the display shows the log as plain messages
	alone   atomic.Bool // it omits what concerns a cluster, until there is one
	events  *printer    // nil without --events
	loaded  func()      // ends the line that shows the time of loading
}

// openConsole validates the logging flags. The caller must close the console.
func (cmd *runCommand) openConsole() (*console, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cmd.logLevel)); err != nil {
		return nil, usage("--log-level: %q is not allowed (want debug, info, warn or error)", cmd.logLevel)
	}
	c, o := &console{live: !cmd.events && !cmd.logFormatSet && (cmd.solo || cmd.stderr.interactive())}, &slog.HandlerOptions{Level: level}
	c.alone.Store(cmd.solo && cmd.group == nil)
	c.loaded = func() {}
	switch {
	case c.live:
		c.display, c.log = cmd.stderr.display(), slog.New(plainHandler{level: level, handle: c.show})
		c.loaded = cmd.meter.loading()
		return c, nil
	case cmd.logFormat == "json":
		c.log = slog.New(slog.NewJSONHandler(cmd.stderr, o))
	case cmd.logFormat == "text":
		c.log = slog.New(slog.NewTextHandler(cmd.stderr, o))
	default:
		return nil, usage("--log-format: %q is not allowed (want text or json)", cmd.logFormat)
	}
	if cmd.events {
		c.events = cmd.stdout
	} else {
		c.display = plainDisplay(logLines{c.log})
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
	c.loaded()
	switch {
	case c.display == nil:
		c.events.jsonLine(l)
	case l.Progress != nil:
		p := ui.ProgressOf(l.Progress)
		if p.World > 1 {
			c.alone.Store(false)
		} else if c.alone.Load() {
			p.World = 0
		}
		c.display.Progress(p)
	case l.Epoch != nil:
		c.display.EndEpoch(*l.Epoch)
	}
}

// close ends the progress and returns the first error of writing. The log can still be written to. It may be called again.
func (c *console) close() error {
	c.loaded()
	if c.display != nil {
		return c.display.Close()
	}
	if err := c.events.failure(); err != nil {
		return fmt.Errorf("standard output: %w", err)
	}
	return nil
}

// plainHandler is a slog.Handler that passes each record to a function. It ignores groups and the attributes of the logger.
type plainHandler struct {
	level  slog.Level
	handle func(slog.Record)
}

// Enabled implements slog.Handler.
func (h plainHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level }

// WithAttrs implements slog.Handler.
func (h plainHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements slog.Handler.
func (h plainHandler) WithGroup(string) slog.Handler { return h }

// Handle implements slog.Handler.
func (h plainHandler) Handle(_ context.Context, r slog.Record) error {
	h.handle(r)
	return nil
}

// show prints a log record as launch prints an event: without time and level, but marked if it is a warning or an error.
func (c *console) show(r slog.Record) {
	text, kind := plainText(r)
	if kind != report.EventViewRejected && (kind != report.EventView || !c.alone.Load()) { // normal parts of the protocol
		c.display.Event(text)
	}
}

// plainText returns the line for a log record, and the kind of its event if it has one.
func plainText(r slog.Record) (string, report.EventKind) {
	text, details := r.Message, ""
	if r.Level >= slog.LevelError {
		text = "error: " + text
	} else if r.Level >= slog.LevelWarn {
		text = "warning: " + text
	}
	for a := range r.Attrs {
		switch a.Key {
		case "event": // its text is complete
			return text, report.EventKind(a.Value.String())
		case "error", "err", "url":
			text += fmt.Sprintf(": %v", a.Value)
		default:
			details += " " + a.String()
		}
	}
	return text + details, ""
}

// eventLog returns the logger for a component that runs beside the node and outlives it. With --events, its warnings and errors
// are also events of the given kind, so that a supervisor shows them. So is the first record after them, which reports the recovery.
func (c *console) eventLog(kind report.EventKind) *slog.Logger {
	var warned atomic.Bool // by the last record
	return slog.New(slog.NewMultiHandler(c.log.Handler(), plainHandler{handle: func(r slog.Record) {
		text, warns := r.Message, r.Level >= slog.LevelWarn
		if !warned.Swap(warns) && !warns {
			return
		}
		if warns {
			text = "warning: " + text
		}
		for a := range r.Attrs {
			if a.Key == "error" {
				text += fmt.Sprintf(": %v", a.Value)
			}
		}
		c.line(train.Line{Event: &train.Event{Time: r.Time, Kind: string(kind), Text: text}})
	}}))
}
