package agent

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

func TestOnlyARunThatHasNotStartedWaitsForOthersWithoutALimit(t *testing.T) {
	t.Parallel()
	join := cluster.Config{Join: []string{"10.0.0.1"}}
	for _, c := range []struct {
		what    string
		cfg     Config
		version uint64 // state version
		want    bool
	}{
		{"a new run", Config{Gossip: join}, 0, true},
		{"no other node is named", Config{}, 0, false},
		{"a checkpoint", Config{Gossip: join}, 7, false},
		{"a limit", Config{Gossip: join, Settings: Settings{ExpectFor: time.Second}}, 0, false},
		{"--min-nodes 1", Config{Gossip: join, Settings: Settings{MinNodes: 1}}, 0, false},
	} {
		a, state := agent{cfg: c.cfg}, step.State{}
		state.Transition = c.version
		if got := a.waitsForOthers(&state); got != c.want {
			t.Errorf("%s: %v", c.what, got)
		}
	}
}

func TestANodeWithoutAnswersSaysWhatItDoes(t *testing.T) {
	t.Parallel()
	failed := &cluster.JoinError{Tries: []cluster.Try{{Seed: "b.lan:7946", Err: errors.New("no such host")}}}
	for _, c := range []struct {
		trains, waits bool
		minNodes      int
		want          string
	}{
		{false, true, 1, "Training starts when one answers"},
		{false, false, 1, "After --expect-for (10s by default), this node trains without them"},
		{false, false, 2, "Training resumes when there are 2 nodes (min_nodes). If the others have finished the run, start this node with --min-nodes 1"},
		{true, false, 2, "This node trains without them"},
		{true, true, 1, "This node trains without them"},
	} {
		got := unansweredText(failed, c.trains, c.waits, c.minNodes)
		if !strings.Contains(got, "b.lan:7946 (no such host). "+c.want) {
			t.Errorf("trains %v, waits %v: %s", c.trains, c.waits, got)
		}
	}
}

// closingAddr returns an address that closes each connection, until the test ends.
func closingAddr(t *testing.T) string {
	dead := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { dead.Close() })
	go func() {
		for c, err := dead.Accept(); err == nil; c, err = dead.Accept() {
			c.Close()
		}
	}()
	return dead.Addr().String()
}

// The node that its user has started is the clock: it warns after a second, and a second time after four.
func TestASupervisedNodeGivesTheOthersTimeToStart(t *testing.T) {
	t.Parallel()
	f, seed, began := newCluster(t, smallTask(t)), closingAddr(t), time.Now()
	var warnings atomic.Int32
	count := func(l report.Line) {
		if l.Event != nil && l.Event.EventKind() == report.EventUnreachable {
			warnings.Add(1)
		}
	}
	forbid := func(l report.Line) {
		isWarning := l.Event != nil && l.Event.EventKind() == report.EventUnreachable
		if isWarning && (l.Event.Time.Sub(began) < supervisedStart || strings.Contains(l.Event.Text, "--join")) {
			t.Errorf("after %v: %s", l.Event.Time.Sub(began), l.Event.Text)
		}
	}
	operated, supervised := f.config("a", seed, 0), f.config("b", seed, 0)
	withoutData := f.fromPeers("c", seed, 0, f.task.Job)
	operated.Line = count
	supervised.Line, supervised.Supervised, supervised.ExpectFor = forbid, true, time.Hour
	withoutData.Line, withoutData.Supervised = forbid, true
	for _, c := range []Config{supervised, withoutData, operated} {
		f.wg.Go(func() {
			if _, err := f.runHere(t.Context(), c); err != nil {
				t.Error(err)
			}
		})
	}
	f.until("the warnings of the other node", func() bool { return warnings.Load() >= 2 })
}

// With a limit, a node whose only seed is dead begins alone.
func TestANodeBeginsAloneAfterItsLimit(t *testing.T) {
	t.Parallel()
	f := newCluster(t, smallTask(t))
	c := f.config("a", closingAddr(t), 0)
	c.ExpectFor = 100 * time.Millisecond
	<-f.start(t.Context(), c)
	if o := f.out["a"]; o.err != nil || !o.Finished {
		t.Errorf("%+v", o)
	}
}
