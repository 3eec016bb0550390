package view

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// effectsOf returns the effects of one type since the last Take.
func effectsOf[E Effect](m *Machine) (all []E) {
	for _, e := range m.Take() {
		if e, ok := e.(E); ok {
			all = append(all, e)
		}
	}
	return all
}

func TestASilentNodeGetsTimeByTheOverloadOfEitherEnd(t *testing.T) {
	for _, c := range []struct {
		own, its uint8
		want     time.Duration
	}{{0, 0, time.Second}, {3, 0, 4 * time.Second}, {1, 5, 6 * time.Second}, {0, 255, 30 * time.Second}} {
		m, now := aMachine(3)
		other := Fact{ID: "n1", Incarnation: 2, Trajectory: m.self.Trajectory, Overload: c.its}
		m.Up(now, other)
		m.Overloaded(c.own)
		m.Suspect(now, other.Node())
		if pings := effectsOf[Ping](m); len(pings) != 1 || pings[0].Timeout != c.want {
			t.Errorf("overloads %d and %d: pings %v, want one of %s", c.own, c.its, pings, c.want)
		}
	}
}

func TestAPingIsRepeatedIfTheOverloadBeganAfterIt(t *testing.T) {
	m, now := aMachine(3)
	other := Fact{ID: "n1", Incarnation: 2, Trajectory: m.self.Trajectory}
	m.Up(now, other)
	m.Suspect(now, other.Node())
	first := effectsOf[Ping](m)[0]
	m.Overloaded(2)
	m.PingFailed(now.Add(first.Timeout), first, false, "no answer")
	again := effectsOf[Ping](m)
	if len(again) != 1 || len(m.Peers()) != 1 {
		t.Fatalf("%d pings and %d live peers, want one of each", len(again), len(m.Peers()))
	}
	m.PingFailed(now.Add(first.Timeout+again[0].Timeout), again[0], false, "no answer")
	if len(m.Peers()) != 0 {
		t.Error("a node that is silent for the longer timeout too is not lost")
	}
}

func TestOverloadIsAnnouncedWhenTheTimeoutsDouble(t *testing.T) {
	m, _ := aMachine(2)
	m.Take()
	var told []uint8
	for _, overload := range []uint8{0, 1, 2, 3, 4, 7, 6, 0, 1} {
		m.Overloaded(overload)
		for _, a := range effectsOf[Announce](m) {
			told = append(told, a.Fact.Overload)
		}
	}
	if got := fmt.Sprint(told); got != "[1 3 7 1]" {
		t.Errorf("announced %s, want [1 3 7 1]", got)
	}
}

func TestInALargeClusterGossipCausesFewPings(t *testing.T) {
	c := newCluster(1, 2*manyNodes)
	c.settle(t, time.Minute)
	c.run(c.now+2*time.Second, nil) // until all agree on the coordinator
	pingsOf := func(late *Machine) (pings int) {
		for _, n := range c.nodes {
			if n.m != late {
				n.m.Down(c.clock(n), late.Fact(), false)
				pings += len(effectsOf[Ping](n.m))
			}
		}
		return pings
	}
	coordinator := slices.IndexFunc(c.nodes, func(n *testNode) bool { return n.m.peers.coordinator() == n.m.Self() })
	if got := pingsOf(c.nodes[(coordinator+1)%len(c.nodes)].m); got != 1 {
		t.Errorf("%d nodes ping a member, want the coordinator alone", got)
	}
	if got := pingsOf(c.nodes[coordinator].m); got != len(c.nodes)-1 {
		t.Errorf("%d nodes ping the coordinator, want all others", got)
	}
}

func TestInALargeClusterAllNodesLearnOfDeathsThatGossipFoundFirst(t *testing.T) {
	c := newCluster(1, 2*manyNodes)
	c.settle(t, time.Minute)
	first := slices.Index(c.nodes, c.coordinator())
	for _, offset := range []int{5, 10, 20} { // a group ends with the blame on only one of them
		dead := c.nodes[(first+offset)%len(c.nodes)]
		c.kill(dead)
		for _, n := range c.nodes {
			if n.alive {
				c.happen(n, func(m *Machine, now time.Time) { m.Down(now, dead.m.Fact(), false) })
			}
		}
	}
	clear(c.news) // gossip does not repeat itself
	c.settle(t, time.Minute)
	for _, n := range c.nodes {
		if got := len(n.m.Peers()); n.alive && got != c.living-1 {
			t.Fatalf("%s knows %d live peers, want %d", n.m.self.ID, got, c.living-1)
		}
	}
}

func TestTheOverloadOfBothEndsCountsOnce(t *testing.T) {
	m, _ := aMachine(2)
	m.Overloaded(4) // the clock runs at a fifth
	for its, want := range map[uint8]time.Duration{0: m.cfg.Patience, 4: m.cfg.Patience, 9: 2 * m.cfg.Patience} {
		if got := m.peers.patience(&peer{fact: Fact{Overload: its}}); got != want {
			t.Errorf("overload %d: patience %s, want %s", its, got, want)
		}
	}
}

func TestPingsMayTakeLongerInALargeView(t *testing.T) {
	m, _ := aMachine(2)
	for size, factor := range map[int]time.Duration{2: 1, 16: 1, 17: 2, 64: 3, 128: 4} {
		m.last = &View{Members: make([]Member, size)}
		if got := m.pingTimeout(&peer{pingTimeout: time.Second}); got != factor*time.Second {
			t.Errorf("%d members: the timeout is %s, want %s", size, got, factor*time.Second)
		}
	}
}

func TestWaitingNodesCallTheCoordinatorNoMoreOftenInALargerCluster(t *testing.T) {
	calls := func(nodes int) int {
		c := newCluster(1, 0)
		c.join(nodes, nodes+1)
		c.run(4*time.Second, nil) // until all agree on the coordinator
		c.reset()
		c.run(9*time.Second, nil)
		return c.cost.messages + c.cost.pings
	}
	if few, many := calls(manyNodes), calls(4*manyNodes+1); many > 3*few/2 {
		t.Errorf("%d calls with four times the nodes, want about %d", many, few)
	}
}

func TestManyWaitingNodesSkipASlowCoordinatorLater(t *testing.T) {
	for others, want := range map[int]time.Duration{2: 1, 4 * manyNodes: 4} {
		m, start := aMachine(others + 2)
		facts := make([]Fact, others)
		for i := range facts {
			facts[i] = Fact{ID: fmt.Sprint("a", i), Incarnation: 1, Trajectory: m.self.Trajectory}
			m.Up(start, facts[i])
		}
		now, slow := start, facts[0].Node()
		for m.peers.coordinator() == slow && now.Sub(start) < time.Minute {
			now = now.Add(m.cfg.Retry / 2)
			m.Ponged(now, slow, Pong{Fact: facts[0], Coordinator: slow})
		}
		if got := now.Sub(start).Truncate(m.cfg.Patience); got != want*m.cfg.Patience {
			t.Errorf("%d other nodes: skipped after %s, want %s", others, got, want*m.cfg.Patience)
		}
	}
}

func TestOneNodeJoinsALargeClusterAtTheUsualPace(t *testing.T) {
	m, now := aMachine(2)
	for i := range 4 * manyNodes {
		m.Up(now, Fact{ID: fmt.Sprint("a", i), Incarnation: 1, Trajectory: m.self.Trajectory, Generation: 1, Entry: 1})
	}
	if pause, patience := m.peers.gathering(); pause != m.cfg.Retry || patience != m.cfg.Patience {
		t.Errorf("pause %s and patience %s, want %s and %s", pause, patience, m.cfg.Retry, m.cfg.Patience)
	}
}
