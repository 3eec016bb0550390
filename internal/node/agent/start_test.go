package agent

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/engine/step"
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

// With a limit, a node whose only seed is dead begins alone.
func TestANodeBeginsAloneAfterItsLimit(t *testing.T) {
	t.Parallel()
	dead := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer dead.Close()
	go func() {
		for c, err := dead.Accept(); err == nil; c, err = dead.Accept() {
			c.Close()
		}
	}()
	f := newCluster(t, smallTask(t))
	c := f.config("a", dead.Addr().String(), 0)
	c.ExpectFor = 100 * time.Millisecond
	<-f.start(t.Context(), c)
	if o := f.out["a"]; o.err != nil || !o.Finished {
		t.Errorf("%+v", o)
	}
}
