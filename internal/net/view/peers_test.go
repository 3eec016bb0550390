package view

import (
	"testing"
	"time"
)

// recount compares what a machine keeps with what it would find by looking at each peer.
func recount(t *testing.T, m *Machine) {
	t.Helper()
	var counts [numMarks]int
	for n, p := range m.peers.byNode {
		if n != p.fact.Node() || p.marks != m.peers.marksOf(p) {
			t.Fatalf("%s is kept as %s with marks %b, want %b", p.fact.Node(), n, p.marks, m.peers.marksOf(p))
		}
		for i := range counts {
			counts[i] += int(p.marks >> i & 1)
		}
	}
	was := m.peers.coordinator()
	m.peers.reelect()
	if counts != m.peers.counts || m.peers.coordinator() != was {
		t.Fatalf("counts %v, want %v; coordinator %s, want %s", m.peers.counts, counts, was, m.peers.coordinator())
	}
}

func TestDeadNodesAreForgotten(t *testing.T) {
	m, now := aMachine(1)
	for i := range uint64(3 * maxDead) {
		f := Fact{ID: "ghost", Incarnation: 1 + i, Trajectory: m.self.Trajectory}
		m.Up(now, f)
		m.Down(now, f, true)
		m.Take()
	}
	if n := len(m.peers.byNode); n > maxDead {
		t.Errorf("%d dead nodes are remembered", n)
	}
	alive := Fact{ID: "ghost", Incarnation: 3 * maxDead, Trajectory: m.self.Trajectory}
	m.Up(now, alive) // it was alive after all
	for end := now.Add(rememberFor + time.Minute); now.Before(end); now = now.Add(maxStride) {
		m.Tick(now)
	}
	recount(t, m)
	if len(m.peers.byNode) != 1 || len(m.peers.dead) != 0 || m.Peers()[0] != alive {
		t.Errorf("%d peers and %d dead ones are left", len(m.peers.byNode), len(m.peers.dead))
	}
}

// Otherwise this node would leave a healthy member out of its next proposal.
func TestEnteringAViewEndsTheExclusionOfItsMembers(t *testing.T) {
	m, now := aMachine(1)
	f := Fact{ID: "other", Incarnation: 1, Trajectory: m.self.Trajectory}
	m.Up(now, f)
	m.peers.lose(f.Node(), "no answer")
	m.peers.enterView((&View{Generation: 1, Members: []Member{m.peers.seniority(m.self), m.peers.seniority(f)}}).sealed())
	recount(t, m)
	if m.peers.count(available) != 1 {
		t.Error("the member is not available")
	}
}
