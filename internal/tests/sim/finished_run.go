package sim

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/net/wire"
)

// joinFinishedRun is the third phase of a schedule with Options.Stay, in which all running nodes have the final state. A node with an
// empty disk joins, then one that missed the end of the run. Both must copy the final state without computing anything. Then all nodes
// are asked to leave. A bit may flip in a finished node's memory: neither the state that it serves nor its result may change.
func (c *Cluster) joinFinishedRun() {
	if all := c.running(); len(all) > 0 {
		c.checks.allEnded = true
		if c.checks.flipped == nil && c.chance(0.3) {
			p := all[c.rnd.IntN(len(all))]
			if !c.flipInDevice(p) {
				c.flipAt(p, c.rnd.IntN(1+len(p.state().Slots())))
			}
		}
		c.arriveLate("latest")
		if i := slices.IndexFunc(c.ids(), func(id string) bool { return c.process(id) == nil }); i >= 0 {
			c.arriveLate(c.ids()[i])
		}
	}
	for _, p := range c.running() {
		p.leave()
	}
}

func (c *Cluster) arriveLate(id string) {
	c.start(id, 2) // it waits until it has found another node
	if !c.until(c.opt.FormBound, c.ended) {
		c.checks.fail("liveness", "%s joined a finished run and has no final state after %s: %s", id, c.opt.FormBound, c.status())
	}
}

// ended reports whether all running nodes have the final state, and none is about to restart.
func (c *Cluster) ended() bool {
	return c.restarting == 0 && !c.anyRunning(func(p *process) bool { return !p.host.Node().Ended() || p.host.Node().Saving() })
}

// hasEnded reports whether a running node has the final state and serves it to others.
func (c *Cluster) hasEnded() bool {
	return c.anyRunning(func(p *process) bool { return p.host.Node().Ended() })
}

// servesState is called when a part of a donor's state is requested. A node must not copy a state that it already has.
func (k *checks) servesState(p, donor *process, r wire.FollowRequest) {
	begins := !r.Begin && r.Lo == r.Hi // a copy in a view
	if begins && k.c.flipDonor {
		k.c.flipIn(donor)
	}
	if !begins && r.Lo == r.Hi || r.Transition != donor.state().Transition { // only the header, or meant for an earlier process at that address
		return
	}
	if p.state().Transition != donor.state().Transition || k.flipped.mayDiffer(p) || k.flipped.mayDiffer(donor) {
		return
	}
	if p.quickDigest() == donor.quickDigest() {
		k.fail("copy", "%s copies the state of version %d from %s, but already has it", p.name(), p.state().Transition, donor.name())
	}
}

// endLimit is the time within which all nodes must exit after they are asked to.
const endLimit = 10 * time.Second
