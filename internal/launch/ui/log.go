package ui

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/train/report"
)

// Handler is a slog.Handler that passes each record to a function. It ignores groups and the attributes of the logger.
type Handler struct {
	Level slog.Level
	Func  func(slog.Record)
}

// Enabled implements slog.Handler.
func (h Handler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.Level }

// WithAttrs implements slog.Handler.
func (h Handler) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements slog.Handler.
func (h Handler) WithGroup(string) slog.Handler { return h }

// Handle implements slog.Handler.
func (h Handler) Handle(_ context.Context, r slog.Record) error {
	h.Func(r)
	return nil
}

// RecordText returns the line for a log record, and the kind of its event if it has one.
func RecordText(r slog.Record) (text string, kind report.EventKind) {
	text, details, count := r.Message, "", ""
	if r.Level >= slog.LevelError {
		text = "error: " + text
	} else if r.Level >= slog.LevelWarn {
		text = "warning: " + text
	}
	for a := range r.Attrs {
		switch a.Key {
		case "event":
			kind = report.EventKind(a.Value.String())
		case repeat.CountKey:
			count = fmt.Sprintf(" (and %v more like this)", a.Value)
		case "error", "err", "url":
			text += fmt.Sprintf(": %v", a.Value)
		default:
			details += " " + a.String()
		}
	}
	if kind != "" { // the text of an event is complete
		details = ""
	}
	return text + details + count, kind
}
