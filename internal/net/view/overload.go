package view

import (
	"math/bits"
	"time"
)

// On an overloaded machine every message is late. With fixed timeouts, nodes would repeat their messages and give each other up, and
// the view changes would add to the load. So a node measures how late its process is scheduled, and all of its timeouts grow by that
// factor: the machine's clock runs slower. Other nodes learn the factor from its Fact, and allow it as much more time.

// MaxOverload is the largest Fact.Overload.
const MaxOverload = 29

// Stretch returns the timeout that applies instead of d to the node of a fact.
func (f Fact) Stretch(d time.Duration) time.Duration {
	return d * time.Duration(1+min(f.Overload, MaxOverload))
}

// Overloaded reports this node's Fact.Overload. Since gossip adds to the load, it is announced early only if the timeouts have doubled.
func (m *Machine) Overloaded(overload uint8) {
	m.self.Overload = min(overload, MaxOverload)
	m.toldOverload = min(m.toldOverload, m.self.Overload)
	if m.self.Overload > 2*m.toldOverload {
		m.toldOverload = m.self.Overload
		m.announce()
	}
}

// slower returns the fact of this node or of p, whichever is more overloaded. p may be nil.
func (l *local) slower(p *peer) *Fact {
	if p != nil && p.fact.Overload > l.self.Overload {
		return &p.fact
	}
	return &l.self
}

// gathering returns the pause and the patience between the coordinator and the nodes outside its view. Both grow with the newcomers.
// A first call costs a handshake, so the coordinator falls behind when many nodes start together. If they repeated their calls as usual,
// or turned to the next node, their connections would time out and need new handshakes, and it would never catch up.
func (ps *peers) gathering() (pause, patience time.Duration) {
	const slowest = 8
	factor := time.Duration(min(max(1, ps.count(newcomer)/manyNodes), slowest))
	return max(ps.pace(ps.count(electable)), factor*ps.cfg.Retry), factor * ps.cfg.Patience
}

// pingTimeout returns how long a ping of p may take, in the caller's time. In a large view it grows with the logarithm of the size: a ping
// competes with more links that are being set up, and a false suspicion restarts the setup on all members.
func (l *local) pingTimeout(p *peer) time.Duration {
	timeout := l.slower(p).Stretch(p.pingTimeout)
	if l.last != nil {
		timeout *= time.Duration(1 + bits.Len(uint(len(l.last.Members)-1)/manyNodes))
	}
	return timeout
}
