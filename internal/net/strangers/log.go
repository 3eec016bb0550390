// Package strangers bounds what callers cost a node that have not shown that they belong to its cluster: lines in its log,
// connections, time and memory.
package strangers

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
	repeatAfter = time.Minute // between two lines about the same
	maxLines    = 20          // in that time
)

// Log logs that one end of a connection refuses the other, and other warnings that strangers can cause. It writes few lines, however many connections there are. The methods of
// a nil Log do nothing.
type Log struct {
	to *slog.Logger

	mu      sync.Mutex
	begun   time.Time       // of the present interval
	lines   map[string]bool // what the lines in the interval are about
	omitted int             // warnings without a line since the last line
}

// NewLog returns a Log that writes to another one.
func NewLog(to *slog.Logger) *Log { return &Log{to: to} }

// Add logs a refusal. addr is the other end, host:port.
func (l *Log) Add(text, addr string, reason error) {
	host, _, _ := net.SplitHostPort(addr)
	l.write(cmp.Or(host, addr)+" "+withoutNumbers(reason.Error()), text, "addr", addr, "reason", reason)
}

// Warn logs something else that others can cause.
func (l *Log) Warn(text string) { l.write(withoutNumbers(text), text) }

// withoutNumbers returns what texts have in common that differ only in ports or sizes.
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
	if l.lines == nil || now.Sub(l.begun) >= repeatAfter {
		l.begun, l.lines = now, map[string]bool{}
	}
	if l.lines[about] || len(l.lines) == maxLines {
		l.omitted++
		return 0, false
	}
	l.lines[about] = true
	omitted, l.omitted = l.omitted, 0
	return omitted, true
}
