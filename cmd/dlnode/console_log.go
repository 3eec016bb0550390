package main

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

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
	text, details := r.Message, ""
	if r.Level >= slog.LevelError {
		text = "error: " + text
	} else if r.Level >= slog.LevelWarn {
		text = "warning: " + text
	}
	for a := range r.Attrs {
		switch a.Key {
		case "event": // its text is complete
			if a.Value.String() != string(report.EventViewRejected) { // a normal part of the protocol
				c.display.Event(text)
			}
			return
		case "error", "err", "url":
			text += fmt.Sprintf(": %v", a.Value)
		default:
			details += " " + a.String()
		}
	}
	c.display.Event(text + details)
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
