package rpc

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
)

// Changes of the system's clock must not change how long a group seems to wait: times need a monotonic reading, which
// Round(0) removes.
func TestTimesOfProgressFollowTheMonotonicClock(t *testing.T) {
	nodes := []*node{newNode(t, 0), newNode(t, 1)}
	nodes[0].start(0, nodes, func(c *GroupConfig) { c.Addrs[1] = silent(t) })
	g := nodes[0].group
	quiet := func() {
		t.Helper()
		p := g.Progress()
		if !p.Computing || !p.Peers[1].WaitingSince.IsZero() || !p.Peers[1].SendingSince.IsZero() {
			t.Fatalf("%+v", p)
		}
	}
	quiet()
	before := time.Now()
	g.Start(nodes[0].op(1, 10))
	g.links[1].activity.sendStarted.Store(g.activity.now())
	after := time.Now()
	p := g.Progress()
	for name, at := range map[string]time.Time{"waiting": p.Peers[1].WaitingSince, "sending": p.Peers[1].SendingSince} {
		if at == at.Round(0) {
			t.Errorf("%s: %v has no monotonic reading", name, at)
		}
		if at.Before(before) || at.After(after) {
			t.Errorf("%s: %v is not within %v and %v", name, at, before, after)
		}
	}
	g.links[1].activity.sent(&g.activity, 1, 1)
	g.Close(allreduce.Broken, "", "enough")
	quiet()
}

// 0 means that there is no time.
func TestNowIsNeverZero(t *testing.T) {
	w := groupActivity{base: time.Now().Add(time.Hour)}
	if w.now() < 1 || w.time(w.now()).IsZero() || !w.time(0).IsZero() {
		t.Fatal(w.now())
	}
}
