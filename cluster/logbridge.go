package cluster

import (
	"bytes"
	"context"
	"errors"
	"log"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/net/gate"
)

// logBridge turns the lines that memberlist writes, "[WARN] memberlist: text", into records of a *slog.Logger.
type logBridge struct {
	to       *slog.Logger
	rejected *gate.Log   // rejections of known senders
	warned   *gate.Log   // other warnings, rate-limited separately so that rejections cannot hide them
	silent   atomic.Bool // set by Close, since memberlist logs errors about the sockets that it closes
}

func newLogBridge(to *slog.Logger) *logBridge {
	return &logBridge{to: to, rejected: gate.NewLog(to), warned: gate.NewLog(to)}
}

// The prefixes of memberlist's lines. Its errors are about single packets and nodes and are harmless, so they are warnings
// here.
var logLevels = []struct {
	prefix string
	level  slog.Level
}{
	{"[DEBUG] ", slog.LevelDebug},
	{"[INFO] ", slog.LevelInfo},
	{"[WARN] ", slog.LevelWarn},
	{"[ERR] ", slog.LevelWarn},
	{"[ERROR] ", slog.LevelWarn},
	{"Err: ", slog.LevelWarn},
}

// logger returns the logger for memberlist.
func (b *logBridge) logger() *log.Logger { return log.New(b, "", 0) }

// Write expects one line, which package log guarantees.
func (b *logBridge) Write(line []byte) (int, error) {
	if b.silent.Load() {
		return len(line), nil
	}
	text, level := bytes.TrimSpace(line), slog.LevelInfo
	for _, l := range logLevels {
		if rest, ok := bytes.CutPrefix(text, []byte(l.prefix)); ok {
			text, level = rest, l.level
			break
		}
	}
	text = bytes.TrimPrefix(text, []byte("memberlist: "))
	what, from, received := bytes.Cut(text, []byte(" from="))
	switch {
	case level != slog.LevelWarn:
		b.to.Log(context.Background(), level, "gossip: "+string(text))
	case received: // a message that can't be used
		b.rejected.Add("rejected gossip", string(from), explainRejection(string(what)))
	default: // an unauthenticated peer may have caused this too
		b.warned.Warn("gossip: " + string(text))
	}
	return len(line), nil
}

// explainRejection returns the reason for a line of memberlist about a message.
func explainRejection(text string) error {
	switch has := func(s string) bool { return strings.Contains(strings.ToLower(text), s) }; {
	case has("no installed keys could decrypt"):
		return errors.New("the peer has a different secret")
	case has("remote state is not encrypted"):
		return errors.New("the peer has no secret")
	case has("remote state is encrypted and encryption is not configured"):
		return errors.New("the peer has a secret, and this node has none")
	case has("unacceptable label"):
		_, rest, _ := strings.Cut(text, `"`)
		label, _, _ := strings.Cut(rest, `"`)
		return explainLabel(label)
	}
	return errors.New(text)
}
