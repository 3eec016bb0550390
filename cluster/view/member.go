package view

import (
	"fmt"
	"slices"
	"time"
)

// awaitProposal sends the coordinator a Hello and pings it while it proposes nothing.
func (m *Machine) awaitProposal() {
	if m.phase != idle {
		return
	}
	n := m.coordinator()
	p := m.peers[n]
	pause := m.pace(m.count(available))
	if p == nil || p.pinging || m.since(p.pinged) < pause || !m.reportLoss && m.since(m.waiting) < pause-m.cfg.Retry {
		return
	}
	if m.count(available) > 16*manyNodes && m.since(m.helloSent) < m.cfg.Retry {
		return // a joining node may mistake several nodes in turn for the coordinator
	}
	if m.self.Following && p.fact.Entry != 0 {
		m.waiting = m.now // a learner waits for no view yet
	}
	if m.since(m.waiting) > m.cfg.Patience {
		m.skip(p, m.cfg.Patience)
		m.waiting = m.now
		return
	}
	m.helloSent, m.reportLoss = m.now, false
	hello := Hello{Lost: m.lost}
	if m.last != nil {
		hello.View = m.last.Name()
	}
	m.send(n, p.fact.Addr, Msg{Hello: &hello})
	if p.heard.Before(p.pinged) { // the last ping is not answered yet
		m.suspect(n, Node{})
	} else {
		m.ping(p)
	}
	if m.since(m.waiting) > m.cfg.Patience/2 {
		m.waitFor(fmt.Sprintf("the coordinator %s to propose a view", n.ID))
	}
}

// onHello handles the report of a member whose group, the same as this node's, has broken: the node that it has lost is
// pinged, unless that was done since.
func (m *Machine) onHello(h Hello) {
	p := m.peers[h.Lost]
	if p == nil || m.last == nil || h.View != m.last.Name() || m.last.Rank(h.Lost) < 0 {
		return
	}
	if m.phase != idle && m.since(p.pinged) >= m.cfg.Retry || m.phase == idle && p.pinged.Before(m.waiting) {
		m.suspect(h.Lost, Node{})
	}
}

// onChange applies a change to a view that this node has, or asks for the whole proposed view.
func (m *Machine) onChange(from Node, c *Change) {
	switch reason := m.declines(); {
	case reason != "":
		m.reject(from, c.View, reason)
		return
	case m.accepted != nil && m.accepted.Name() == c.View: // a retransmission
		m.answer(from)
		return
	case !newer(c.Generation, c.View, m.generation, m.generationName):
		m.reject(from, c.View, m.notNewer(c.Generation))
		return
	}
	for _, base := range [...]*View{m.accepted, m.last} {
		if base == nil || base.Name() != c.Base {
			continue
		}
		if v, err := c.from(base); err == nil {
			m.onPropose(from, v)
			return
		}
	}
	m.send(from, m.peers[from].fact.Addr, Msg{Ask: &Ask{c.View}})
}

func (m *Machine) onPropose(from Node, v *View) {
	name := v.sealed().Name()
	if m.proposal != nil && m.proposal.stop != "" {
		return
	}
	if reason := m.declines(); reason != "" {
		m.reject(from, name, reason)
		return
	}
	if m.accepted != nil && m.accepted.Name() == name { // a retransmission
		m.answer(from)
		return
	}
	if v.Rank(m.Self()) < 0 || v.Trajectory != m.self.Trajectory {
		return
	}
	if reason := m.objection(v, name); reason != "" {
		m.reject(from, name, reason)
		return
	}
	for _, w := range v.Members {
		if m.peers[w.Node()] == nil {
			m.learn(Fact{ID: w.ID, Incarnation: w.Incarnation, Addr: w.Addr, Zone: w.Zone, Trajectory: v.Trajectory})
		}
	}
	m.proposal = nil
	m.accept(v)
	m.answer(from)
}

// declines returns why this node accepts no view, or "".
func (m *Machine) declines() string {
	switch {
	case m.self.Finished:
		return "it has the final state"
	case m.leaving:
		return "it leaves"
	case m.self.Standby:
		return "it is on standby"
	}
	return ""
}

// objection returns why a proposed view is rejected, or "".
func (m *Machine) objection(v *View, name Name) string {
	switch {
	case !newer(v.Generation, name, m.generation, m.generationName):
		return m.notNewer(v.Generation)
	case m.phase != idle && m.last.Rank(v.Proposer) < 0 && !v.Includes(m.last): // a member that proposes has left the group, so the group is breaking anyway
		return fmt.Sprintf("it is training in generation %d, and the proposed view is missing some of its members", m.last.Generation)
	case m.accepted != nil && m.accepted.Rank(v.Proposer) < 0 && (m.last == nil || m.last.Rank(v.Proposer) < 0) && !v.Includes(m.accepted): // the accepted view is dropped if its proposer is lost
		return fmt.Sprintf("it is waiting for generation %d to start, and the proposed view is missing some of its members", m.accepted.Generation)
	}
	return ""
}

func (m *Machine) notNewer(generation uint64) string {
	return fmt.Sprintf("generation %d is not newer than %d", generation, m.generation)
}

func (m *Machine) reject(to Node, name Name, reason string) {
	if p := m.peers[to]; p != nil {
		m.send(to, p.fact.Addr, Msg{Refuse: &Refuse{name, m.generation, m.inGroup(to), reason}})
	}
}

// onRefuse handles the rejection of this node's proposal or acknowledgement.
func (m *Machine) onRefuse(from Node, r Refuse) {
	m.hearGeneration(r.Generation)
	if m.accepted == nil || m.accepted.Name() != r.View {
		return
	}
	if m.proposal != nil && m.peers[from].marks&reserve != 0 {
		return // the proposal is broken, and the next one follows at once
	}
	if m.proposal == nil { // the acknowledgement came too late
		if from == m.accepted.Proposer {
			m.accepted, m.waiting = nil, m.now
		}
		return
	}
	m.dropProposal()
	m.rejections++
	if !r.Member && m.peers[from].fact.Generation > m.self.Generation {
		m.rejoin(r.Generation)
	}
	m.emit(Note{"refused", from, fmt.Sprintf("%s rejected the proposed view: %s", from.ID, r.Reason)})
	if m.rejections >= 2 {
		m.yield()
	}
}

// rejoin turns a member into a joining node, since the others have started a view without it.
func (m *Machine) rejoin(generation uint64) {
	if m.phase == idle && m.last != nil {
		m.last, m.self.Entry, m.self.Following = nil, 0, m.cfg.Follow
		m.updateAll()
		m.emit(Note{"expelled", m.Self(), fmt.Sprintf("the other nodes continued without %s in generation %d; rejoining", m.self.ID, generation)})
		m.emit(Announce{m.self})
	}
}

// accept binds this node to v until that view starts or is dropped, or a newer one comes.
func (m *Machine) accept(v *View) {
	m.generation, m.generationName, m.accepted = v.Generation, v.Name(), v
	m.waiting, m.graceUntil = m.now, time.Time{}
	m.groupBroken = m.phase != idle && m.losesMember(v)
	m.endGroup("another view was accepted")
	if m.phase == idle {
		m.acknowledge()
	}
}

// losesMember reports whether v omits a member of the running group that does not leave.
func (m *Machine) losesMember(v *View) bool {
	return slices.ContainsFunc(m.last.Members, func(w Member) bool {
		p := m.peers[w.Node()]
		return v.Rank(w.Node()) < 0 && p != nil && !p.fact.Leaving && !p.fact.Standby
	})
}

// answer reports to the proposer this node's progress on the accepted view.
func (m *Machine) answer(to Node) {
	if m.phase == idle {
		m.acknowledge()
	} else if p := m.peers[to]; p != nil {
		m.send(to, p.fact.Addr, Msg{Hold: &Hold{m.accepted.Name()}})
	}
}

func (m *Machine) acknowledge() {
	m.ackSent = m.now
	a := Ack{m.accepted.Name(), m.accepted.Generation, m.state}
	if p, rank := m.proposed(a.View, m.Self()); p != nil {
		p.acknowledged(rank, a, m.now)
		return
	}
	if p := m.peers[m.accepted.Proposer]; p != nil {
		m.send(m.accepted.Proposer, p.fact.Addr, Msg{Ack: &a})
	}
}

// awaitStart repeats the acknowledgement until the accepted view starts, and drops that view if its proposer is gone.
func (m *Machine) awaitStart() {
	p := m.peers[m.accepted.Proposer]
	if p == nil || p.gone {
		m.accepted = nil
		m.waiting = m.now
		m.react()
		return
	}
	waited := m.since(m.waiting)
	if m.phase != idle {
		if m.groupBroken && waited >= 2*m.cfg.Retry { // news of the break may still be on its way from neighbour to neighbour
			m.groupBroken, m.phase = false, stopping
			m.emit(Halt{Cause{By: m.accepted.Proposer, Reason: fmt.Sprintf("generation %d excludes a member of this group", m.accepted.Generation)}})
		}
		return
	}
	pause := m.pace(m.accepted.World())
	if waited >= 2*pause && m.since(p.pinged) >= 2*pause {
		m.suspect(p.fact.Node(), Node{}) // it may have died since it proposed
	}
	if m.since(m.ackSent) >= pause {
		if waited > 3*m.cfg.Patience {
			m.skip(p, m.cfg.Patience)
			m.accepted = nil
			return
		}
		m.acknowledge()
	}
}

func (m *Machine) onStart(from Node, s Start) {
	if m.accepted == nil || m.accepted.Proposer != from || m.accepted.Name() != s.View || m.phase != idle {
		return
	}
	if s.Donors[len(s.Donors)-1] < m.accepted.World() { // ascending, as checked
		m.install(m.accepted, s)
	}
}

// install starts training in a view.
func (m *Machine) install(v *View, s Start) {
	rank := v.Rank(m.Self())
	entered := m.self.Entry != v.Members[rank].Entry
	m.confirmDown(v)
	m.proposal, m.accepted = nil, nil
	m.phase, m.last = running, v
	m.self.Generation, m.self.Entry, m.self.Following = v.Generation, v.Members[rank].Entry, false
	m.joinsSince, m.waitingFor, m.lost, m.reportLoss, m.groupBroken = time.Time{}, "", Node{}, false, false
	for _, w := range v.Members { // the proposer has heard of each of them
		if p := m.peers[w.Node()]; p != nil {
			if p.gone && p.lostSilent {
				m.allowMoreTime(p)
			}
			p.gone, p.pinging, p.called, p.fact.Following, p.fact.Standby = false, false, false, false, false
		}
	}
	m.updateAll()
	m.fruitless++
	if m.fruitless > 2 {
		m.proposeAfter = m.now.Add(m.cfg.Retry << min(m.fruitless-2, 4))
	}
	for k, l := range m.badLinks {
		if m.since(l.until) > 8*m.cfg.Patience {
			delete(m.badLinks, k)
		}
	}
	if entered {
		m.emit(Announce{m.self})
	} else {
		m.announceProgress()
	}
	m.emit(Install{v, rank, s})
}

// confirmDown marks the members as dead that gossip has lost and that the next view omits. Gossip reports a death only once.
func (m *Machine) confirmDown(next *View) {
	if m.last == nil {
		return
	}
	for _, w := range m.last.Members {
		if p := m.peers[w.Node()]; p != nil && p.down && !p.gone && next.Rank(w.Node()) < 0 {
			m.markDead(p)
		}
	}
}
