package view

import "slices"

// learn records the fact of a live node.
func (m *Machine) learn(f Fact) {
	if f.Node() == m.Self() || f.ID == "" {
		return
	}
	m.hearGeneration(f.Generation)
	p := m.peers[f.Node()]
	if p == nil {
		p = &peer{pingTimeout: m.cfg.PingAfter, gone: true}
		m.peers[f.Node()] = p
	}
	f = p.newest(f)
	if !p.gone && !p.pinging && sameMarks(p.fact, f) {
		p.fact = f
		return
	}
	if p.gone && p.lostSilent {
		m.allowMoreTime(p)
	}
	p.fact, p.gone, p.pinging, p.reporter = f, false, false, Node{}
	m.update(p)
	if f.Trajectory != m.self.Trajectory && !p.reported {
		p.reported = true
		m.emit(Stranger{f, m.givesWayTo(f)})
	}
}

func (m *Machine) hearGeneration(g uint64) {
	if g > m.generation {
		m.generation, m.generationName = g, Name{}
	}
}

// inGroup reports whether n is a member of the running view.
func (m *Machine) inGroup(n Node) bool { return m.phase != idle && m.last.Rank(n) >= 0 }

// suspect pings a node to learn whether it lives. by is the node that reported a broken link to it, or zero.
func (m *Machine) suspect(n, by Node) {
	p := m.peers[n]
	if p == nil || p.gone {
		return
	}
	if p.pinging {
		if p.reporter.IsZero() {
			p.reporter = by
		}
		return
	}
	p.pinging, p.reporter = true, by
	m.update(p)
	m.ping(p)
}

func (m *Machine) ping(p *peer) {
	p.pinged = m.now
	m.emit(Ping{p.fact.Node(), p.fact.Addr, m.pingTimeout(p), m.now})
}

// pingAll pings all members of a view as soon as one of them is slow to answer, and has the others do the same: if a network
// partition cuts off many members, all of them time out together and not one after another. In a large cluster that would be
// too many pings; there the members find the lost ones by their broken links.
func (m *Machine) pingAll() {
	v := m.accepted
	if v == nil {
		v = m.last
	}
	if v == nil || m.count(pinged) == 0 || v.World() > manyNodes || m.since(m.pingedAll) < m.cfg.PingAfter {
		return
	}
	slow := slices.IndexFunc(v.Members, func(w Member) bool {
		p := m.peers[w.Node()]
		return p != nil && p.marks&pinged != 0 && m.since(p.pinged) >= m.cfg.Retry
	})
	if slow < 0 {
		return
	}
	m.pingedAll = m.now
	for _, w := range v.Members {
		p := m.peers[w.Node()]
		if p == nil || p.gone || p.pinging {
			continue
		}
		m.suspect(w.Node(), Node{})
		if m.phase != idle && m.last == v {
			m.send(w.Node(), w.Addr, Msg{Hello: &Hello{View: v.Name(), Lost: v.Members[slow].Node()}})
		}
	}
}

// lose treats a node as dead until it gives a sign of life, and ends the group that it was in.
func (m *Machine) lose(n Node, reason string) {
	p := m.peers[n]
	if p == nil || p.gone {
		return
	}
	p.losses++
	if m.cfg.Await && !m.hasTrained() && p.fact.Trajectory == m.self.Trajectory {
		m.unreached[n] = p.fact.Addr
	}
	p.excludedUntil = m.now.Add(m.cfg.Retry << min(p.losses, 8))
	m.expireAt(p, p.excludedUntil)
	m.markDead(p)
	m.strain(p)
	if m.inGroup(n) {
		m.phase = stopping
		m.emit(Halt{Cause{Blame: n, By: m.Self(), Reason: reason}})
	}
}
