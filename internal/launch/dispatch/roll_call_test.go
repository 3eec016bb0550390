package dispatch

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

func TestAFinishedRunWaitsOnceForASilentMachineAndSaysSo(t *testing.T) {
	t.Parallel()
	var said strings.Builder
	results, start := &runResults{}, time.Now()
	c := &client{site: &site{display: &display{log: slog.New(slog.NewTextHandler(&said, nil))}}, results: results}
	for _, name := range []string{"awake", "frozen"} {
		m := &machine{Machine: &Machine{Name: name}, conn: &connection{wake: notify.NewSignal()}}
		m.presence.hear(start, host.Report{})
		c.machines = append(c.machines, m)
	}
	results.newest.Store(&intact{})
	if c.awaitsRollCall(start.Add(time.Second)) {
		t.Error("it pauses during training")
	}

	results.newest.Store(&intact{Local: steer.Local{Final: true}})
	end := start.Add(2 * time.Second)
	if !c.awaitsRollCall(end) || said.Len() > 0 {
		t.Errorf("want a pause without a message, got %q", &said)
	}
	c.machine("awake").presence.hear(end.Add(time.Millisecond), host.Report{})
	for _, waited := range []time.Duration{noticeAfter, 2 * noticeAfter} {
		if !c.awaitsRollCall(end.Add(waited)) || strings.Count(said.String(), "waiting for frozen to answer") != 1 {
			t.Errorf("after %s, want a pause with one message, got %q", waited, &said)
		}
	}
	c.machine("frozen").disconnect(pipe.ErrLost)
	if c.awaitsRollCall(end.Add(host.Silence)) {
		t.Error("it waits for a machine whose connection is lost")
	}
}
