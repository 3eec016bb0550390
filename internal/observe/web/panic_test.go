package web

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/observe"
)

// buggy is a History and Samples that panic.
type buggy struct{ ran chan struct{} }

func (b buggy) Run() observe.Run         { close(b.ran); panic("history") }
func (buggy) Poll() (observe.Run, error) { return observe.Run{}, nil }
func (buggy) AddTo(*observe.Run)         { panic("samples") }
func (buggy) Inherit(observe.Run)        {}

func TestAPanicOfThePageIsOnlyLogged(t *testing.T) {
	log, b := &testlog.Text{}, buggy{make(chan struct{})}
	n := NewNode(NodeConfig{Dir: t.TempDir(), Open: func() (History, error) { return b, nil }, Samples: b, Log: slog.New(slog.NewTextHandler(log, nil))})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-b.ran
		cancel()
	}()
	n.journal.wanted.Send()
	n.Run(ctx)
	if answer, _ := n.Past(ctx, 0); answer != nil || strings.Count(log.String(), "the live page panicked") != 2 {
		t.Errorf("answer %q, log:\n%s", answer, log)
	}
}
