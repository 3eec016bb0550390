package view

import (
	"testing"
	"time"
)

// A member hears that another node has the final state: it ends its group, proposes nothing and copies. If that fails, or the other
// node leaves, it continues. Once it has the final state itself, it is in no view any more.
func TestAFinishedRunContinuesNowhere(t *testing.T) {
	now := time.Unix(1e9, 0)
	m := New(DefaultConfig(Fact{ID: "n1", Incarnation: 1, Addr: "one", Trajectory: [32]byte{1}}), StateVersion{}, now)
	m.Ready(now)
	other := Fact{ID: "n0", Incarnation: 2, Addr: "zero", Trajectory: [32]byte{1}, Finished: true}
	var installed, ends int
	play := func(d time.Duration) {
		installed, ends = 0, 0
		for end := now.Add(d); now.Before(end); {
			now = now.Add(20 * time.Millisecond)
			m.Tick(now)
			for _, e := range m.Take() {
				switch e.(type) {
				case Install:
					installed++
				case Boundary:
					ends++
				}
			}
		}
	}
	if play(time.Second); installed != 1 {
		t.Fatalf("%d views without another node", installed)
	}
	m.Up(now, other)
	if play(time.Second); ends != 1 || len(m.Sources()) != 1 {
		t.Fatalf("the group is ended %d times, sources %v", ends, m.Sources())
	}
	m.Quiet(now, StateVersion{Transition: 1}, Cause{}, nil)
	if play(time.Minute); installed != 0 {
		t.Error("it trains, though it can copy the final state")
	}
	m.SkipSources(now)
	if play(time.Second); installed != 1 {
		t.Error("it does not continue, though copying has failed")
	}
	if play(m.cfg.Patience); ends != 1 {
		t.Error("it does not try again to copy the final state")
	}
	m.Quiet(now, StateVersion{Transition: 2}, Cause{}, nil)
	m.Down(now, other, true)
	if play(time.Second); installed != 1 {
		t.Error("it does not continue, though the other node has left")
	}
	m.Up(now, Fact{ID: "n2", Incarnation: 3, Addr: "two", Trajectory: [32]byte{1}})
	m.End(now, StateVersion{Transition: 9})
	if play(time.Second); installed != 0 || !m.OthersLack() || !m.Fact().Finished {
		t.Errorf("after the end: %d views, others lack the state: %v, %+v", installed, m.OthersLack(), m.Fact())
	}
	v := (&View{Trajectory: [32]byte{1}, Generation: 99, Proposer: Node{"n2", 3}, Members: []Member{{ID: "n1", Incarnation: 1, Addr: "one", Entry: 1}, {ID: "n2", Incarnation: 3, Addr: "two", Entry: 99}}}).sealed()
	m.Receive(now, Msg{From: Fact{ID: "n2", Incarnation: 3, Addr: "two", Trajectory: [32]byte{1}}, Propose: v})
	for _, e := range m.Take() {
		if s, is := e.(Send); is && s.Msg.Refuse != nil && s.Msg.From.Finished {
			return
		}
	}
	t.Error("it does not reject a view after the end")
}

func TestAMemberThatHasEndedFirstIsAmongThePeersAtTheEnd(t *testing.T) {
	t.Parallel()
	c := newCluster(1, 3)
	c.settle(t, time.Minute)
	c.kill(c.nodes[2]) // it is no member of the last view
	c.settle(t, time.Minute)

	quick, slow := c.nodes[0].m, c.nodes[1].m
	now := c.clock(c.nodes[1])
	slow.End(now, StateVersion{Transition: 9})
	slow.Down(now, quick.Fact(), true)
	if live := slow.Peers(); len(live) > 0 {
		t.Fatalf("these nodes still count as live: %+v", live)
	}
	if got := slow.PeersAtEnd(); len(got) != 1 || got[0].Node() != quick.Self() {
		t.Errorf("got the peers %+v, want only %s", got, quick.Self())
	}
}
