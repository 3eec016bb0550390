// Package gate limits the resources that unauthenticated peers can consume on a node: connections, time, memory and log lines.
package gate

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

// Limits of a Log.
const (
	repeatAfter = time.Minute // between two lines with the same subject
	maxLines    = 20          // in that time
)

// Log is a rate-limited log for authentication failures and other warnings that unauthenticated peers can trigger. The methods
// of a nil Log do nothing.
type Log struct {
	to *slog.Logger

	mu      sync.Mutex
	started time.Time       // start of the current interval
	lines   map[string]bool // subjects already logged in this interval
	omitted int             // warnings suppressed since the last line
}

// NewLog returns a Log that writes to the given logger.
func NewLog(to *slog.Logger) *Log { return &Log{to: to} }

// Add logs a rejected connection. addr is the other end, host:port.
func (l *Log) Add(text, addr string, reason error) {
	host, _, _ := net.SplitHostPort(addr)
	l.write(cmp.Or(host, addr)+" "+withoutNumbers(reason.Error()), text, "addr", addr, "reason", reason)
}

// Warn logs any other warning that a peer can trigger.
func (l *Log) Warn(text string) { l.write(withoutNumbers(text), text) }

// withoutNumbers removes digits, so that messages that differ only in ports or sizes compare equal.
func withoutNumbers(text string) string {
	return strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return -1
		}
		return r
	}, text)
}

// write writes a line if one is due.
func (l *Log) write(about, text string, args ...any) {
	if l == nil {
		return
	}
	omitted, due := l.due(about, time.Now())
	if !due {
		return
	}
	if omitted > 0 {
		args = append(args, "more_like_this", omitted)
	}
	l.to.Log(context.Background(), slog.LevelWarn, text, args...)
}

// due reports whether to write a line, and how many were omitted before it.
func (l *Log) due(about string, now time.Time) (omitted int, due bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lines == nil || now.Sub(l.started) >= repeatAfter {
		l.started, l.lines = now, map[string]bool{}
	}
	if l.lines[about] || len(l.lines) == maxLines {
		l.omitted++
		return 0, false
	}
	l.lines[about] = true
	omitted, l.omitted = l.omitted, 0
	return omitted, true
}
