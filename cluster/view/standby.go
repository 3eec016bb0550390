package view

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A node on standby is in no view, since the members are faster without it. It counts for MinNodes and Expect, pings the
// coordinator, and takes over when no member is left.
//
//	        Rest, and the end of its group                Call, Resume, or no member answers
//	member ────────────────────────────────► standby ────────────────────────────────────► joining node
//
// Only the node itself sets and clears Fact.Standby, and it rejects all views meanwhile. So a message that is lost or late
// costs a view change at most, and none is repeated: the coordinator measures again and comes to the same choice.

// Rest sends members of the running view to standby, after the current step. Only the coordinator calls it.
func (m *Machine) Rest(now time.Time, nodes []Node, reason string) {
	m.advance(now)
	if m.phase != running {
		return
	}
	reason = fmt.Sprintf("standby for %s: %s", idsOf(nodes), reason)
	for _, w := range m.last.Members {
		if w.Node() != m.Self() {
			m.send(w.Node(), w.Addr, Msg{Rest: &Rest{m.last.Name(), slices.Contains(nodes, w.Node()), reason}})
		}
	}
	m.onRest(m.Self(), Rest{m.last.Name(), slices.Contains(nodes, m.Self()), reason})
	m.react()
}

// Call asks nodes on standby to join. Only the coordinator calls it.
func (m *Machine) Call(now time.Time, nodes []Node, reason string) {
	m.advance(now)
	for _, n := range nodes {
		if p := m.peers[n]; p != nil {
			m.send(n, p.fact.Addr, Msg{Call: &Call{Reason: reason}})
		}
	}
}

// CallAtOnce asks a node on standby to join with the state that it has. It copies a newer one while the members wait.
func (m *Machine) CallAtOnce(f Fact, reason string) {
	m.send(f.Node(), f.Addr, Msg{Call: &Call{Reason: reason, AtOnce: true}})
}

// Resume ends the standby of this node. It joins with the state that it has.
func (m *Machine) Resume(now time.Time, reason string) {
	m.advance(now)
	m.resume(reason, false)
	m.react()
}

// ResumeAll is Resume for all nodes on standby.
func (m *Machine) ResumeAll(now time.Time, reason string) {
	for _, f := range m.Standbys() {
		m.CallAtOnce(f, reason)
	}
	m.Resume(now, reason)
}

// Reserved sets the standby measurements that this node announces. A new measurement is announced at once, the lag with the next
// call of Measured.
func (m *Machine) Reserved(r Reserve) {
	if !m.self.Standby {
		return
	}
	measured := r.SampleTime != m.self.Reserve.SampleTime
	if m.self.Reserve = r; measured {
		m.emit(Announce{m.self})
	}
}

// OnStandby reports whether this node is on standby, and its last group has ended.
func (m *Machine) OnStandby() bool { return m.self.Standby && m.phase == idle }

// Standbys returns the other live nodes that are on standby, by name.
func (m *Machine) Standbys() []Fact {
	if m.count(reserve) == 0 {
		return nil
	}
	return m.marked(reserve)
}

// Joining reports whether other nodes are about to join a view.
func (m *Machine) Joining() bool { return m.count(joining)+m.count(learner) > 0 }

// StandsBy reports whether another node has announced its standby.
func (m *Machine) StandsBy(n Node) bool {
	p := m.peers[n]
	return p != nil && p.fact.Standby
}

// AllMayStandBy reports whether all members of the running view allow standby.
func (m *Machine) AllMayStandBy() bool {
	return m.self.MayStandBy && !slices.ContainsFunc(m.last.Members, func(w Member) bool {
		p := m.peers[w.Node()]
		return p != nil && !p.fact.MayStandBy
	})
}

func idsOf(nodes []Node) string {
	if len(nodes) > 16 {
		return fmt.Sprintf("%d nodes", len(nodes))
	}
	var ids []string
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return strings.Join(ids, ", ")
}

func (m *Machine) onRest(from Node, r Rest) {
	if m.last == nil || m.last.Name() != r.View || m.accepted != nil || m.declines() != "" {
		return
	}
	m.emit(Note{"standby", from, r.Reason})
	m.endGroup("nodes are switching to standby")
	if !r.You || !m.self.MayStandBy {
		return
	}
	m.self.Standby, m.coordKnown = true, false
	m.emit(Announce{m.self})
	if p := m.peers[from]; p != nil {
		m.send(from, p.fact.Addr, Msg{Hello: &Hello{}})
	}
}

// standBy is react for a node on standby: it leaves its last view, and pings the coordinator as long as there is one.
func (m *Machine) standBy() {
	if m.phase != idle {
		return
	}
	if m.last != nil {
		m.leaveView()
	}
	m.waiting = m.now // for no view
	switch p := m.peers[m.coordinator()]; {
	case p == nil || p.fact.Entry == 0:
		m.noteLastLoss()
		m.resume("no training node is left", false)
		m.react()
	case m.watched != p.fact.Node():
		m.watched = p.fact.Node()
		m.standBy()
	case p.pinging || m.since(p.pinged) < m.watchEvery():
	case p.heard.Before(p.pinged): // the last ping is not answered yet
		m.suspect(p.fact.Node(), Node{})
	default:
		m.ping(p)
	}
}

// noteLastLoss reports the loss of the last member, since no member is left to do that.
func (m *Machine) noteLastLoss() {
	if p := m.peers[m.watched]; !m.watched.IsZero() && (p == nil || p.gone) && !m.Leaves(m.watched) {
		m.emit(Note{"lost", m.watched, fmt.Sprintf("%s lost: it was the last training node", m.watched.ID)})
	}
}

// watchEvery is the time between two pings of a node on standby.
func (m *Machine) watchEvery() time.Duration { return 2 * m.pace(m.count(reserve)) }

// leaveView makes this node an outsider, which knows the members by their facts.
func (m *Machine) leaveView() {
	for _, w := range m.last.Members {
		if p := m.peers[w.Node()]; p != nil && p.fact.Generation < m.last.Generation { // gossip is late
			p.fact.Generation, p.fact.Entry = m.last.Generation, w.Entry
		}
	}
	m.last, m.self.Entry, m.stoodBy = nil, 0, true
	m.waitFor("")
	m.updateAll()
	m.emit(Announce{m.self})
}

// resume turns a standby node into a joining node or, with follow, into a learner.
func (m *Machine) resume(reason string, follow bool) {
	if !m.self.Standby || m.last != nil || m.leaving {
		return
	}
	m.self.Standby, m.self.Reserve, m.self.Following = false, Reserve{}, follow
	m.coordKnown, m.waiting, m.joinsSince, m.watched = false, m.now, time.Time{}, Node{}
	m.emit(Note{"standby", m.Self(), fmt.Sprintf("%s returns from standby: %s", m.self.ID, reason)})
	m.emit(Announce{m.self})
}

// awaitsStandbys reports whether nodes on standby may be about to notice that no member is left. One of them may have a newer
// state than this node, which is no member either.
func (m *Machine) awaitsStandbys() bool {
	return m.last == nil && m.count(reserve) > 0 && m.since(m.joinsSince) < 2*m.watchEvery()
}

// belowMinNodes reports whether the running view has relied on nodes on standby for MinNodes, and these are gone.
func (m *Machine) belowMinNodes() bool {
	return m.last.World() < m.cfg.MinNodes && !m.final && 1+m.count(available)+m.count(reserve)+m.count(learner) < m.cfg.MinNodes
}

// newest returns f, unless gossip has brought it from the time before the peer went on standby.
func (p *peer) newest(f Fact) Fact {
	if p.fact.Standby && !f.Standby && !f.Finished && !f.Leaving && f.Entry != 0 && f.Generation <= p.fact.Generation {
		return p.fact
	}
	return f
}
