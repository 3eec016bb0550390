package view

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// Nodes join and die, messages are lost, and with every second seed clocks jump.
func TestAllLivingNodesEndInOneView(t *testing.T) {
	jumps := []time.Duration{5 * time.Minute, -10 * time.Minute, time.Hour, -time.Hour}
	for seed := range uint64(longtest.Or(42, 168)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := newCluster(seed, 1+int(seed%7))
			c.loss = int(seed%3) * 8
			c.settle(t, time.Minute)
			for range 4 {
				if n := c.nodes[c.rnd.IntN(len(c.nodes))]; c.rnd.IntN(3) == 0 {
					c.join(1, 0)
				} else if n.alive && c.living > 1 {
					c.kill(n)
				}
				c.run(c.now+c.between(0, 600*time.Millisecond), nil)
				if seed%2 == 1 {
					for range 3 {
						c.nodes[c.rnd.IntN(len(c.nodes))].skew += jumps[c.rnd.IntN(len(jumps))]
					}
					c.settle(t, 2*time.Minute) // two nodes whose pings are lost again and again are kept apart for 80 s
				}
			}
			c.settle(t, time.Minute)
		})
	}
}

func TestADeadCoordinatorIsReplacedWithoutATimeout(t *testing.T) {
	c := newCluster(1, 4)
	c.settle(t, time.Minute)
	c.kill(c.nodes[0])
	if took := c.settle(t, time.Minute); took > 300*time.Millisecond {
		t.Errorf("a refused connection is certain, yet it took %s", took)
	}
	if got, _ := c.nodes[1].m.Status(c.clock(c.nodes[1])); got != c.nodes[1].m.Self() {
		t.Errorf("the coordinator is %s, want the next in seniority", got)
	}
}

// aMachine returns the machine of a node that is alone.
func aMachine(minNodes int) (*Machine, time.Time) {
	now := time.Unix(1e9, 0)
	cfg := DefaultConfig(Fact{ID: "n0", Incarnation: 1, Addr: "0", Trajectory: [32]byte{1}})
	cfg.MinNodes = minNodes
	m := New(cfg, StateVersion{}, now)
	m.Ready(now)
	return m, now
}

func TestBelowMinNodesNothingIsProposed(t *testing.T) {
	m, now := aMachine(2)
	note := ""
	for range 400 {
		now = now.Add(10 * time.Millisecond)
		m.Tick(now)
		for _, e := range m.Take() {
			switch e := e.(type) {
			case Install:
				t.Fatal("it trains alone")
			case Note:
				note = e.Text
			}
		}
	}
	if note != "waiting for 2 nodes (min_nodes), 1 so far (n0)" {
		t.Errorf("it logs %q", note)
	}
}

func TestWaitingNodesThatHaveLostEachOtherMeetAgain(t *testing.T) {
	c := newCluster(1, 2)
	for _, n := range c.nodes {
		n.m.cfg.MinNodes = 3
	}
	c.run(5*time.Second, nil)
	for i, n := range c.nodes {
		other := c.nodes[1-i].m.Self()
		c.happen(n, func(m *Machine, now time.Time) {
			m.Suspect(now, other)
			m.Take() // the ping is lost
			m.PingFailed(now, Ping{To: other, Sent: m.now}, false, "no answer")
		})
		if len(n.m.Peers()) != 0 {
			t.Fatalf("%s has not lost %s", n.m.Self(), other)
		}
	}
	c.run(c.now+5*time.Second, nil)
	for _, n := range c.nodes {
		if len(n.m.Peers()) != 1 {
			t.Errorf("%s is still alone", n.m.Self())
		}
	}
}

func TestOldAndForeignProposalsAreRejected(t *testing.T) {
	c := newCluster(1, 2)
	c.settle(t, time.Minute)
	m, now := c.nodes[1].m, c.clock(c.nodes[1])
	before := m.Running().Name()
	old := *m.Running()
	old.Generation--
	// The view of a node outside, in which one member of the running view would not stay.
	outside := Member{ID: "x", Incarnation: 9, Addr: "9", Entry: 1}
	foreign := View{Trajectory: m.self.Trajectory, Generation: m.generation + 5, Proposer: outside.Node(), MinNodes: 1, Members: []Member{outside, m.Running().Members[m.Running().Rank(m.Self())]}}
	for _, v := range []View{old, foreign} {
		m.Receive(now, Msg{From: c.nodes[0].m.Fact(), Propose: &v})
		refused := slices.ContainsFunc(m.Take(), func(e Effect) bool { s, ok := e.(Send); return ok && s.Msg.Refuse != nil })
		if !refused || m.Running().Name() != before {
			t.Errorf("generation %d of %d members: rejected %v", v.Generation, len(v.Members), refused)
		}
	}
}

// Two nodes whose link broke twice are no neighbours, but that does not take a view below min_nodes.
func TestABadLinkDoesNotTakeAViewBelowMinNodes(t *testing.T) {
	c := newCluster(1, 2)
	for _, n := range c.nodes {
		n.m.cfg.MinNodes = 2
	}
	c.settle(t, time.Minute)
	a, b := c.nodes[0].m, c.nodes[1].m
	for _, m := range []*Machine{a, b} {
		m.peers.links.broke(a.Self(), b.Self())
		m.peers.links.broke(a.Self(), b.Self())
		m.phase = idle
		m.coordinator.considerProposing()
		if p := m.coordinator.proposal; p != nil && p.view.World() < 2 {
			t.Errorf("%s proposes a view of %d nodes, min_nodes is 2", m.Self(), p.view.World())
		}
	}
	if a.coordinator.proposal == nil && b.coordinator.proposal == nil {
		t.Error("neither node proposes a view")
	}
}

func TestAMemberWithoutTheBaseOfAChangeAsksForTheWholeView(t *testing.T) {
	c := newCluster(1, 3)
	c.settle(t, time.Minute)
	c.logs = true
	m := c.nodes[2].m
	c.kill(c.nodes[1])
	c.run(c.now+time.Minute, func() bool { return m.phase == idle })
	m.last = nil // it has forgotten the view
	m.peers.updateAll()
	c.settle(t, time.Minute)
	if !slices.ContainsFunc(c.log, func(line string) bool { return strings.Contains(line, `\"Ask\":{`) }) {
		t.Error("it did not ask")
	}
}

// scenario returns the effects of a run with joins, deaths, lost messages, and nodes that train another run or have finished. All
// along, what the machines keep about their peers must be right.
func scenario(t *testing.T, seed uint64) []string {
	c := newCluster(seed, 9)
	c.loss, c.logs = 8, true
	for step := range 1500 {
		if c.run(c.now+10*time.Millisecond, nil); step%100 == 99 {
			c.disturb()
		}
		for _, n := range c.nodes {
			recount(t, n.m)
		}
	}
	return c.log
}

func TestTheSameEventsGiveTheSameEffects(t *testing.T) {
	for seed := range uint64(longtest.Or(2, 8)) {
		a, b := scenario(t, seed), scenario(t, seed)
		for i := range min(len(a), len(b)) {
			if a[i] != b[i] {
				t.Fatalf("seed %d, effect %d of %d:\n%s\n%s", seed, i, len(a), a[i], b[i])
			}
		}
		if len(a) != len(b) || len(a) < 500 {
			t.Errorf("seed %d: %d effects and %d", seed, len(a), len(b))
		}
	}
}

func TestClocksThatJumpBreakNoView(t *testing.T) {
	c := newCluster(1, 4)
	c.settle(t, time.Minute)
	name := c.nodes[0].m.Running().Name()
	for i, jump := range []time.Duration{time.Hour, -time.Minute, 10 * time.Minute, -time.Hour} {
		c.nodes[i%2].skew += jump
		c.run(c.now+time.Second, nil)
	}
	for _, n := range c.nodes {
		if v := n.m.Running(); v == nil || v.Name() != name {
			t.Errorf("%s left the view", n.m.self.ID)
		}
	}
}

// A firewall lets gossip through and no calls: a node that waits for others does not train alone then, and begins when the port
// is open.
func TestANodeWaitsForOthersThatCallsDoNotReach(t *testing.T) {
	now := time.Unix(1e9, 0)
	cfg := DefaultConfig(Fact{ID: "n1", Incarnation: 1, Addr: "one", Trajectory: [32]byte{1}})
	cfg.Await = true
	m := New(cfg, StateVersion{}, now)
	other := Fact{ID: "n0", Incarnation: 2, Addr: "zero", Trajectory: [32]byte{1}}
	m.Up(now, other)
	m.Ready(now)
	open, note, pings := false, "", 0
	play := func(d time.Duration) (alone bool) {
		for end := now.Add(d); now.Before(end); {
			now = now.Add(20 * time.Millisecond)
			m.Tick(now)
			for _, e := range m.Take() {
				switch e := e.(type) {
				case Send:
					if !open {
						m.Undelivered(now, e.To)
					}
				case Ping:
					if pings++; open {
						m.Ponged(now, e.To, Pong{Fact: other, Coordinator: other.Node()})
					} else {
						m.PingFailed(now, e, true, "connection refused")
					}
				case Install:
					alone = true
				case Note:
					note = e.Text
				}
			}
		}
		return alone
	}
	if play(time.Minute) || pings < 5 || pings > 20 {
		t.Errorf("it trains alone, or pings %d times", pings)
	}
	if want := "waiting for n0 to answer at zero: it was discovered by gossip, but its gRPC port is unreachable"; note != want {
		t.Errorf("it logs %q, want %q", note, want)
	}
	open = true
	if play(time.Minute); len(m.peers.unreached) != 0 || len(m.Peers()) != 1 {
		t.Errorf("it still waits for %v", m.peers.unreached)
	}
	open = false
	m.Down(now, other, true)
	if !play(15 * time.Second) {
		t.Error("it does not begin alone when the other node has left")
	}
}

// An incomplete report revokes an admission. With slow steps, that would happen at the end of each step, and the node would never join.
func TestANodeReportsMissingEchoesOnlyAfterTheyHadTimeToArrive(t *testing.T) {
	m, now := aMachine(2)
	coordinator := Fact{ID: "n1", Incarnation: 2, Addr: "1", Trajectory: m.self.Trajectory}
	reports := func(after time.Duration) bool {
		m.Receive(now.Add(after), Msg{From: coordinator, Probe: &Probe{[]Member{{ID: "n1", Incarnation: 2, Addr: "1", Entry: 1}}}})
		return slices.ContainsFunc(m.Take(), func(e Effect) bool { s, ok := e.(Send); return ok && s.Msg.Reached != nil })
	}
	if first, atOnce, later := reports(0), reports(time.Millisecond), reports(m.cfg.Retry); first || atOnce || !later {
		t.Errorf("it reports after the first probe: %v, after one that follows at once: %v, after a later one: %v", first, atOnce, later)
	}
}
