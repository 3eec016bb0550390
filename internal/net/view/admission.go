package view

import (
	"fmt"
	"slices"
	"time"
)

// admission is the role that tests the network before a node enters a view. Gossip may find a node that calls don't reach, because of a
// firewall, NAT or a missing route; a view with that node would stop training until it times out.
//
//	coordinator             node outside its last view            each member, and each other joining node
//	     │ ─── Probe(nodes) ─────────► │ ─── Knock ─────────────────────► │
//	     │                             │ ◄──────────────────────── Echo ── │
//	     │ ◄──────── Reached(nodes) ── │
//
// Each message is a call to the advertised address of its recipient, so an Echo proves that two nodes can call each other. Until a node
// has passed, no group ends for it, no proposal includes it, and it copies no state. Members reject its own proposals in turn.
type admission struct {
	*local
	peers *peers

	scanned time.Time // when this node, as the coordinator, last looked for nodes to probe

	probe  *Probe    // the last one that this node has received; nil once all of its nodes have answered
	prober Node      // that sent it
	began  time.Time // when the first of the probes came that are incomplete; earlier echoes don't count
}

// trial is the admission of a peer. It is zero again when the peer enters a view or changes its address.
type trial struct {
	passed bool      // it has reached all required nodes; cleared when it is lost, and by each new view
	probes int       // sent since it last passed
	due    time.Time // of the next probe
	lacks  Member    // a required node that its last report omits; zero if there is none
	echoed time.Time // when it last answered a Knock of this node; zero if it has not since it was lost
}

// maxProbes is the number of probes, usually 1.6 s, after which a node that has not passed counts as unreachable.
const maxProbes = 6

// revoke requires a new probe.
func (t *trial) revoke() {
	if t.passed {
		t.passed, t.due = false, time.Time{}
	}
}

// Admitted reports whether this node has ever reached the members that a coordinator named, and they have reached it.
func (m *Machine) Admitted() bool { return m.admitted }

// Unreachable reports whether another node has failed so many probes that it is not about to join.
func (m *Machine) Unreachable(n Node) bool {
	p := m.peers.byNode[n]
	return p != nil && p.marks&unreachable != 0
}

// --- the coordinator ---

// probeOutsiders sends the probes that are due. The interval doubles after every four that fail, up to 25.6 s by default. A node that has
// passed is probed again from time to time, since it may copy the state or wait for a step for minutes.
func (a *admission) probeOutsiders() {
	const outsiders = applicant | unreachable | learner | joining
	if a.peers.count(outsiders) == 0 || a.since(a.scanned) < a.cfg.Retry/20 {
		return
	}
	a.scanned = a.now
	pause, patience := a.peers.gathering()
	var probe *Probe
	for _, f := range a.peers.facts(func(p *peer) bool { return p.marks&outsiders != 0 && !a.now.Before(p.due) }) {
		if probe == nil {
			probe = &Probe{a.witnesses()}
		}
		a.send(f.Node(), f.Addr, Msg{Probe: probe})
		p := a.peers.byNode[f.Node()]
		if p.passed {
			p.due = a.now.Add(patience / 2)
			a.peers.suspect(f.Node())
			continue
		}
		backoff := a.pace(a.peers.count(electable)) << min(p.probes/4, 7)
		p.due = a.now.Add(max(pause, backoff))
		switch p.probes++; p.probes {
		case 2:
			a.peers.suspect(f.Node()) // it may be dead
		case maxProbes + 1:
			a.emit(Note{"unreachable", f.Node(), f.ID + " is not admitted: " + a.peers.obstacle(p)})
			a.peers.update(p)
		}
	}
}

// witnesses returns the nodes that a joining node has to knock at: all that may be in its group, since each has a link to each. In a large
// cluster, they are the coordinator and the two members that will be its neighbours in the ring.
func (a *admission) witnesses() []Member {
	ps, nodes := a.peers, []Member{a.peers.seniority(a.self)}
	for w, p := range ps.of(a.last) {
		rank := a.last.Rank(w.Node())
		linked := a.last.World() <= manyNodes || rank == 0 || rank == a.last.World()-1
		if p.marks&available != 0 && linked {
			nodes = append(nodes, ps.seniority(p.fact))
		}
	}
	if ps.count(available|learner|applicant) < manyNodes {
		for _, f := range ps.marked(joining | learner | applicant) {
			nodes = append(nodes, ps.seniority(f))
		}
	}
	return nodes
}

// onReached lets a node pass if it has reached the members, and the joining nodes that have passed before it.
func (a *admission) onReached(p *peer, r Reached) {
	if p.marks&(applicant|unreachable|learner|joining) == 0 {
		return
	}
	for _, w := range a.witnesses() {
		other := a.peers.byNode[w.Node()]
		isMember := other == nil || a.last != nil && a.last.Rank(w.Node()) >= 0
		optional := !isMember && (p.passed || !other.passed)
		if other == p || slices.Contains(r.Nodes, w.Node()) || optional {
			continue
		}
		if !isMember || a.phase == idle { // a running group finds its dead members by itself
			a.peers.suspect(w.Node()) // a dead one must not keep others out
		}
		p.lacks = w
		p.revoke()
		a.peers.update(p)
		return
	}
	_, patience := a.peers.gathering()
	p.trial = trial{passed: true, due: a.now.Add(patience / 2), echoed: p.echoed}
	a.peers.update(p)
}

// obstacle says why p has not passed.
func (ps *peers) obstacle(p *peer) string {
	other := p.lacks
	if other.ID == "" {
		other = ps.seniority(ps.self)
	}
	return fmt.Sprintf("%s (%s) and %s (%s) cannot call each other; the cause is a firewall, NAT, a missing route, an MTU that the network does not carry, or overload", p.fact.ID, p.fact.Addr, other.ID, other.Addr)
}

// --- the node that is probed ---

// onProbe knocks at the nodes of a probe. If an earlier probe is incomplete, the coordinator learns which nodes are missing.
func (a *admission) onProbe(from Node, probe *Probe) {
	incomplete := a.probe != nil
	a.probe, a.prober = probe, from
	if incomplete {
		a.report(true)
	} else {
		a.began = a.now
	}
	for _, w := range probe.Nodes {
		if w.Node() != a.me {
			a.send(w.Node(), w.Addr, Msg{Knock: &Knock{}})
		}
	}
}

func (a *admission) onEcho(from *peer) {
	from.echoed = a.now
	if a.probe != nil {
		a.report(false)
	}
}

// report tells the coordinator which nodes have answered, if all have or partial is set. A report that lacks a member revokes an
// admission, so it waits until the echoes have had time to arrive: two probes may come together.
func (a *admission) report(partial bool) {
	var r Reached
	complete, members := true, true
	for _, w := range a.probe.Nodes {
		if p := a.peers.byNode[w.Node()]; p != nil && !p.echoed.Before(a.began) {
			r.Nodes = append(r.Nodes, w.Node())
		} else if w.Node() != a.me {
			complete, members = false, members && w.Entry == 0
		}
	}
	if complete {
		a.probe = nil
	}
	if complete || partial && (members || a.since(a.began) >= a.cfg.Retry/2) {
		if members && !a.admitted {
			a.admitted = true
			a.waitFor("")
		}
		a.peers.tell(a.prober, Msg{Reached: &r})
	}
}

// --- addresses ---

// onAddress follows the news that a peer has this address. The connections of a group are bound to the old one, and would time out slowly.
func (ps *peers) onAddress(p *peer, addr string) {
	if p.fact.Addr != addr {
		p.trial = trial{}
		ps.haltIfMoved(p.fact.Node(), addr)
	}
}

func (l *local) haltIfMoved(n Node, addr string) {
	if l.inGroup(n) && l.last.World() > 1 && l.last.Members[l.last.Rank(n)].Addr != addr {
		l.halt(Cause{By: l.me, Reason: fmt.Sprintf("the address of %s has changed to %s", n.ID, addr)})
	}
}
