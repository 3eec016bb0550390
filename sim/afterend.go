package sim

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/net/wire"
)

// afterEnd is the third phase of a schedule whose nodes stay: all have the final state. A node with an empty disk comes, and
// another one that has missed the end. Both must copy the final state and may compute nothing. Then all nodes are asked to leave.
// A bit may flip in the memory of one that stays: neither the state that it gives away nor its result may change.
func (c *Cluster) afterEnd() {
	if all := c.running(); len(all) > 0 {
		c.checks.allEnded = true
		if c.checks.flipped == nil && c.chance(0.3) {
			p := all[c.rnd.IntN(len(all))]
			c.flipAt(p, c.rnd.IntN(1+len(p.state().Slots())))
		}
		c.arriveLate("latest")
		if i := slices.IndexFunc(c.ids(), func(id string) bool { return c.process(id) == nil }); i >= 0 {
			c.arriveLate(c.ids()[i])
		}
	}
	for _, p := range c.running() {
		p.logf("is asked to leave")
		p.leaving = true
		p.handle(p.host.Leave)
	}
}

func (c *Cluster) arriveLate(id string) {
	c.start(id, 2) // it waits until it has found another node
	if !c.until(c.opt.FormBound, c.ended) {
		c.checks.fail("liveness", "%s came after the end, and has no final state after %s: %s", id, c.opt.FormBound, c.status())
	}
}

// ended reports whether all running nodes have the final state, and none is about to start again.
func (c *Cluster) ended() bool {
	return c.restarting == 0 && !slices.ContainsFunc(c.running(), func(p *process) bool { return !p.host.Node().Ended() || p.host.Node().Saving() })
}

// hasEnded reports whether a running node has the final state, and gives it to others.
func (c *Cluster) hasEnded() bool {
	return slices.ContainsFunc(c.running(), func(p *process) bool { return p.host.Node().Ended() })
}

// servesState is called when a donor is asked for a part of its state. A node that has that state already must not copy it.
func (k *checks) servesState(p, donor *process, r wire.FollowRequest) {
	begins := !r.Begin && r.Lo == r.Hi // a copy in a view
	if begins && k.c.flipDonor {
		k.c.flipIn(donor)
	}
	if !begins && r.Lo == r.Hi || r.Transition != donor.state().Transition { // the head alone; or for an earlier process at that address
		return
	}
	if p.state().Transition != donor.state().Transition || k.flipped.mayDiffer(p) || k.flipped.mayDiffer(donor) {
		return
	}
	if quickDigest(p.state()) == quickDigest(donor.state()) {
		k.fail("copy", "%s copies the state of version %d from %s, and has it already", p.name(), p.state().Transition, donor.name())
	}
}

// endLimit is how long all nodes may take to exit once they are asked to.
const endLimit = 10 * time.Second
