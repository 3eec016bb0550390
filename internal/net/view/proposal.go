package view

import (
	"fmt"
	"time"
)

// proposal is a view that this node has proposed and that has not started yet.
type proposal struct {
	view      *View         // constant
	change    *Change       // from this node's last view; nil if all members need the whole view
	reminder  *Change       // for members that have the view
	responses []response    // by rank
	missing   int           // members that have not acknowledged
	broken    bool          // a member was lost or leaves; never cleared
	sent      time.Time     // when it was last sent; zero before the first time
	pause     time.Duration // until it is sent again; longer if there is much to send
	checked   time.Time     // time of the last check for silent members
	stop      string        // why the run ends instead of starting the view; "" if it does not
}

// response is a member's progress on a proposal.
type response struct {
	peer         *peer     // nil for this node
	hasView      bool      // it has accepted the view
	needsWhole   bool      // it does not have the view that the change starts from
	acknowledged bool      // never cleared
	ack          Ack       // valid if acknowledged
	heard        time.Time // last sign of progress
}

// propose makes a view of these nodes and proposes it.
func (c *coordinator) propose(members []Member) {
	generation := c.generation + 1
	for i := range members {
		if members[i].Entry == 0 || c.last == nil {
			members[i].Entry = generation
		}
	}
	ring, _ := arrange(members, c.peers.links.isBad)
	areTooFew := len(ring)+c.peers.count(reserve) < c.cfg.MinNodes || !c.canHoldBatch(ring)
	if areTooFew && !c.final { // a bad link is better than that
		ring, _ = arrange(members, noneBad)
	}
	v := (&View{Trajectory: c.self.Trajectory, Generation: generation, Proposer: c.me, MinNodes: c.cfg.MinNodes, Members: ring}).sealed()
	if v.Rank(c.me) < 0 {
		c.yield()
		return
	}
	c.proposal = c.newProposal(v)
	c.member.accept(v)
	c.proposal.acknowledged(v.Rank(c.me), c.member.ack(), c.now)
	c.pursue()
}

func (c *coordinator) newProposal(v *View) *proposal {
	p := &proposal{view: v, reminder: reminder(v), responses: make([]response, v.World()), missing: v.World(), checked: c.now}
	if c.last != nil {
		p.change = changeOf(c.last, v)
	}
	for rank, w := range v.Members {
		p.responses[rank] = response{peer: c.peers.byNode[w.Node()], heard: c.now, needsWhole: p.change == nil || c.last.Rank(w.Node()) < 0}
	}
	return p
}

// pursue advances a proposal: it resends it to members that have not acknowledged, drops it when a member is lost,
// and starts the view when all have acknowledged.
func (c *coordinator) pursue() {
	p := c.proposal
	if p.stop != "" {
		c.stopMembers(p)
		return
	}
	c.findSilent(p)
	switch {
	case p.broken:
		c.withdraw()
		c.proposeAgain()
	case p.missing == 0:
		c.startView()
	case p.sent.IsZero() || c.since(p.sent) >= p.pause:
		c.sendProposal(p)
	}
}

// findSilent pings members that have been silent for longer than sending takes, and evicts those that make no progress.
func (c *coordinator) findSilent(p *proposal) {
	if c.since(p.checked) < c.cfg.Retry/4 {
		return
	}
	p.checked = c.now
	sending := p.pause - c.cfg.Retry // a round of messages
	for i := range p.responses {
		r := &p.responses[i]
		if r.acknowledged || r.peer == nil {
			continue
		}
		switch silent := c.since(r.heard); {
		case silent > c.peers.patience(r.peer)+sending:
			c.peers.lose(r.peer.fact.Node(), fmt.Sprintf("no answer to a proposed view for %s", c.peers.patience(r.peer)))
			r.peer.lostSilent = true
		case silent > 2*(c.cfg.Retry+sending) && c.since(r.peer.pinged) >= c.cfg.Retry:
			c.peers.suspect(r.peer.fact.Node())
		}
	}
}

func (c *coordinator) sendProposal(p *proposal) {
	bytes := 0
	for rank := range p.responses {
		if r := &p.responses[rank]; !r.acknowledged && r.peer != nil {
			bytes += c.sendTo(p, rank)
		}
	}
	p.sent = c.now
	p.pause = max(c.pace(len(p.responses)), time.Duration(bytes)*time.Second/repeatPerSecond)
}

// sendTo sends a member the smallest message from which it can reconstruct the view, and returns the number of bytes.
func (c *coordinator) sendTo(p *proposal, rank int) (bytes int) {
	r, w := &p.responses[rank], p.view.Members[rank]
	switch {
	case r.hasView:
		c.send(w.Node(), w.Addr, Msg{Change: p.reminder})
		return len(p.reminder.wire)
	case r.needsWhole:
		c.send(w.Node(), w.Addr, Msg{Propose: p.view})
		return len(p.view.packed())
	}
	c.send(w.Node(), w.Addr, Msg{Change: p.change})
	return len(p.change.wire)
}

// withdraw drops this node's proposal, if it has one.
func (c *coordinator) withdraw() {
	if c.proposal != nil {
		c.proposal = nil
		c.member.drop()
	}
}

// onSuperseded follows the acceptance of another node's proposal.
func (c *coordinator) onSuperseded() { c.proposal, c.graceUntil = nil, time.Time{} }

// onUnavailable breaks the proposal if the node is in it.
func (c *coordinator) onUnavailable(n Node) {
	if c.proposal != nil && c.proposal.view.Rank(n) >= 0 {
		c.proposal.broken = true
	}
}

// proposeAgain proposes another view at once if this node is the coordinator.
func (c *coordinator) proposeAgain() {
	if c.phase == idle && c.peers.coordinator() == c.me {
		c.considerProposing()
	}
}

// onAsk sends the whole view to a member that could not reconstruct it from a change.
func (c *coordinator) onAsk(from Node, a Ask) {
	if p, rank := c.proposed(a.View, from); p != nil {
		r := &p.responses[rank]
		r.hasView, r.needsWhole, r.heard = false, true, c.now
		c.sendTo(p, rank)
	}
}

func (c *coordinator) onHold(from Node, h Hold) {
	if p, rank := c.proposed(h.View, from); p != nil {
		r := &p.responses[rank]
		r.hasView, r.heard = true, c.now
	}
}

func (c *coordinator) onAck(from Node, a Ack) {
	p, rank := c.proposed(a.View, from)
	switch {
	case p != nil:
		p.acknowledged(rank, a, c.now)
	case c.phase != idle && c.lastStart.View == a.View && c.last.Name() == a.View: // the Start was lost
		start := c.lastStart
		c.peers.tell(from, Msg{Start: &start})
	default:
		c.member.reject(from, a.View, "that view is no longer proposed")
	}
}

// onRefuse handles the rejection of this node's proposal.
func (c *coordinator) onRefuse(from *peer, r Refuse) {
	if c.proposal == nil || c.proposal.view.Name() != r.View {
		return
	}
	if from.marks&reserve != 0 {
		return // the proposal is broken, and the next one follows at once
	}
	c.withdraw()
	c.rejections++
	if !r.Member && from.fact.Generation > c.self.Generation {
		c.member.rejoin(r.Generation)
	}
	c.emit(Note{"refused", from.fact.Node(), fmt.Sprintf("%s rejected the proposed view: %s", from.fact.ID, r.Reason)})
	if c.rejections >= 2 {
		c.yield()
	}
}

// proposed returns this node's proposal and n's rank in it, if it is of that name and n is a member.
func (c *coordinator) proposed(name Name, n Node) (*proposal, int) {
	if c.proposal == nil || c.proposal.view.Name() != name {
		return nil, -1
	}
	rank := c.proposal.view.Rank(n)
	if rank < 0 {
		return nil, -1
	}
	return c.proposal, rank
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
func (c *coordinator) startView() {
	p := c.proposal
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
	if !c.statesAgree(p, start) {
		return
	}
	for rank := range p.responses {
		if a := p.responses[rank].ack; a.startsWith(start) {
			start.Donors, start.Digest = append(start.Donors, rank), a.Digest
		}
	}
	for _, w := range p.view.Members {
		if w.Node() != c.me {
			c.send(w.Node(), w.Addr, Msg{Start: &start})
		}
	}
	c.proposal, c.rejections, c.lastStart = nil, 0, start
	c.member.install(start)
	c.onInstall()
}

// yield lets another node coordinate, each time for twice as long.
func (c *coordinator) yield() {
	c.rejections++
	c.peers.yield(c.cfg.Retry << min(c.rejections, 6))
}
