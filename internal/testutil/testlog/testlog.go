// Package testlog keeps a log in memory, for tests that read it while other goroutines write to it.
package testlog

import (
	"log/slog"
	"strings"
	"sync"
)

// Text is the text of a log. The zero value is empty.
type Text struct {
	mu  sync.Mutex
	all strings.Builder
}

// Write implements io.Writer.
func (t *Text) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all.Write(b)
}

// String returns what was written so far.
func (t *Text) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all.String()
}

// Logger returns a logger that writes to the text.
func (t *Text) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(t, nil)) }
