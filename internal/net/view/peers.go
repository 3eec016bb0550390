package view

import (
	"cmp"
	"iter"
	"math/bits"
	"slices"
	"time"
)

// peers is the role that knows the other nodes. It detects failures (detection.go), elects the coordinator (election.go), and
// decides in marksOf, and nowhere else, which nodes may be in the next view.
type peers struct {
	*local
	byNode        map[Node]*peer // all other nodes that were heard of, until forgetDead; never this node
	newest        uint64         // no peer has announced a higher state version
	counts        [numMarks]int  // of the peers that have each mark; only update changes them
	lastJoin      time.Time      // when a peer last got the mark joining
	onUnavailable func(Node)     // called when a peer loses the mark available

	elected       *peer     // the coordinator, nil for this node; valid while electionValid
	electedSenior Member    // its seniority
	electionValid bool      // cleared by each change that could elect another node
	yieldUntil    time.Time // this node lets another one coordinate until then; zero if it does not

	expiring   []*peer    // those with an excludedUntil or skippedUntil
	nextExpiry time.Time  // none of these times, nor yieldUntil, is earlier; zero if there are none
	dead       []deadPeer // oldest first, at most maxDead; an entry stays if its peer returns
	strained   []*peer    // those with longer timeouts than the usual ones
	relaxed    time.Time  // when these timeouts were last shortened
	pingedAll  time.Time  // when all members were last pinged at once
	knocked    time.Time  // when knockAtLost last sent messages

	unreached  map[Node]string // addresses of nodes that gossip finds and calls don't reach; grows only with Config.Await, before the first view
	expulsions map[string]int  // how often a node was expelled, by ID; never decreases
	links      links           // that broke between living nodes
}

// peer is what this node knows of another one. After a change of a field that marksOf reads, call peers.update.
type peer struct {
	fact  Fact
	marks marks

	furthest Fact // its fact with the highest state version in its newest generation, since facts may arrive out of order
	gone     bool // left, or found dead; any later sign of life clears it
	left     bool // gossip delivered its announcement to leave only together with its exit
	down     bool // gossip lost it while it was in the group, and this node left it to the coordinator to verify that

	unlisted bool   // gossip has reported it dead or left, and will report its return
	failure  string // its Fact.Failure; an older fact that arrives later does not clear it

	pinging     bool // suspected: the answer to a ping is awaited
	reporter    Node // the node that reported a broken link to it, while pinging; zero if none did
	pinged      time.Time
	heard       time.Time // when it last gave a sign of life itself
	pingTimeout time.Duration
	lostSilent  bool // it was declared lost for silence, which proves nothing
	losses      int  // how often it was excluded since it last completed a step with this node
	diedAt      time.Time

	excludedUntil time.Time // no member until then, since it was lost and might be lost again at once; zero if it may be
	skippedUntil  time.Time // not chosen as the coordinator or a source until then; zero if it may be
	expelled      string    // why it is never a member again; "" if it may be
	forgone       bool      // a view has started without its later state; cleared when it is a member again
	called        bool      // available though it is a learner: see callLearners
	reported      bool      // as a node that trains another run
	ignored       bool      // see Machine.Ignore

	trial // see admission

	inStrained, inExpiring bool // it is in the list of that name
}

// marks are what a peer counts as. The number of peers with each mark is kept, so that single peers are looked at only
// where there are any.
type marks uint16

const (
	available   marks = 1 << iota // could be in the next view
	joining                       // available, and no member of the last view
	pinged                        // available, and being pinged
	foreign                       // alive, trains another run, and is not ignored
	source                        // has the final state of this run, and gives it to others
	learner                       // could be available, but copies the state while others train
	reserve                       // is on standby
	electable                     // could be the coordinator: available, or would be if it had passed admission
	applicant                     // no member of the last view, and has not passed admission yet
	unreachable                   // the same after maxProbes
	newcomer                      // waits for its first view
	numMarks    = iota
)

// count returns the sum of the numbers of peers that have each of some marks.
func (ps *peers) count(k marks) (n int) {
	for ; k != 0; k &= k - 1 {
		n += ps.counts[bits.TrailingZeros16(uint16(k))]
	}
	return n
}

// sameMarks reports whether two facts about a node give it the same marks and the same place in a view.
func sameMarks(a, b Fact) bool {
	return a.Entry == b.Entry && a.Leaving == b.Leaving && a.Finished == b.Finished && a.Following == b.Following && a.Standby == b.Standby &&
		a.Addr == b.Addr && a.Zone == b.Zone && a.Trajectory == b.Trajectory
}

// update brings all that depends on p up to date.
func (ps *peers) update(p *peer) {
	was := p.marks
	p.marks = ps.marksOf(p)
	for i := range ps.counts {
		ps.counts[i] += int(p.marks>>i&1) - int(was>>i&1)
	}
	if p.marks&^was&joining != 0 {
		ps.lastJoin = ps.now
	}
	if was&^p.marks&available != 0 {
		ps.onUnavailable(p.fact.Node())
	}
	switch {
	case !ps.electionValid:
	case p == ps.elected:
		ps.reelect()
	case ps.mayCoordinate(p):
		ps.electionValid = bySeniority(ps.seniority(p.fact), ps.electedSenior) > 0
	}
}

// updateAll follows a change that concerns all peers: another view, or an expulsion.
func (ps *peers) updateAll() {
	ps.reelect()
	for _, p := range ps.byNode {
		ps.update(p)
	}
}

func (ps *peers) marksOf(p *peer) (k marks) {
	if p.fact.Trajectory != ps.self.Trajectory {
		if !p.gone && !p.ignored {
			k = foreign
		}
		return k
	}
	if ps.isExpelled(p) || p.gone || p.fact.Leaving || !p.excludedUntil.IsZero() {
		return 0
	}
	if p.fact.Finished { // it is in no view any more
		if p.skippedUntil.IsZero() {
			k = source
		}
		return k
	}
	outside := ps.last == nil || ps.last.Rank(p.fact.Node()) < 0
	if p.fact.Standby && (outside || p.fact.Generation >= ps.last.Generation) { // else it has returned since
		return reserve
	}
	outside = outside || p.fact.Following && p.fact.Generation >= ps.last.Generation // see Machine.Withdraw
	learns := p.fact.Following && !p.called && ps.last != nil && outside
	if !learns {
		k = electable
	}
	if outside && p.fact.Entry == 0 {
		k |= newcomer
	}
	switch {
	case outside && !p.passed && p.probes > maxProbes:
		return k | unreachable
	case outside && !p.passed:
		return k | applicant
	case learns:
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

// facts returns the facts of the peers that fulfil a condition, by name.
func (ps *peers) facts(condition func(*peer) bool) (facts []Fact) {
	for _, p := range ps.byNode {
		if condition(p) {
			facts = append(facts, p.fact)
		}
	}
	slices.SortFunc(facts, func(a, b Fact) int { return a.Node().compare(b.Node()) })
	return facts
}

// marked returns the facts of the peers that have one of some marks, by name.
func (ps *peers) marked(k marks) []Fact {
	if ps.count(k) == 0 {
		return nil
	}
	return ps.facts(func(p *peer) bool { return p.marks&k != 0 })
}

// of yields the members of v that are known as peers, by rank. v may be nil.
func (ps *peers) of(v *View) iter.Seq2[Member, *peer] {
	return func(yield func(Member, *peer) bool) {
		if v == nil {
			return
		}
		for _, w := range v.Members {
			if p := ps.byNode[w.Node()]; p != nil && !yield(w, p) {
				return
			}
		}
	}
}

// tell sends a message to a node, if it is known.
func (ps *peers) tell(n Node, msg Msg) {
	if p := ps.byNode[n]; p != nil {
		ps.send(n, p.fact.Addr, msg)
	}
}

// leaves reports whether another node has announced its exit, even if it is gone by now.
func (ps *peers) leaves(n Node) bool {
	p := ps.byNode[n]
	return p != nil && (p.fact.Leaving || p.left)
}

// lostNodes is Machine.Lost.
func (ps *peers) lostNodes() []Fact {
	return ps.deadNodes(func(p *peer) bool { return !ps.leaves(p.fact.Node()) && !p.fact.Finished })
}

// deadNodes returns the dead nodes of this run that fulfil a condition, and whose name no live node has.
func (ps *peers) deadNodes(condition func(*peer) bool) []Fact {
	if len(ps.dead) == 0 {
		return nil
	}
	running := map[string]bool{ps.self.ID: true}
	for _, p := range ps.byNode {
		running[p.fact.ID] = running[p.fact.ID] || !p.gone
	}
	return ps.facts(func(p *peer) bool {
		hasDied := p.gone && !p.diedAt.IsZero() // a node of Config.Earlier is gone from the start
		return hasDied && p.fact.Trajectory == ps.self.Trajectory && !running[p.fact.ID] && condition(p)
	})
}

// --- news of peers ---

// learn records the fact of a live node.
func (ps *peers) learn(f Fact) {
	if f.Node() == ps.me || f.ID == "" {
		return
	}
	p := ps.byNode[f.Node()]
	if p == nil {
		ps.suspectReplaced(f.ID)
		p = &peer{pingTimeout: ps.cfg.PingAfter, gone: true}
		ps.byNode[f.Node()] = p
	}
	ps.hear(p, f)
	f = p.newest(f)
	if !p.gone && !p.pinging && sameMarks(p.fact, f) {
		p.fact = f
		return
	}
	if p.gone && p.lostSilent {
		ps.allowMoreTime(p)
	}
	ps.onAddress(p, f.Addr)
	p.fact, p.gone, p.pinging, p.reporter = f, false, false, Node{}
	ps.update(p)
	if f.Trajectory != ps.self.Trajectory && !p.reported {
		p.reported = true
		ps.emit(Stranger{f, ps.givesWayTo(f)})
	}
}

// hear records the generation, the state version and the failure that a fact of p announces.
func (ps *peers) hear(p *peer, f Fact) {
	if f.Trajectory != ps.self.Trajectory {
		return
	}
	p.failure = cmp.Or(f.Failure, p.failure)
	ps.hearGeneration(f.Generation)
	ps.newest = max(ps.newest, f.Transition)
	if cmp.Or(cmp.Compare(f.Generation, p.furthest.Generation), cmp.Compare(f.Transition, p.furthest.Transition)) >= 0 {
		p.furthest = f
	}
}

// newest returns f, unless gossip has brought it from the time before the peer went on standby.
func (p *peer) newest(f Fact) Fact {
	trains := !f.Standby && !f.Finished && !f.Leaving && f.Entry != 0
	if p.fact.Standby && trains && f.Generation <= p.fact.Generation {
		return p.fact
	}
	return f
}

// onMessage records the sender of a message, and returns it.
func (ps *peers) onMessage(from Fact) *peer {
	ps.learn(from)
	p := ps.byNode[from.Node()]
	p.heard = ps.now
	return p
}

// onLeaving records that a member announced its exit in the last step of its group.
func (ps *peers) onLeaving(n Node) {
	if p := ps.byNode[n]; p != nil {
		p.fact.Leaving = true
		ps.update(p)
	}
}

// enterView makes v the last view. Its members count as alive, since the proposer has heard of each of them. Former members that
// gossip has lost count as dead, since gossip reports a death only once.
func (ps *peers) enterView(v *View) {
	for w, p := range ps.of(ps.last) {
		if p.down && !p.gone && v.Rank(w.Node()) < 0 {
			ps.markDead(p)
		}
	}
	ps.last = v
	for _, p := range ps.of(v) {
		if p.gone && p.lostSilent {
			ps.allowMoreTime(p)
		}
		p.gone, p.pinging, p.called, p.fact.Following, p.fact.Standby = false, false, false, false, false
		p.trial, p.excludedUntil, p.forgone = trial{}, time.Time{}, false
	}
	for _, p := range ps.byNode {
		p.passed, p.due = false, time.Time{} // the nodes that it has to reach have changed
	}
	ps.updateAll()
	ps.links.forgetOld()
}

// leaveView makes this node an outsider, which knows the members by their facts.
func (ps *peers) leaveView() {
	ps.last, ps.self.Entry = nil, 0
	ps.updateAll()
}

// recordMembers writes into the facts of the members of the last view that they are in it, where gossip is late.
func (ps *peers) recordMembers() {
	for w, p := range ps.of(ps.last) {
		if p.fact.Generation < ps.last.Generation {
			p.fact.Generation, p.fact.Entry = ps.last.Generation, w.Entry
		}
	}
}

// callLearners counts the learners as available, until they are in a view.
func (ps *peers) callLearners() {
	for _, f := range ps.marked(learner) {
		p := ps.byNode[f.Node()]
		p.called = true
		ps.update(p)
	}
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

func (ps *peers) markDead(p *peer) {
	p.gone, p.pinging, p.diedAt, p.echoed = true, false, ps.now, time.Time{}
	p.revoke()
	ps.dead = append(ps.dead, deadPeer{p, ps.now})
	ps.update(p)
	ps.forgetDead()
}

// forgetDead bounds the memory of a long run with many processes.
func (ps *peers) forgetDead() {
	for len(ps.dead) > 0 && (len(ps.dead) > maxDead || ps.since(ps.dead[0].died) > rememberFor) {
		d := ps.dead[0]
		ps.dead = ps.dead[1:]
		switch p, n := d.peer, d.peer.fact.Node(); {
		case !p.gone || !p.diedAt.Equal(d.died) || ps.byNode[n] != p:
		case ps.isAhead(p, ps.self.Transition, Rollback{}) && len(ps.dead) < maxDead: // its state may be awaited for longer
			p.diedAt = ps.now
			ps.dead = append(ps.dead, deadPeer{p, ps.now})
		default:
			delete(ps.byNode, n)
		}
	}
}

// --- states that expire ---

// skip excludes p from the choice of the coordinator for a while.
func (ps *peers) skip(p *peer, d time.Duration) {
	p.skippedUntil = ps.now.Add(d)
	ps.expireAt(p, p.skippedUntil)
	ps.update(p)
}

// expireAt has expire look at p at that time.
func (ps *peers) expireAt(p *peer, t time.Time) {
	if !p.inExpiring {
		p.inExpiring = true
		ps.expiring = append(ps.expiring, p)
	}
	ps.wakeAt(t)
}

func (ps *peers) wakeAt(t time.Time) {
	if ps.nextExpiry.IsZero() || t.Before(ps.nextExpiry) {
		ps.nextExpiry = t
	}
}

// expire clears the deadlines that have passed: yieldUntil, and each peer's excludedUntil and skippedUntil.
func (ps *peers) expire() {
	if ps.nextExpiry.IsZero() || ps.now.Before(ps.nextExpiry) {
		return
	}
	ps.nextExpiry = time.Time{}
	if ps.clearIfPast(&ps.yieldUntil) {
		ps.reelect()
	}
	ps.expiring = slices.DeleteFunc(ps.expiring, func(p *peer) bool {
		excluded, passedOver := ps.clearIfPast(&p.excludedUntil), ps.clearIfPast(&p.skippedUntil)
		if (excluded || passedOver) && ps.byNode[p.fact.Node()] == p {
			ps.update(p)
		}
		p.inExpiring = !p.excludedUntil.IsZero() || !p.skippedUntil.IsZero()
		return !p.inExpiring
	})
}

func (ps *peers) clearIfPast(t *time.Time) bool {
	switch {
	case t.IsZero():
	case !ps.now.Before(*t):
		*t = time.Time{}
		return true
	default:
		ps.wakeAt(*t)
	}
	return false
}

// compare orders nodes by name.
func (n Node) compare(o Node) int {
	return cmp.Or(cmp.Compare(n.ID, o.ID), cmp.Compare(n.Incarnation, o.Incarnation))
}
