package view

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// considerJoins ends the running group once nodes have waited long enough to join, or too few are left.
func (m *Machine) considerJoins() {
	switch {
	case m.belowMinNodes():
		m.endGroup("too few nodes are left")
	case m.count(joining) == 0 || m.final:
		m.joinsSince = time.Time{}
	case m.joinsSince.IsZero():
		m.joinsSince = m.now
	case m.since(m.joinsSince) < m.cfg.Gather || m.moreAreJoining():
	case m.noneCanJoin():
		m.joinsSince = time.Time{}
	default:
		m.endGroup("nodes are waiting to join")
	}
}

// moreAreJoining reports whether so many nodes have just arrived that more probably follow. Waiting briefly is then cheaper
// than changing the view repeatedly.
func (m *Machine) moreAreJoining() bool {
	return m.count(joining) > 8 && m.since(m.lastJoin) < m.cfg.Gather && m.since(m.joinsSince) < 10*m.cfg.Gather
}

// endGroup asks training to end the running group after the current step.
func (m *Machine) endGroup(reason string) {
	if m.phase == running {
		m.phase = stopping
		m.emit(Boundary{reason})
	}
}

// considerProposing proposes the next view unless there is a reason to wait.
func (m *Machine) considerProposing() {
	if m.joinsSince.IsZero() {
		m.joinsSince = m.now
	}
	m.callUnreached()
	reason := m.whyWait()
	m.waitFor(reason)
	if reason == "" {
		m.propose(m.candidates())
	}
}

// shortWait is a reason to wait that is not worth a log line.
const shortWait = "a moment"

// ForOthers is the reason to wait until Ready. Gossip knows more about it, so the caller logs it.
const ForOthers = "another node to answer"

// whyWait returns what is missing before a view can be proposed, or "".
func (m *Machine) whyWait() string {
	foreigner := m.first(foreign, func(p *peer) bool { return m.givesWayTo(p.fact) })
	m.callLearners()
	here := m.here()
	switch {
	case foreigner != nil:
		return foreigner.fact.ID + ", which belongs to another run, to report how the jobs differ"
	case m.count(pinged) > 0, m.now.Before(m.proposeAfter), m.now.Before(m.graceUntil), !m.yieldUntil.IsZero(), m.awaitsStandbys():
		return shortWait
	case m.final: // no step is left to be computed
	case here < m.cfg.MinNodes:
		return fmt.Sprintf("%d nodes (min_nodes), %s", m.cfg.MinNodes, m.present())
	case m.hasTrained():
	case !m.othersFound && (m.cfg.Await || m.since(m.started) < m.cfg.ExpectFor):
		return ForOthers
	case len(m.unreached) > 0:
		n := slices.MinFunc(slices.Collect(maps.Keys(m.unreached)), Node.compare)
		return fmt.Sprintf("%s to answer at %s: it was discovered by gossip, but its gRPC port is unreachable", n.ID, m.unreached[n])
	case here < m.cfg.Expect && m.since(m.started) < m.cfg.ExpectFor:
		return fmt.Sprintf("%d nodes before the first step, %s", m.cfg.Expect, m.present())
	case m.moreAreJoining() && (here < m.cfg.Expect || m.cfg.Expect == 0):
		return shortWait
	}
	return ""
}

// here returns the number of nodes that count for MinNodes and Expect.
func (m *Machine) here() int { return 1 + m.count(available) + m.count(reserve) }

// callUnreached calls nodes again that gossip finds and calls did not reach, each after a longer pause.
func (m *Machine) callUnreached() {
	if m.last != nil {
		clear(m.unreached)
	}
	for _, n := range slices.SortedFunc(maps.Keys(m.unreached), Node.compare) {
		if p := m.peers[n]; p != nil && p.gone && p.excludedUntil.IsZero() {
			m.learn(p.fact)
			m.suspect(n, Node{})
		}
	}
}

// callLearners counts learners as available if there are too few nodes to train without them: then no node trains on
// while they copy.
func (m *Machine) callLearners() {
	if m.count(learner) == 0 || m.here() >= m.cfg.MinNodes {
		return
	}
	for _, p := range m.peers {
		if p.marks&learner != 0 {
			p.called = true
			m.update(p)
		}
	}
}

// present returns the number of nodes, and their names if there are few.
func (m *Machine) present() string {
	here := m.here()
	if here > 16 {
		return fmt.Sprintf("%d so far", here)
	}
	ids := make([]string, 0, here)
	for _, w := range m.candidates() {
		ids = append(ids, w.ID)
	}
	for _, f := range m.Standbys() {
		ids = append(ids, f.ID)
	}
	return fmt.Sprintf("%d so far (%s)", here, strings.Join(ids, ", "))
}

// waitFor notes what a view is waiting for, "" for nothing, and logs it once if that lasts.
func (m *Machine) waitFor(reason string) {
	if (reason == "") != (m.waitingFor == "") || m.waitingSince.IsZero() {
		m.waitingSince, m.waitingLogged = m.now, false
	}
	m.waitingFor = reason
	if reason != "" && reason != shortWait && reason != ForOthers && !m.waitingLogged && m.since(m.waitingSince) >= 2*time.Second {
		m.waitingLogged = true
		m.emit(Note{"waiting", m.Self(), "waiting for " + reason})
	}
}

// proposal is a view that this node has proposed and that has not started yet.
type proposal struct {
	view      *View
	change    *Change    // from this node's last view; nil if all members need the whole view
	reminder  *Change    // for members that have the view
	responses []response // by rank
	missing   int        // members that have not acknowledged
	broken    bool       // a member was lost or leaves
	sent      time.Time
	pause     time.Duration // until it is sent again; longer if there is much to send
	checked   time.Time     // time of the last check for silent members
	stop      string        // why the run ends instead of starting the view; "" if it does not
}

// response is a member's progress on a proposal.
type response struct {
	peer         *peer // nil for this node
	hasView      bool  // it has accepted the view
	needsWhole   bool  // it does not have the view that the change starts from
	acknowledged bool
	ack          Ack
	heard        time.Time // last sign of progress
}

// propose makes a view of these nodes and proposes it.
func (m *Machine) propose(members []Member) {
	generation := m.generation + 1
	for i := range members {
		if members[i].Entry == 0 || m.last == nil {
			members[i].Entry = generation
		}
	}
	ring, _ := arrange(members, m.isBad)
	if len(ring)+m.count(reserve) < m.cfg.MinNodes && !m.final { // a bad link is better than fewer nodes than the user wants
		ring, _ = arrange(members, noneBad)
	}
	v := (&View{Trajectory: m.self.Trajectory, Generation: generation, Proposer: m.Self(), MinNodes: m.cfg.MinNodes, Members: ring}).sealed()
	if v.Rank(m.Self()) < 0 {
		m.yield()
		return
	}
	m.proposal = m.newProposal(v)
	m.accept(v)
	m.pursue()
}

func (m *Machine) newProposal(v *View) *proposal {
	p := &proposal{view: v, reminder: reminder(v), responses: make([]response, v.World()), missing: v.World(), checked: m.now}
	if m.last != nil {
		p.change = changeOf(m.last, v)
	}
	for rank, w := range v.Members {
		p.responses[rank] = response{peer: m.peers[w.Node()], heard: m.now, needsWhole: p.change == nil || m.last.Rank(w.Node()) < 0}
	}
	return p
}

// pursue advances a proposal: it resends it to members that have not acknowledged, drops it when a member is lost,
// and starts the view when all have acknowledged.
func (m *Machine) pursue() {
	p := m.proposal
	if p.stop != "" {
		m.stopMembers(p)
		return
	}
	m.findSilent(p)
	switch {
	case p.broken:
		m.dropProposal()
		m.proposeAgain()
	case p.missing == 0:
		m.startView()
	case p.sent.IsZero() || m.since(p.sent) >= p.pause:
		m.sendProposal(p)
	}
}

// findSilent pings members that have been silent for longer than sending takes, and evicts those that make no progress.
func (m *Machine) findSilent(p *proposal) {
	if m.since(p.checked) < m.cfg.Retry/4 {
		return
	}
	p.checked = m.now
	sending := p.pause - m.cfg.Retry // a round of messages
	for i := range p.responses {
		r := &p.responses[i]
		if r.acknowledged || r.peer == nil {
			continue
		}
		switch silent := m.since(r.heard); {
		case silent > m.patience(r.peer)+sending:
			m.lose(r.peer.fact.Node(), fmt.Sprintf("no answer to a proposed view for %s", m.patience(r.peer)))
			r.peer.lostSilent = true
		case silent > 2*(m.cfg.Retry+sending) && m.since(r.peer.pinged) >= m.cfg.Retry:
			m.suspect(r.peer.fact.Node(), Node{})
		}
	}
}

// A node that exchanges messages with n others repeats its own so slowly that it need not hear more than 5000 of them a
// second, nor send more than half of what a link of 1 Gbit/s carries. Up to 1000 nodes Retry is longer than that.
const (
	timePerAnswer   = 200 * time.Microsecond
	repeatPerSecond = 60_000_000 // bytes
)

// pace is the time between two repetitions of a message to n nodes, or of n nodes to one.
func (m *Machine) pace(n int) time.Duration { return max(m.cfg.Retry, time.Duration(n)*timePerAnswer) }

func (m *Machine) sendProposal(p *proposal) {
	bytes := 0
	for rank := range p.responses {
		if r := &p.responses[rank]; !r.acknowledged && r.peer != nil {
			bytes += m.sendTo(p, rank)
		}
	}
	p.sent = m.now
	p.pause = max(m.pace(len(p.responses)), time.Duration(bytes)*time.Second/repeatPerSecond)
}

// sendTo sends a member the smallest message from which it can reconstruct the view, and returns the number of bytes.
func (m *Machine) sendTo(p *proposal, rank int) (bytes int) {
	r, w := &p.responses[rank], p.view.Members[rank]
	switch {
	case r.hasView:
		m.send(w.Node(), w.Addr, Msg{Change: p.reminder})
		return len(p.reminder.wire)
	case r.needsWhole:
		m.send(w.Node(), w.Addr, Msg{Propose: p.view})
		return len(p.view.packed())
	}
	m.send(w.Node(), w.Addr, Msg{Change: p.change})
	return len(p.change.wire)
}

func (m *Machine) dropProposal() { m.proposal, m.accepted = nil, nil }

// proposeAgain proposes another view at once if this node is the coordinator.
func (m *Machine) proposeAgain() {
	if m.phase == idle && m.coordinator() == m.Self() {
		m.considerProposing()
	}
}

// onAsk sends the whole view to a member that could not reconstruct it from a change.
func (m *Machine) onAsk(from Node, a Ask) {
	if p, rank := m.proposed(a.View, from); p != nil {
		r := &p.responses[rank]
		r.hasView, r.needsWhole, r.heard = false, true, m.now
		m.sendTo(p, rank)
	}
}

func (m *Machine) onHold(from Node, h Hold) {
	if p, rank := m.proposed(h.View, from); p != nil {
		r := &p.responses[rank]
		r.hasView, r.heard = true, m.now
	}
}

func (m *Machine) onAck(from Node, a Ack) {
	p, rank := m.proposed(a.View, from)
	switch {
	case p != nil:
		p.acknowledged(rank, a, m.now)
	case m.phase != idle && m.lastStart.View == a.View && m.last.Name() == a.View: // the Start was lost
		start := m.lastStart
		m.send(from, m.peers[from].fact.Addr, Msg{Start: &start})
	default:
		m.reject(from, a.View, "that view is no longer proposed")
	}
}

// proposed returns this node's proposal and n's rank in it, if it is of that name and n is a member.
func (m *Machine) proposed(name Name, n Node) (*proposal, int) {
	if m.proposal == nil || m.proposal.view.Name() != name {
		return nil, -1
	}
	rank := m.proposal.view.Rank(n)
	if rank < 0 {
		return nil, -1
	}
	return m.proposal, rank
}

func (p *proposal) acknowledged(rank int, a Ack, now time.Time) {
	r := &p.responses[rank]
	if !r.acknowledged {
		p.missing--
	}
	r.acknowledged, r.hasView, r.ack, r.heard = true, true, a, now
}

// startView starts the view that all members have acknowledged, from the greatest version among the states that are still valid
// after the last rollback.
func (m *Machine) startView() {
	p := m.proposal
	start := Start{View: p.view.Name()}
	for _, r := range p.responses {
		if r.ack.Recall.Generation > start.Recall.Generation {
			start.Recall = r.ack.Recall
		}
	}
	for _, r := range p.responses {
		if r.ack.outlives(start.Recall) {
			start.Transition = max(start.Transition, r.ack.Transition)
		}
	}
	if !m.statesAgree(p, start) {
		return
	}
	for rank := range p.responses {
		if a := p.responses[rank].ack; a.startsWith(start) {
			start.Donors, start.Digest = append(start.Donors, rank), a.Digest
		}
	}
	for _, w := range p.view.Members {
		if w.Node() != m.Self() {
			m.send(w.Node(), w.Addr, Msg{Start: &start})
		}
	}
	m.rejections, m.lastStart = 0, start
	m.install(p.view, start)
}

// yield lets another node coordinate, each time for twice as long.
func (m *Machine) yield() {
	m.rejections++
	m.yieldUntil = m.now.Add(m.cfg.Retry << min(m.rejections, 6))
	m.wakeAt(m.yieldUntil)
	m.coordKnown = false
}
