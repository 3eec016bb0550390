package view

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"time"
)

// peer is what this node knows of another one. After a change of a field that marksOf reads, call Machine.update.
type peer struct {
	fact  Fact
	marks marks
	gone  bool // left, or found dead; any later sign of life clears it
	left  bool // gossip delivered its announcement to leave only together with its exit
	down  bool // gossip lost it while it was in the group, and this node left it to the coordinator to verify that

	pinging     bool // suspected: the answer to a ping is awaited
	reporter    Node // the node that reported a broken link to it, while pinging; zero if none did
	pinged      time.Time
	heard       time.Time // when it last gave a sign of life itself
	pingTimeout time.Duration
	lostSilent  bool // it was declared lost for silence, which proves nothing
	losses      int  // how often it was lost since it last completed a step with this node
	diedAt      time.Time

	excludedUntil time.Time // no member until then, since it was lost and might be lost again at once; zero if it may be
	skippedUntil  time.Time // not chosen as the coordinator or a source until then; zero if it may be
	expelled      string    // why it is never a member again; "" if it may be
	called        bool      // available though it is a learner: see callLearners
	reported      bool      // as a node that trains another run

	inStrained, inExpiring bool // it is in the machine's list of that name
}

// marks are what a peer counts as. The machine keeps the number of peers with each mark, and looks at single peers only
// where there are any.
type marks uint8

const (
	available marks = 1 << iota // could be in the next view
	joining                     // available, and no member of the last view
	pinged                      // available, and being pinged
	foreign                     // alive, and trains another run
	source                      // has the final state of this run, and gives it to others
	learner                     // could be available, but copies the state while others train
	reserve                     // is on standby
	numMarks  = iota
)

// count returns how many peers have a mark.
func (m *Machine) count(k marks) int { return m.counts[bits.TrailingZeros8(uint8(k))] }

// sameMarks reports whether two facts about a node give it the same marks and the same place in a view.
func sameMarks(a, b Fact) bool {
	return a.Entry == b.Entry && a.Leaving == b.Leaving && a.Finished == b.Finished && a.Following == b.Following && a.Standby == b.Standby &&
		a.Addr == b.Addr && a.Zone == b.Zone && a.Trajectory == b.Trajectory
}

// update brings all that depends on p up to date.
func (m *Machine) update(p *peer) {
	was := p.marks
	p.marks = m.marksOf(p)
	for i := range m.counts {
		m.counts[i] += int(p.marks>>i&1) - int(was>>i&1)
	}
	if p.marks&^was&joining != 0 {
		m.lastJoin = m.now
	}
	if was&^p.marks&available != 0 && m.proposal != nil && m.proposal.view.Rank(p.fact.Node()) >= 0 {
		m.proposal.broken = true
	}
	switch {
	case !m.coordKnown:
	case p == m.coord:
		m.coordKnown = false
	case m.mayCoordinate(p):
		m.coordKnown = bySeniority(m.seniority(p.fact), m.coordSenior) > 0
	}
}

// updateAll follows a change that concerns all peers: another view, or an expulsion.
func (m *Machine) updateAll() {
	m.coordKnown = false
	for _, p := range m.peers {
		m.update(p)
	}
}

func (m *Machine) marksOf(p *peer) (k marks) {
	if p.fact.Trajectory != m.self.Trajectory {
		if !p.gone {
			k = foreign
		}
		return k
	}
	if m.isExpelled(p) {
		return 0
	}
	if p.gone || p.fact.Leaving || !p.excludedUntil.IsZero() {
		return 0
	}
	if p.fact.Finished { // it is in no view any more
		if p.skippedUntil.IsZero() {
			k = source
		}
		return k
	}
	outside := m.last == nil || m.last.Rank(p.fact.Node()) < 0
	if p.fact.Standby && (outside || p.fact.Generation >= m.last.Generation) { // else it has returned since
		return k | reserve
	}
	if p.fact.Following && !p.called && m.last != nil && outside {
		return k | learner
	}
	k |= available
	if p.pinging {
		k |= pinged
	}
	if outside {
		k |= joining
	}
	return k
}

// --- the coordinator ---

// coordinator returns the most senior node that is available and not skipped. It is kept until something changes that
// could change it.
func (m *Machine) coordinator() Node {
	if !m.coordKnown {
		m.findCoordinator()
	}
	if m.coord == nil {
		return m.Self()
	}
	return m.coord.fact.Node()
}

func (m *Machine) findCoordinator() {
	m.coord, m.coordSenior = nil, m.seniority(m.self)
	found := !m.leaving && !m.self.Standby && m.yieldUntil.IsZero()
	for _, p := range m.peers {
		if !m.mayCoordinate(p) {
			continue
		}
		if s := m.seniority(p.fact); !found || bySeniority(s, m.coordSenior) < 0 {
			m.coord, m.coordSenior, found = p, s, true
		}
	}
	m.coordKnown = found
}

func (m *Machine) mayCoordinate(p *peer) bool {
	return p.marks&available != 0 && p.skippedUntil.IsZero()
}

// seniority returns a node as a member, with the generation in which it became one: by the last view, or by what the node
// says of itself if this node has no last view.
func (m *Machine) seniority(f Fact) Member {
	s := Member{ID: f.ID, Incarnation: f.Incarnation, Addr: f.Addr, Zone: f.Zone}
	if m.last == nil {
		s.Entry = f.Entry
	} else if r := m.last.Rank(f.Node()); r >= 0 {
		s.Entry = m.last.Members[r].Entry
	}
	return s
}

// candidates returns the nodes that should be in the next view, this one included, by seniority.
func (m *Machine) candidates() []Member {
	members := append(make([]Member, 0, 1+m.count(available)), m.seniority(m.self))
	for _, p := range m.peers {
		if p.marks&available != 0 {
			members = append(members, m.seniority(p.fact))
		}
	}
	slices.SortFunc(members, bySeniority)
	return members
}

// first returns the first by name of the peers that have a mark and fulfil a condition, or nil.
func (m *Machine) first(k marks, condition func(*peer) bool) (first *peer) {
	if m.count(k) == 0 {
		return nil
	}
	for _, p := range m.peers {
		if p.marks&k != 0 && condition(p) && (first == nil || p.fact.Node().compare(first.fact.Node()) < 0) {
			first = p
		}
	}
	return first
}

// givesWayTo decides which of two nodes that train different runs is in the wrong cluster: the one that has not trained
// yet, or else the later by name. It reports whether that is this node.
func (m *Machine) givesWayTo(f Fact) bool {
	if (f.Entry != 0) != (m.self.Entry != 0) {
		return f.Entry != 0
	}
	return f.ID < m.self.ID
}

// Peers returns what is known of the other live nodes, by name.
func (m *Machine) Peers() []Fact { return m.PeersThat(func(*Fact) bool { return true }) }

// PeersThat returns those of the Peers that fulfil a condition, which must not change the fact.
func (m *Machine) PeersThat(condition func(*Fact) bool) (facts []Fact) {
	for _, p := range m.peers {
		if !p.gone && condition(&p.fact) {
			facts = append(facts, p.fact)
		}
	}
	slices.SortFunc(facts, func(a, b Fact) int { return a.Node().compare(b.Node()) })
	return facts
}

// Leaves reports whether another node has announced its exit, even if it is gone by now.
func (m *Machine) Leaves(n Node) bool {
	p := m.peers[n]
	return p != nil && (p.fact.Leaving || p.left)
}

// --- dead nodes ---

// deadPeer is a peer that is to be forgotten, unless it has lived since.
type deadPeer struct {
	peer *peer
	died time.Time
}

// How long, and how many, dead nodes are remembered. A node that returns under its old incarnation after that is a new one.
const (
	rememberFor = 10 * time.Minute
	maxDead     = 4096
)

func (m *Machine) markDead(p *peer) {
	p.gone, p.pinging, p.diedAt = true, false, m.now
	m.dead = append(m.dead, deadPeer{p, m.now})
	m.update(p)
	m.forgetDead()
}

// forgetDead bounds the memory of a long run with many processes.
func (m *Machine) forgetDead() {
	for len(m.dead) > 0 && (len(m.dead) > maxDead || m.since(m.dead[0].died) > rememberFor) {
		d := m.dead[0]
		m.dead = m.dead[1:]
		if n := d.peer.fact.Node(); d.peer.gone && d.peer.diedAt.Equal(d.died) && m.peers[n] == d.peer {
			delete(m.peers, n)
		}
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
func (m *Machine) allowMoreTime(p *peer) {
	longest := time.Duration(maxPingTimeout * float64(m.cfg.PingAfter))
	if p.pingTimeout = min(2*p.pingTimeout, longest); p.lostSilent {
		p.pingTimeout = longest
	}
	p.lostSilent = false
	m.strain(p)
}

// patience returns how long p may go without progress in an exchange, by the coordinator's clock, which its own overload has slowed already.
func (m *Machine) patience(p *peer) time.Duration {
	return m.slower(p).Stretch(m.cfg.Patience<<min(p.losses, 2)) / m.self.Stretch(1)
}

// strain notes that p has longer timeouts than usual, for relaxTimeouts.
func (m *Machine) strain(p *peer) {
	if !p.inStrained {
		p.inStrained = true
		m.strained = append(m.strained, p)
	}
}

// relaxTimeouts shortens the timeouts of the members of the running view, which have completed a step with this node.
func (m *Machine) relaxTimeouts() {
	share := min(1, float64(m.since(m.relaxed))/float64(relaxAfter))
	m.relaxed = m.now
	usual := m.cfg.PingAfter
	m.strained = slices.DeleteFunc(m.strained, func(p *peer) bool {
		n := p.fact.Node()
		if m.last.Rank(n) >= 0 {
			p.losses = 0
			if p.pingTimeout -= time.Duration(share * float64(p.pingTimeout-usual)); p.pingTimeout-usual < usual/100 {
				p.pingTimeout = usual
			}
		}
		p.inStrained = m.peers[n] == p && (p.losses > 0 || p.pingTimeout > usual)
		return !p.inStrained
	})
}

// --- states that expire ---

// skip excludes p from the choice of the coordinator for a while.
func (m *Machine) skip(p *peer, d time.Duration) {
	p.skippedUntil = m.now.Add(d)
	m.expireAt(p, p.skippedUntil)
	m.update(p)
}

// expireAt has expire look at p at that time.
func (m *Machine) expireAt(p *peer, t time.Time) {
	if !p.inExpiring {
		p.inExpiring = true
		m.expiring = append(m.expiring, p)
	}
	m.wakeAt(t)
}

func (m *Machine) wakeAt(t time.Time) {
	if m.nextExpiry.IsZero() || t.Before(m.nextExpiry) {
		m.nextExpiry = t
	}
}

// expire clears the deadlines that have passed: yieldUntil, and each peer's excludedUntil and skippedUntil.
func (m *Machine) expire() {
	if m.nextExpiry.IsZero() || m.now.Before(m.nextExpiry) {
		return
	}
	m.nextExpiry = time.Time{}
	if m.clearIfPast(&m.yieldUntil) {
		m.coordKnown = false
	}
	m.expiring = slices.DeleteFunc(m.expiring, func(p *peer) bool {
		excluded, passedOver := m.clearIfPast(&p.excludedUntil), m.clearIfPast(&p.skippedUntil)
		if (excluded || passedOver) && m.peers[p.fact.Node()] == p {
			m.update(p)
		}
		p.inExpiring = !p.excludedUntil.IsZero() || !p.skippedUntil.IsZero()
		return !p.inExpiring
	})
}

func (m *Machine) clearIfPast(t *time.Time) bool {
	switch {
	case t.IsZero():
	case !m.now.Before(*t):
		*t = time.Time{}
		return true
	default:
		m.wakeAt(*t)
	}
	return false
}

// --- bad links ---

// badLink is a link that broke while both ends were alive.
type badLink struct {
	count int
	until time.Time // the two nodes are not neighbours until then
}

// linkBroke notes that the link between two living nodes broke. Once may be chance; after the second time the two are not
// neighbours in the ring for a while, each time for twice as long.
func (m *Machine) linkBroke(a, b Node) {
	if b.IsZero() {
		return
	}
	k := pairOf(a, b)
	l := m.badLinks[k]
	if l == nil {
		l = &badLink{}
		m.badLinks[k] = l
	}
	l.count++
	l.until = m.now
	if l.count >= 2 {
		apart := m.cfg.Patience << min(l.count-2, 6)
		l.until = m.now.Add(apart)
		m.emit(Note{"link", a, fmt.Sprintf("the link between %s and %s broke %d times while both nodes were alive: they will not be ring neighbors for %s", a.ID, b.ID, l.count, apart)})
	}
}

func noneBad(a, b Node) bool { return false }

func (m *Machine) isBad(a, b Node) bool {
	l := m.badLinks[pairOf(a, b)]
	return l != nil && m.now.Before(l.until)
}

// noneCanJoin reports whether a bad link would keep all joining nodes out of the next view.
func (m *Machine) noneCanJoin() bool {
	if len(m.badLinks) == 0 {
		return false
	}
	ring, _ := arrange(m.candidates(), m.isBad)
	return !slices.ContainsFunc(ring, func(w Member) bool { return w.Node() != m.Self() && m.last.Rank(w.Node()) < 0 })
}

// pair is an unordered pair of nodes.
type pair [2]Node

func pairOf(a, b Node) pair {
	if a.compare(b) > 0 {
		a, b = b, a
	}
	return pair{a, b}
}

// compare orders nodes by name.
func (n Node) compare(o Node) int {
	return cmp.Or(cmp.Compare(n.ID, o.ID), cmp.Compare(n.Incarnation, o.Incarnation))
}
