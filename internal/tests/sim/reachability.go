package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/node/replica"
)

// firewall keeps some nodes from calling a node, as NAT does too. Its own calls, their answers, open streams and gossip pass.
type firewall struct {
	spared []string // nodes that may call it; all others may not
	reject bool     // callers get "connection refused" instead of silence
}

// blocks reports whether a firewall keeps one node from connecting to another, and whether the caller is told.
func (c *Cluster) blocks(from, to string) (blocked, told bool) {
	w := c.firewalls[to]
	blocked = w != nil && !slices.Contains(w.spared, from)
	return blocked, blocked && w.reject
}

// raiseFirewall protects a node from one node at least, and in half of the cases from all, until the faults end.
func (c *Cluster) raiseFirewall(id, from string) {
	w := &firewall{reject: c.chance(0.5)}
	if c.chance(0.5) {
		w.spared = slices.DeleteFunc(c.ids(), func(other string) bool { return other == from || c.chance(0.3) })
	}
	c.firewalls[id] = w
	c.trace.logf(c.now, "network", "%s has a firewall: %+v", id, *w)
}

// firewallOne gives a running node a firewall for some time.
func (c *Cluster) firewallOne() {
	if p, from := c.victim(), c.victim(); p != from && p != nil {
		c.raiseFirewall(p.id, from.id)
		c.after(c.cutDuration(), func() { delete(c.firewalls, p.id) })
	}
}

// joinUnreachable starts a node that one of the first nodes, at least, cannot call.
func (c *Cluster) joinUnreachable() {
	c.raiseFirewall(fmt.Sprintf("late-%d", len(c.processes)+1), fmt.Sprintf("node-%d", 1+c.rnd.IntN(c.opt.Nodes)))
	c.join()
}

// readdressOne gives a node another address, in half of the cases after it has slept. Calls to the old address and the streams of its group
// get no answer. The node notices within a second.
func (c *Cluster) readdressOne() {
	p := c.victim()
	if p == nil {
		return
	}
	p.addr = fmt.Sprintf("%s.%d:7000", p.id, c.events)
	p.logf("gets the address %s", p.addr)
	for _, g := range p.groups {
		for _, out := range g.pipes {
			if out != nil && out.stream != nil {
				out.stream.dead = true
			}
		}
	}
	if c.chance(0.5) {
		p.freeze()
		c.after(c.cutDuration(), p.thaw)
	}
	p.after(c.between(0, time.Second), func() { p.host.Readdressed(p.addr) })
}

// undisturbed is called when a group ends. If the only faults are unreachable joining nodes, a group of all other nodes must run on.
// The exception is a joining node so fast that it has finished the run alone, or has made the feed delete batches.
func (k *checks) undisturbed(p *process, reason string) {
	if k.c.hasEnded() || reason == replica.ErrBehindFeed.Error() {
		return
	}
	ids := p.view().IDs()
	if len(ids) == k.c.opt.Nodes && !slices.ContainsFunc(ids, func(id string) bool { return k.c.firewalls[id] != nil }) {
		k.fail("admission", "the group of %s ends at version %d, although no other node can join: %s", p.name(), p.version, reason)
	}
}
