// Package gate limits the resources that unauthenticated peers can consume on a node: connections, time, memory and log lines.
package gate

import (
	"cmp"
	"log/slog"
	"net"

	"github.com/dlnode/dlnode/internal/sys/repeat"
)

// maxLines is the number of different warnings that a Log writes per minute.
const maxLines = 20

// Log is a rate-limited log for authentication failures and other warnings that unauthenticated peers can trigger. The methods
// of a nil Log do nothing.
type Log struct {
	to      *slog.Logger
	counter repeat.Counter
}

// NewLog returns a Log that writes to the given logger.
func NewLog(to *slog.Logger) *Log { return &Log{to: to, counter: repeat.Counter{Limit: maxLines}} }

// Add logs a rejected connection. addr is the other end, host:port.
func (l *Log) Add(text, addr string, reason error) {
	host, _, _ := net.SplitHostPort(addr)
	l.write(cmp.Or(host, addr)+" "+repeat.WithoutNumbers(reason.Error()), text, "addr", addr, "reason", reason)
}

// Warn logs any other warning that a peer can trigger.
func (l *Log) Warn(text string) { l.write(repeat.WithoutNumbers(text), text) }

func (l *Log) write(about, text string, args ...any) {
	if l == nil {
		return
	}
	l.counter.Add(about, func(omitted int) {
		if omitted > 0 {
			args = append(args, repeat.CountKey, omitted)
		}
		l.to.Warn(text, args...)
	})
}
