package view

import (
	"maps"
	"slices"
	"time"
)

// onUp is Machine.Up.
func (ps *peers) onUp(f Fact) {
	p := ps.byNode[f.Node()]
	if p != nil {
		p.down, p.unlisted = false, false
	}
	if p != nil && p.pinging {
		ps.hear(p, f)
		f = p.newest(f)
		ps.onAddress(p, f.Addr)
		p.fact = f
		ps.update(p)
	} else {
		ps.learn(f)
	}
}

// onDown is Machine.Down; bound is Machine.Bound. It reports whether the node is known.
func (ps *peers) onDown(f Fact, left, bound bool) bool {
	n := f.Node()
	delete(ps.unreached, n)
	p := ps.byNode[n]
	if p == nil {
		return false
	}
	p.left, p.unlisted = f.Leaving, true
	ps.hear(p, f)
	// While a view runs, only its members are worth a ping: when many nodes die at once, each node would ping all of them. In a large
	// cluster, all nodes would ping one that is merely late; it is enough that the coordinator does, and that all ping the coordinator.
	watches := ps.count(electable) <= manyNodes || ps.coordinator() == ps.me || ps.coordinator() == n
	matters := ps.inGroup(n) || !left && (ps.phase == idle || bound)
	if watches && matters {
		ps.suspect(n)
	} else if ps.inGroup(n) {
		p.down = true // see enterView
	} else if !p.gone {
		if !left {
			ps.noteStandbyLoss(p)
		}
		ps.markDead(p)
	}
	return true
}

// onPong is Machine.Ponged. It reports whether the answer is valid.
func (ps *peers) onPong(n Node, a Pong) bool {
	p := ps.byNode[n]
	if p == nil || a.Fact.Node() != n || a.Fact.check() != nil {
		return false
	}
	p.heard = ps.now
	delete(ps.unreached, n)
	if p.pinging {
		p.lostSilent = p.lostSilent || !p.reporter.IsZero() // the reporter has declared it lost
		if p.lostSilent || ps.since(p.pinged) > p.pingTimeout/2 {
			ps.allowMoreTime(p)
		}
		ps.links.broke(n, p.reporter)
	}
	ps.learn(a.Fact)
	ps.hearGeneration(a.Generation)
	return true
}

// onPingFailed is Machine.PingFailed.
func (ps *peers) onPingFailed(ping Ping, certain bool, reason string) {
	n := ping.To
	p := ps.byNode[n]
	switch {
	case p != nil && !certain && (!p.pinging || p.heard.After(ping.Sent)):
		ps.suspect(n)
	case p != nil && !certain && ps.slower(p).Overload > 0 && ps.pingTimeout(p) > ping.Timeout:
		ps.ping(p)
	default:
		ps.lose(n, reason)
	}
	if p != nil && p.gone {
		p.lostSilent = !certain
	}
}

// suspect pings a node to learn whether it lives.
func (ps *peers) suspect(n Node) { ps.blame(n, Node{}) }

// blame is suspect for a node to which another one, by, has reported a broken link.
func (ps *peers) blame(n, by Node) {
	p := ps.byNode[n]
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
	ps.update(p)
	ps.ping(p)
}

func (ps *peers) ping(p *peer) {
	p.pinged = ps.now
	ps.emit(Ping{p.fact.Node(), p.fact.Addr, ps.pingTimeout(p), ps.now})
}

// probe pings a node that this one waits for. It is suspected if the last ping is not answered yet.
func (ps *peers) probe(p *peer) {
	if p.heard.Before(p.pinged) {
		ps.suspect(p.fact.Node())
	} else {
		ps.ping(p)
	}
}

// pingAll pings all members of a view as soon as one of them is slow to answer, and has the others do the same: if a network
// partition cuts off many members, all of them time out together and not one after another. In a large cluster that would be
// too many pings; there the members find the lost ones by their broken links.
func (ps *peers) pingAll(v *View) {
	if v == nil || ps.count(pinged) == 0 || v.World() > manyNodes || ps.since(ps.pingedAll) < ps.cfg.PingAfter {
		return
	}
	slow := slices.IndexFunc(v.Members, func(w Member) bool {
		p := ps.byNode[w.Node()]
		return p != nil && p.marks&pinged != 0 && ps.since(p.pinged) >= ps.cfg.Retry
	})
	if slow < 0 {
		return
	}
	ps.pingedAll = ps.now
	for w, p := range ps.of(v) {
		if p.gone || p.pinging {
			continue
		}
		ps.suspect(w.Node())
		if ps.phase != idle && ps.last == v {
			ps.send(w.Node(), w.Addr, Msg{Hello: &Hello{View: v.Name(), Lost: v.Members[slow].Node()}})
		}
	}
}

// lose treats a node as dead until it gives a sign of life, and ends the group that it was in.
func (ps *peers) lose(n Node, reason string) {
	p := ps.byNode[n]
	if p == nil || p.gone {
		return
	}
	if ps.cfg.Await && !ps.hasTrained() && !p.unlisted && p.fact.Trajectory == ps.self.Trajectory {
		ps.unreached[n] = p.fact.Addr
	}
	if p.excludedUntil.IsZero() { // else the loss has cost nothing; a node behind a firewall is lost after each of its calls
		p.losses++
		p.excludedUntil = ps.now.Add(ps.cfg.Retry << min(p.losses, 8))
		ps.expireAt(p, p.excludedUntil)
	}
	ps.noteStandbyLoss(p)
	ps.markDead(p)
	ps.strain(p)
	if ps.inGroup(n) {
		ps.halt(Cause{Blame: n, By: ps.me, Reason: reason})
	}
}

// callUnreached calls nodes again that gossip finds and calls did not reach, each after a longer pause.
func (ps *peers) callUnreached() {
	if ps.last != nil {
		clear(ps.unreached)
	}
	for _, n := range slices.SortedFunc(maps.Keys(ps.unreached), Node.compare) {
		if p := ps.byNode[n]; p != nil && p.gone && p.excludedUntil.IsZero() {
			ps.learn(p.fact)
			ps.suspect(n)
		}
	}
}

// knockAtLost asks the lost nodes that gossip still finds for a sign of life, from time to time. Two waiting nodes that have lost
// each other would otherwise never meet again: neither calls the other, and gossip has no news, since their facts don't change.
func (ps *peers) knockAtLost() {
	if ps.since(ps.knocked) < 10*ps.pace(len(ps.dead)) {
		return
	}
	ps.knocked = ps.now
	for _, f := range ps.facts(func(p *peer) bool { return p.gone && !p.unlisted && !ps.isIgnored(p) }) {
		ps.send(f.Node(), f.Addr, Msg{Knock: &Knock{}})
	}
}

// --- timeouts that adapt to slow nodes ---

// maxPingTimeout is the longest timeout of a ping, in units of PingAfter.
const maxPingTimeout = 2.5

// relaxAfter is how long it takes to forget most of the extra time given to a slow node: longer than the pauses of a machine
// that swaps now and then.
const relaxAfter = 30 * time.Second

// allowMoreTime lengthens p's ping timeout: it lives and was slow to show it. A node that was lost for that gets the longest
// timeout at once, since every further mistake would cost a view change.
func (ps *peers) allowMoreTime(p *peer) {
	longest := time.Duration(maxPingTimeout * float64(ps.cfg.PingAfter))
	p.pingTimeout = min(2*p.pingTimeout, longest)
	if p.lostSilent {
		p.pingTimeout = longest
	}
	p.lostSilent = false
	ps.strain(p)
}

// patience returns how long p may go without progress in an exchange, by the coordinator's clock, which its own overload has slowed already.
func (ps *peers) patience(p *peer) time.Duration {
	return ps.slower(p).Stretch(ps.cfg.Patience<<min(p.losses, 2)) / ps.self.Stretch(1)
}

// strain notes that p has longer timeouts than usual, for relaxTimeouts.
func (ps *peers) strain(p *peer) {
	if !p.inStrained {
		p.inStrained = true
		ps.strained = append(ps.strained, p)
	}
}

// relaxTimeouts shortens the timeouts of the members of the running view, which have completed a step with this node.
func (ps *peers) relaxTimeouts() {
	share := min(1, float64(ps.since(ps.relaxed))/float64(relaxAfter))
	ps.relaxed = ps.now
	usual := ps.cfg.PingAfter
	ps.strained = slices.DeleteFunc(ps.strained, func(p *peer) bool {
		n := p.fact.Node()
		if ps.last.Rank(n) >= 0 {
			p.losses = 0
			if p.pingTimeout -= time.Duration(share * float64(p.pingTimeout-usual)); p.pingTimeout-usual < usual/100 {
				p.pingTimeout = usual
			}
		}
		p.inStrained = ps.byNode[n] == p && (p.losses > 0 || p.pingTimeout > usual)
		return !p.inStrained
	})
}
