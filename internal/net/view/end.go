package view

import (
	"strings"
	"time"
)

// End reports that this node has the final state of the run, and that the state is confirmed: by all members of the last view,
// by a checkpoint, or by the node that it was copied from. From now on this node is in no view. It is a source: other nodes
// without the final state end their groups and copy it from here.
func (m *Machine) End(now time.Time, s StateVersion) {
	m.advance(now)
	m.phase, m.final = idle, true
	m.coordinator.withdraw()
	m.member.drop()
	m.waitFor("")
	m.Moved(s)
	m.self.Finished, m.self.Following, m.self.Standby, m.self.Reserve = true, false, false, Reserve{}
	m.announce()
	for _, f := range m.peers.marked(joining | learner | reserve | applicant | unreachable) {
		m.peers.suspect(f.Node()) // so that this node does not wait for a dead one
		if f.Standby {
			m.send(f.Node(), f.Addr, Msg{Hello: &Hello{}}) // sooner than gossip
		}
	}
}

// PeersAtEnd returns the other nodes with which this node has ended the run, by name: the live nodes, and the members
// of its last view. A member that was quicker to end may have left the cluster already.
func (m *Machine) PeersAtEnd() []Fact {
	return m.peers.facts(func(p *peer) bool {
		wasMember := m.last != nil && m.last.Rank(p.fact.Node()) >= 0
		return wasMember || !p.gone && !m.peers.isIgnored(p)
	})
}

// Sources returns the live nodes that have the final state, by name.
func (m *Machine) Sources() []Fact { return m.peers.marked(source) }

// awaitFinalState ends the running group, since the run has finished on other nodes. While there is a source, this node proposes no
// view. If others propose one that it is in, it takes part for a step: they may not reach the source.
func (m *member) awaitFinalState() {
	m.restartWait()
	m.endGroup("the run has finished on other nodes")
	if m.phase == idle {
		var ids []string
		for _, f := range m.peers.marked(source) {
			ids = append(ids, f.ID)
		}
		m.waitFor("the final state to be copied from " + strings.Join(ids, ", "))
	}
}

// SkipSources reports that the final state could not be copied. This node continues without the sources for a while.
func (m *Machine) SkipSources(now time.Time) {
	m.advance(now)
	for _, f := range m.Sources() {
		m.peers.skip(m.peers.byNode[f.Node()], m.cfg.Patience)
	}
	m.react()
}

// OthersLack reports whether a live node needs the final state, and may not have found it yet. Members of the last view have it.
func (m *Machine) OthersLack() bool { return m.Joining() || m.peers.count(reserve|unreachable) > 0 }

// Searching reports whether this node has never been in a view, and gossip may still find other nodes.
func (m *Machine) Searching() bool { return !m.hasTrained() && !m.coordinator.othersFound }
