package view

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// standby is the role of a node that is in no view, since the members are faster without it. It counts for MinNodes and Expect,
// pings the coordinator, and takes over when no member is left.
//
//	        Rest, and the end of its group                Call, Resume, or no member answers
//	member ────────────────────────────────► standby ────────────────────────────────────► joining node
//
// Only the node itself sets and clears Fact.Standby, and it rejects all views meanwhile. So a message that is lost or late
// costs a view change at most, and none is repeated: the coordinator measures again and comes to the same choice.
type standby struct {
	*local
	peers   *peers
	member  *member
	watched Node // the coordinator that it pings; zero unless this node is on standby and has left its last view

	busy         bool      // see busy.go
	aside        bool      // it is on standby because it was busy
	stayUntil    time.Time // it does not step aside before
	calledRelief time.Time // when it last asked the nodes on standby to replace it
}

// Rest sends members of the running view to standby, after the current step. Only the coordinator calls it.
func (m *Machine) Rest(now time.Time, nodes []Node, reason string) {
	m.advance(now)
	if m.phase != running {
		return
	}
	reason = fmt.Sprintf("standby for %s: %s", idsOf(nodes), reason)
	for _, w := range m.last.Members {
		if w.Node() != m.me {
			m.send(w.Node(), w.Addr, Msg{Rest: &Rest{m.last.Name(), slices.Contains(nodes, w.Node()), reason}})
		}
	}
	m.standby.onRest(m.me, Rest{m.last.Name(), slices.Contains(nodes, m.me), reason})
	m.react()
}

// Call asks nodes on standby to join. Only the coordinator calls it.
func (m *Machine) Call(now time.Time, nodes []Node, reason string) {
	m.advance(now)
	for _, n := range nodes {
		m.peers.tell(n, Msg{Call: &Call{Reason: reason}})
	}
}

// CallAtOnce asks a node on standby to join with the state that it has. It copies a newer one while the members wait.
func (m *Machine) CallAtOnce(f Fact, reason string) {
	m.send(f.Node(), f.Addr, Msg{Call: &Call{Reason: reason, AtOnce: true}})
}

// Resume ends the standby of this node. It joins with the state that it has.
func (m *Machine) Resume(now time.Time, reason string) {
	m.advance(now)
	m.standby.resume(reason, false)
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
	m.self.Reserve = r
	if measured {
		m.announce()
	}
}

// OnStandby reports whether this node is on standby, and its last group has ended.
func (m *Machine) OnStandby() bool { return m.self.Standby && m.phase == idle }

// Standbys returns the other live nodes that are on standby, by name.
func (m *Machine) Standbys() []Fact { return m.peers.marked(reserve) }

// Joining reports whether other nodes are about to join a view.
func (m *Machine) Joining() bool { return m.peers.count(joining|learner|applicant) > 0 }

// StandsBy reports whether another node has announced its standby.
func (m *Machine) StandsBy(n Node) bool {
	p := m.peers.byNode[n]
	return p != nil && p.fact.Standby
}

// AllMayStandBy reports whether all members of the running view allow standby.
func (m *Machine) AllMayStandBy() bool {
	return m.self.MayStandBy && !slices.ContainsFunc(m.last.Members, func(w Member) bool {
		p := m.peers.byNode[w.Node()]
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

func (s *standby) onRest(from Node, r Rest) {
	if s.last == nil || s.last.Name() != r.View || s.member.accepted != nil || s.member.declines() != "" {
		return
	}
	s.emit(Note{"standby", from, r.Reason})
	s.endGroup("nodes are switching to standby")
	if !r.You || !s.self.MayStandBy {
		return
	}
	s.self.Standby = true
	s.peers.reelect()
	s.announce()
	s.peers.tell(from, Msg{Hello: &Hello{}})
}

// watch leaves the last view, and pings the coordinator as long as there is one. It reports whether the standby has ended.
func (s *standby) watch() (ended bool) {
	if s.phase != idle {
		return false
	}
	if s.last != nil {
		s.peers.recordMembers()
		s.peers.leaveView()
		s.stoodBy = true
		s.waitFor("")
		s.announce()
	}
	s.member.restartWait() // for no view
	p := s.peers.byNode[s.peers.coordinator()]
	if p == nil || p.fact.Entry == 0 {
		s.noteLastLoss()
		s.resume("no training node is left", false)
		return true
	}
	if s.aside && !s.busy {
		s.resume("its computer is idle again", s.cfg.Follow)
		return true
	}
	s.watched = p.fact.Node()
	if !p.pinging && s.since(p.pinged) >= s.peers.watchEvery() {
		s.peers.probe(p)
	}
	return false
}

// noteLastLoss reports the loss of the last member, since no member is left to do that.
func (s *standby) noteLastLoss() {
	if p := s.peers.byNode[s.watched]; !s.watched.IsZero() && (p == nil || p.gone) && !s.peers.leaves(s.watched) {
		s.emit(Note{"lost", s.watched, fmt.Sprintf("%s lost: it was the last training node", s.watched.ID)})
	}
}

// noteStandbyLoss reports the loss of p if it is on standby, since no view change does that. All nodes report the same
// text, which the incarnation distinguishes from a later loss of that node.
func (ps *peers) noteStandbyLoss(p *peer) {
	if p.marks&reserve == 0 || p.left || ps.self.Leaving || ps.self.Finished {
		return
	}
	text := fmt.Sprintf("%s lost: it was on standby (incarnation %d)", p.fact.ID, p.fact.Incarnation)
	ps.emit(Note{"standby lost", p.fact.Node(), text})
}

// suspectReplaced pings the nodes on standby that have the name of a new node. A node that is killed and restarted
// returns seconds before gossip reports its death.
func (ps *peers) suspectReplaced(id string) {
	for _, f := range ps.marked(reserve) {
		if f.ID == id {
			ps.suspect(f.Node())
		}
	}
}

// watchEvery is the time between two pings of a node on standby.
func (ps *peers) watchEvery() time.Duration { return 2 * ps.pace(ps.count(reserve)) }

// resume turns a standby node into a joining node or, with follow, into a learner.
func (s *standby) resume(reason string, follow bool) {
	if !s.self.Standby || s.last != nil || s.self.Leaving {
		return
	}
	s.self.Standby, s.self.Reserve, s.self.Following = false, Reserve{}, follow
	s.watched, s.aside = Node{}, false
	s.stayFor(s.cfg.Retry)
	s.peers.reelect()
	s.member.restartWait()
	s.emit(Note{"standby", s.me, fmt.Sprintf("%s returns from standby: %s", s.self.ID, reason)})
	s.announce()
}
