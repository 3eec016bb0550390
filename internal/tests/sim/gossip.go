package sim

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// peerBelief is what a node's gossip believes about a process. It models memberlist's behavior, not its
// protocol: updates are delayed, a crash is detected after seconds or much later, a live node may be reported
// dead, and a node that is reachable through others counts as alive.
type peerBelief struct {
	up               bool
	seq              uint64 // number of the last fact received
	unreachableSince time.Duration
	timeout          time.Duration // time after which an unreachable process is reported dead
}

func (p *process) beliefAbout(o *process) *peerBelief {
	belief := p.beliefs[o]
	if belief == nil {
		c := p.c
		belief = &peerBelief{timeout: c.between(3*time.Second, 5*time.Second)}
		if c.chance(c.opt.Faults.MissedDeath) {
			belief.timeout *= 8
		}
		p.beliefs[o] = belief
	}
	return belief
}

// learn passes a fact about another process to the Host, unless it already has a newer one.
func (p *process) learn(o *process, f view.Fact, seq uint64) {
	belief := p.beliefAbout(o)
	known := seq < belief.seq || seq == belief.seq && belief.up
	if known || !o.alive || !p.alive {
		return
	}
	belief.up, belief.seq, belief.unreachableSince = true, seq, 0
	p.handle(func() {
		if o.c == p.c {
			p.heard = max(p.heard, f.Transition)
		}
		p.host.Up(f)
	})
}

// others returns the other live processes.
func (p *process) others() []*process {
	return p.c.runningThat(func(o *process) bool { return o != p })
}

func (p *process) gossip(f view.Fact) {
	if !p.alive {
		return
	}
	if f != p.fact { // a repeated fact is no news to those who have it
		p.fact = f
		p.facts++
	}
	seq := p.facts
	c := p.c
	for _, o := range p.others() {
		d := c.between(20*time.Millisecond, 400*time.Millisecond)
		if !c.healed && c.chance(c.opt.Faults.LateGossip) {
			d = c.between(time.Second, 8*time.Second)
		}
		c.after(d, func() {
			if p.alive && c.gossipReaches(p, o) {
				o.learn(p, f, seq)
			}
		})
	}
}

// gossipReaches reports whether gossip passes from a to b, relayed or not.
func (c *Cluster) gossipReaches(a, b *process) bool {
	if a.frozen || b.frozen || !a.alive || !b.alive {
		return false
	}
	if len(c.cuts) == 0 {
		return true
	}
	seen := []*process{a}
	for i := 0; i < len(seen); i++ {
		for _, o := range c.running() {
			if !o.frozen && !slices.Contains(seen, o) && c.connected(seen[i].id, o.id) {
				if o == b {
					return true
				}
				seen = append(seen, o)
			}
		}
	}
	return false
}

// gossipRound updates, once a second, what each process believes about every other.
func (c *Cluster) gossipRound() {
	c.after(time.Second, func() {
		for _, p := range c.running() {
			for _, o := range c.processes {
				if p != o && p.alive && !p.frozen {
					p.updateBelief(o)
				}
			}
			p.checkJoined()
		}
		c.checks.pauses()
		c.gossipRound()
	})
}

func (p *process) updateBelief(o *process) {
	c := p.c
	belief := p.beliefs[o]
	if belief == nil && (!o.alive || o.host == nil) {
		return
	}
	if c.gossipReaches(o, p) {
		p.learn(o, o.fact, o.facts)
		p.beliefAbout(o).unreachableSince = 0
		return
	}
	if belief == nil || !belief.up {
		return
	}
	if belief.unreachableSince == 0 {
		belief.unreachableSince = c.now
	}
	if c.now-belief.unreachableSince > belief.timeout {
		belief.up = false
		p.logf("gossip reports %s dead", o.name())
		p.handle(func() { p.host.Down(o.fact, false) })
	}
}

// introduce lets a new process and the others learn about each other.
func (c *Cluster) introduce(p *process) {
	for _, o := range p.others() {
		c.after(c.between(20*time.Millisecond, 600*time.Millisecond), func() {
			if c.gossipReaches(o, p) {
				p.learn(o, o.fact, o.facts)
			}
		})
	}
	c.after(c.between(100*time.Millisecond, 900*time.Millisecond), p.checkJoined)
}

// checkJoined reports to the Host that gossip has found another node, or that there is none.
func (p *process) checkJoined() {
	if p.joined || !p.alive || p.host == nil {
		return
	}
	others := p.others()
	p.joined = len(others) == 0 || slices.ContainsFunc(others, func(o *process) bool { return p.c.gossipReaches(p, o) })
	if p.joined {
		p.handle(p.host.Joined)
	}
}

// announceLeave notifies the other nodes of a graceful exit. Some miss the notification.
func (c *Cluster) announceLeave(p *process) {
	for _, o := range c.running() {
		if c.chance(c.opt.Faults.MissedDeath) {
			continue
		}
		c.after(c.latency(), func() {
			belief := o.beliefAbout(p)
			if c.reachable(p.id, o.id) && o.alive {
				belief.up = false
				o.handle(func() { o.host.Down(p.fact, true) })
			}
		})
	}
}

// falselySuspect makes gossip report a running process dead.
func (p *process) falselySuspect(o *process) {
	p.logf("gossip reports %s dead, although it is alive", o.name())
	belief := p.beliefAbout(o)
	belief.up, belief.seq = false, 0
	p.handle(func() { p.host.Down(o.fact, false) })
}
