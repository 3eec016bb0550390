package view

import (
	"cmp"
	"fmt"
	"time"
)

// member is the role that every node has in a view change: it accepts or rejects a proposal, acknowledges it once its group has
// ended, and installs the view when it starts.
type member struct {
	*local
	peers *peers

	state StateVersion // valid while idle; it does not change between an acknowledgement and the start of that view

	accepted *View     // acknowledged, or held until the group has ended; nil again when that view starts or is dropped
	promised uint64    // generation of the last view that was accepted; never decreases
	ackSent  time.Time // when accepted was last acknowledged
	abandon  string    // why the running group does not finish a long step before accepted starts; "" if it does

	withdrawn bool // it has ended its group to become a learner, and has not left that view yet

	installed    time.Time     // when the last view started
	startVersion uint64        // the state version that it started from
	versionTime  time.Duration // see Memory
	missingSince time.Time     // since when a later state is awaited; zero if none is

	waiting    time.Time // since when this node waits for a proposal or, while it has accepted one, for the start
	helloSent  time.Time // when it last asked the coordinator for a view
	lost       Node      // the member by whose loss the last group ended; zero if none was lost, and while a group runs
	reportLoss bool      // this node noticed that loss and has not reported it to the coordinator yet
}

func (m *member) setState(s StateVersion) {
	m.state, m.self.Transition, m.self.Step = s, s.Transition, s.Step
}

// restartWait restarts the timeouts of the wait for a view.
func (m *member) restartWait() { m.waiting = m.now }

// onQuiet is Machine.Quiet.
func (m *member) onQuiet(s StateVersion, cause Cause, leaving []Node) {
	m.phase, m.waiting = idle, m.now
	m.setState(s)
	m.lost, m.reportLoss = cause.Blame, cause.By == m.me && !cause.Blame.IsZero()
	m.announceProgress()
	for _, n := range leaving {
		m.peers.onLeaving(n)
	}
	m.peers.blame(cause.Blame, cause.By)
	if m.accepted != nil {
		m.acknowledge()
	}
}

// announceProgress announces purely informational fields, unless the cluster is large.
func (m *member) announceProgress() {
	if m.peers.count(electable) <= manyNodes {
		m.announce()
	}
}

// stopFollowing turns a learner into a joining node.
func (m *member) stopFollowing() {
	m.self.Following, m.waiting = false, m.now
	m.announce()
	if n := m.peers.coordinator(); m.phase == idle && m.accepted == nil {
		m.peers.tell(n, Msg{Hello: &Hello{}})
	}
}

// withdraw is Machine.Withdraw.
func (m *member) withdraw(reason string) {
	m.withdrawn, m.self.Following = true, true
	m.peers.recordMembers()
	m.announce()
	for w := range m.peers.of(m.last) { // sooner than gossip
		m.send(w.Node(), w.Addr, Msg{Hello: &Hello{}})
	}
	m.halt(Cause{By: m.me, Reason: reason})
}

// leaveWithdrawnView makes this node an outsider once its group has ended, and reports whether it did.
func (m *member) leaveWithdrawnView() bool {
	if m.phase != idle {
		return false
	}
	m.withdrawn = false
	m.peers.leaveView()
	m.announce()
	return true
}

// awaitProposal sends the coordinator a Hello and pings it while it proposes nothing.
func (m *member) awaitProposal() {
	if m.phase != idle {
		return
	}
	n := m.peers.coordinator()
	p := m.peers.byNode[n]
	pause, patience := m.pace(m.peers.count(electable)), m.cfg.Patience
	if m.last == nil {
		pause, patience = m.peers.gathering()
	}
	justBeganWaiting := !m.reportLoss && m.since(m.waiting) < pause-m.cfg.Retry
	if p == nil || p.pinging || m.since(p.pinged) < pause || justBeganWaiting {
		return
	}
	if m.peers.count(electable) > 16*manyNodes && m.since(m.helloSent) < m.cfg.Retry {
		return // a joining node may mistake several nodes in turn for the coordinator
	}
	if m.self.Following && p.fact.Entry != 0 {
		m.waiting = m.now // a learner waits for no view yet
	}
	if !m.admitted && m.last == nil && p.fact.Entry != 0 {
		m.waitFor("admission: the members have to reach this node at " + m.self.Addr)
	}
	if m.since(m.waiting) > patience {
		m.peers.skip(p, patience)
		m.waiting = m.now
		return
	}
	m.helloSent, m.reportLoss = m.now, false
	hello := Hello{Lost: m.lost}
	if m.last != nil {
		hello.View = m.last.Name()
	}
	m.send(n, p.fact.Addr, Msg{Hello: &hello})
	m.peers.probe(p)
	if m.since(m.waiting) > patience/2 {
		m.waitFor(cmp.Or(m.awaitLaterState(), fmt.Sprintf("the coordinator %s to propose a view", n.ID)))
	}
}

// onPong skips a coordinator that proposes nothing and does not consider itself the coordinator. One that is training is
// waited for: it proposes only between two steps, however long they take.
func (m *member) onPong(n Node, a Pong) {
	if a.Coordinator == n && m.peers.coordinator() == n && a.Running != (Name{}) && m.accepted == nil {
		m.restartWait()
	}
	if a.Coordinator != n && m.peers.coordinator() == n && m.since(m.waiting) > 3*m.cfg.Retry {
		m.peers.skip(m.peers.byNode[n], 5*m.cfg.Retry)
	}
}

// onHello handles the report of a member whose group, the same as this node's, has broken: the node that it has lost is
// pinged, unless that was done since.
func (m *member) onHello(h Hello) {
	p := m.peers.byNode[h.Lost]
	if p == nil || m.last == nil || h.View != m.last.Name() || m.last.Rank(h.Lost) < 0 {
		return
	}
	if m.phase != idle && m.since(p.pinged) >= m.cfg.Retry || m.phase == idle && p.pinged.Before(m.waiting) {
		m.peers.suspect(h.Lost)
	}
}

// onChange returns the view that a change proposes. If it returns nil, it has answered the change, possibly by asking for the
// whole view.
func (m *member) onChange(from Node, c *Change) *View {
	if m.answerAtOnce(from, c.View) {
		return nil
	}
	if !newer(c.Generation, c.View, m.generation, m.generationName) {
		m.reject(from, c.View, m.notNewer(c.Generation))
		return nil
	}
	for _, base := range [...]*View{m.accepted, m.last} {
		if base == nil || base.Name() != c.Base {
			continue
		}
		if v, err := c.from(base); err == nil {
			return v
		}
	}
	m.peers.tell(from, Msg{Ask: &Ask{c.View}})
	return nil
}

// onPropose answers a proposal, and reports whether it has accepted a new view.
func (m *member) onPropose(from Node, v *View) bool {
	name := v.sealed().Name()
	if m.answerAtOnce(from, name) || v.Rank(m.me) < 0 || v.Trajectory != m.self.Trajectory {
		return false
	}
	if reason := m.objection(v, name); reason != "" {
		m.reject(from, name, reason)
		return false
	}
	for _, w := range v.Members {
		if m.peers.byNode[w.Node()] == nil {
			m.peers.learn(Fact{
				ID: w.ID, Incarnation: w.Incarnation, Addr: w.Addr, Zone: w.Zone, Room: w.Room,
				Trajectory: v.Trajectory,
			})
		}
	}
	m.accept(v)
	m.answer(from)
	return true
}

// answerAtOnce answers a proposal whose content does not matter, and reports whether it was one.
func (m *member) answerAtOnce(from Node, name Name) bool {
	switch reason := m.declines(); {
	case reason != "":
		m.reject(from, name, reason)
	case m.hasAccepted(name): // a retransmission
		m.answer(from)
	default:
		return false
	}
	return true
}

func (m *member) hasAccepted(name Name) bool { return m.accepted != nil && m.accepted.Name() == name }

// declines returns why this node accepts no view, or "".
func (m *member) declines() string {
	switch {
	case m.self.Finished:
		return "it has the final state"
	case m.self.Leaving:
		return "it leaves"
	case m.self.Standby:
		return "it is on standby"
	}
	return ""
}

// objection returns why a proposed view is rejected, or "".
func (m *member) objection(v *View, name Name) string {
	fromOutside := m.last == nil || m.last.Rank(v.Proposer) < 0
	switch {
	case !newer(v.Generation, name, m.generation, m.generationName):
		return m.notNewer(v.Generation)
	case m.phase != idle && fromOutside && !v.Includes(m.last): // a member that proposes has left the group, so the group is breaking anyway
		return fmt.Sprintf("it is training in generation %d, and the proposed view is missing some of its members", m.last.Generation)
	case m.phase != idle && fromOutside && !m.hasReached(v.Proposer): // a former member that does not know that it is one
		return fmt.Sprintf("it is training in generation %d, and has not been probed by the proposer", m.last.Generation)
	case m.accepted != nil && m.accepted.Rank(v.Proposer) < 0 && fromOutside && !v.Includes(m.accepted): // the accepted view is dropped if its proposer is lost
		return fmt.Sprintf("it is waiting for generation %d to start, and the proposed view is missing some of its members", m.accepted.Generation)
	}
	return ""
}

// hasReached reports whether this node and n have called each other in a probe.
func (m *member) hasReached(n Node) bool {
	p := m.peers.byNode[n]
	return p != nil && !p.echoed.IsZero()
}

func (m *member) notNewer(generation uint64) string {
	return fmt.Sprintf("generation %d is not newer than %d", generation, m.generation)
}

func (m *member) reject(to Node, name Name, reason string) {
	m.peers.tell(to, Msg{Refuse: &Refuse{name, m.generation, m.inGroup(to), reason}})
}

// onRefuse drops the accepted view if its acknowledgement came too late.
func (m *member) onRefuse(from Node, r Refuse) {
	if m.hasAccepted(r.View) && from == m.accepted.Proposer {
		m.drop()
		m.restartWait()
	}
}

// rejoin turns a member into a joining node, since the others have started a view without it.
func (m *member) rejoin(generation uint64) {
	if m.phase == idle && m.last != nil {
		m.self.Following = m.cfg.Follow
		m.peers.leaveView()
		m.emit(Note{"expelled", m.me, fmt.Sprintf("the other nodes continued without %s in generation %d; rejoining", m.self.ID, generation)})
		m.announce()
	}
}

// accept binds this node to v until that view starts or is dropped, or a newer one comes.
func (m *member) accept(v *View) {
	m.generation, m.generationName, m.accepted = v.Generation, v.Name(), v
	m.promised = v.Generation
	m.restartWait()
	m.abandon = ""
	switch p := m.peers.byNode[v.Proposer]; {
	case m.phase == idle:
	case m.losesMember(v): // the group must have broken
		m.abandon = "excludes a member of this group"
	case m.last.Rank(v.Proposer) < 0 && p.fact.Transition > m.self.Transition: // the others would wait for a step that they have
		m.abandon = "starts from a later state"
	}
	m.endGroup("another view was accepted")
	if m.phase == idle {
		m.acknowledge()
	}
}

// drop releases this node from the view that it has accepted.
func (m *member) drop() { m.accepted = nil }

// losesMember reports whether v omits a member of the running group that does not leave.
func (m *member) losesMember(v *View) bool {
	for w, p := range m.peers.of(m.last) {
		if v.Rank(w.Node()) < 0 && !p.fact.Leaving && !p.fact.Standby {
			return true
		}
	}
	return false
}

// answer reports to the proposer this node's progress on the accepted view.
func (m *member) answer(to Node) {
	if m.phase == idle {
		m.acknowledge()
	} else {
		m.peers.tell(to, Msg{Hold: &Hold{m.accepted.Name()}})
	}
}

// ack returns the acknowledgement of the accepted view.
func (m *member) ack() Ack { return Ack{m.accepted.Name(), m.accepted.Generation, m.state} }

// acknowledge sends it, unless this node is the proposer.
func (m *member) acknowledge() {
	m.ackSent = m.now
	a := m.ack()
	m.peers.tell(m.accepted.Proposer, Msg{Ack: &a})
}

// awaitStart repeats the acknowledgement until the accepted view starts, and drops that view if its proposer is gone.
// It reports whether the proposer is gone.
func (m *member) awaitStart() (gone bool) {
	p := m.peers.byNode[m.accepted.Proposer]
	if p == nil || p.gone {
		m.drop()
		m.restartWait()
		return true
	}
	waited := m.since(m.waiting)
	if m.phase != idle {
		if m.abandon != "" && waited >= 2*m.cfg.Retry { // news of the break may still be on its way from neighbour to neighbour
			m.halt(Cause{By: m.accepted.Proposer, Reason: fmt.Sprintf("generation %d %s", m.accepted.Generation, m.abandon)})
			m.abandon = ""
		}
		return false
	}
	pause := m.pace(m.accepted.World())
	if waited >= 2*pause && m.since(p.pinged) >= 2*pause {
		m.peers.suspect(p.fact.Node()) // it may have died since it proposed
	}
	if m.since(m.ackSent) >= pause {
		if waited > 3*m.cfg.Patience {
			m.peers.skip(p, m.cfg.Patience)
			m.drop()
			return false
		}
		m.acknowledge()
	}
	return false
}

// onStart installs the accepted view, and reports whether it did.
func (m *member) onStart(from Node, s Start) bool {
	if !m.hasAccepted(s.View) || m.accepted.Proposer != from || m.phase != idle {
		return false
	}
	if s.Donors[len(s.Donors)-1] >= m.accepted.World() { // ascending, as checked
		return false
	}
	m.install(s)
	return true
}

// install starts training in the accepted view.
func (m *member) install(s Start) {
	v := m.accepted
	rank := v.Rank(m.me)
	entered := m.self.Entry != v.Members[rank].Entry
	m.forgoLaterState(v, s)
	m.peers.enterView(v)
	m.installed, m.startVersion = m.now, s.Transition
	m.phase, m.accepted, m.withdrawn = running, nil, false
	m.self.Generation, m.self.Entry, m.self.Following = v.Generation, v.Members[rank].Entry, false
	m.self.Speed = 0 // that of its share in the last view
	m.waitingFor, m.lost, m.reportLoss = "", Node{}, false
	if entered {
		m.announce()
	} else {
		m.announceProgress()
	}
	m.emit(Install{v, rank, s})
	m.haltIfMoved(m.me, m.self.Addr)
}
