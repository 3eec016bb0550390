package main

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// eventLog returns the log for a part of the process that works beside the node and outlives it. With --events, its warnings are
// also events of a kind, so that a supervisor shows them.
func (c *console) eventLog(kind report.EventKind) *slog.Logger {
	return slog.New(slog.NewMultiHandler(c.log.Handler(), &warnings{kind: kind, line: c.line}))
}

// warnings is a slog.Handler that makes an event of each warning and error, and of the next other record after one, which says
// how it went on.
type warnings struct {
	kind   report.EventKind
	line   func(train.Line)
	warned atomic.Bool // by the last record
}

// Enabled implements slog.Handler.
func (w *warnings) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }

// WithAttrs implements slog.Handler. Events have no attributes.
func (w *warnings) WithAttrs([]slog.Attr) slog.Handler { return w }

// WithGroup implements slog.Handler.
func (w *warnings) WithGroup(string) slog.Handler { return w }

// Handle implements slog.Handler. Of the attributes, the text gets the error.
func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	text, warns := r.Message, r.Level >= slog.LevelWarn
	if !w.warned.Swap(warns) && !warns {
		return nil
	}
	if warns {
		text = "warning: " + text
	}
	for a := range r.Attrs {
		if a.Key == "error" {
			text += fmt.Sprintf(": %v", a.Value)
		}
	}
	w.line(train.Line{Event: &train.Event{Time: r.Time, Kind: string(w.kind), Text: text}})
	return nil
}
