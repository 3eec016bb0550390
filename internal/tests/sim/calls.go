package sim

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/net/wire"
)

// Timeouts of the production RPC client and server.
const (
	callTimeout  = 2 * time.Second
	groupWait    = 2 * time.Second
	setupTimeout = 3 * time.Second
	linger       = 100 * time.Millisecond
)

// cut drops packets between some nodes.
type cut struct {
	what   string
	blocks func(from, to string) bool
}

// cutFor drops the packets that blocks selects, for the duration d.
func (c *Cluster) cutFor(d time.Duration, what string, blocks func(from, to string) bool) {
	k := &cut{what: what, blocks: blocks}
	c.cuts = append(c.cuts, k)
	c.trace.logf(c.now, "network", "%s", what)
	c.after(d, func() { c.healCut(k) })
}

// cutPath drops packets from one node to another, cutLink those in both directions.
func (c *Cluster) cutPath(d time.Duration, from, to string) {
	c.cutFor(d, "packets from "+from+" to "+to+" are lost", func(src, dst string) bool { return src == from && dst == to })
}

func (c *Cluster) cutLink(d time.Duration, a, b string) {
	c.cutFor(d, "the link between "+a+" and "+b+" is cut", func(src, dst string) bool { return src == a && dst == b || src == b && dst == a })
}

// healCuts ends all cuts, healCut a single one.
func (c *Cluster) healCuts() {
	for len(c.cuts) > 0 {
		c.healCut(c.cuts[0])
	}
}

func (c *Cluster) healCut(k *cut) {
	if i := slices.Index(c.cuts, k); i >= 0 {
		c.trace.logf(c.now, "network", "healed: %s", k.what)
		c.cuts = slices.Delete(c.cuts, i, i+1)
	}
}

// linkRate is the bandwidth of a node's link for frames, pieces and uploads, in bytes per second; 0 means unlimited.
type linkRate struct{ up, down float64 }

// slowLink limits both directions of a node's link, and limitLink each of them.
func (c *Cluster) slowLink(id string, rate float64) { c.limitLink(id, linkRate{rate, rate}) }

func (c *Cluster) limitLink(id string, r linkRate) {
	c.trace.logf(c.now, "network", "the link of %s is limited to %.0f bytes per second up, %.0f down", id, r.up, r.down)
	c.linkRates[id] = r
}

// sendingTime returns the transfer time of some bytes over the slower of two nodes' links.
func (c *Cluster) sendingTime(from, to string, bytes int) (d time.Duration) {
	for _, rate := range [...]float64{c.linkRates[from].up, c.linkRates[to].down} {
		if rate > 0 {
			d = max(d, time.Duration(float64(bytes)/rate*float64(time.Second)))
		}
	}
	return d
}

// afterTransit schedules the arrival of something that is being sent. A long transfer ends with the faults.
func (c *Cluster) afterTransit(d time.Duration, arrive func()) {
	const look = 5 * time.Second
	if d <= look || len(c.linkRates) == 0 {
		c.after(d, arrive)
		return
	}
	c.after(look, func() {
		if len(c.linkRates) == 0 {
			arrive()
		} else {
			c.afterTransit(d-look, arrive)
		}
	})
}

// reachable reports whether packets from one node reach another.
func (c *Cluster) reachable(from, to string) bool {
	for _, k := range c.cuts {
		if from != to && k.blocks(from, to) {
			return false
		}
	}
	return true
}

// connected reports whether packets pass in both directions, as a new connection needs.
func (c *Cluster) connected(a, b string) bool { return c.reachable(a, b) && c.reachable(b, a) }

// call is a unary RPC over a persistent connection. serve runs on the called node; done is called once. extend
// postpones the timeout, for as long as the bytes of an answer keep arriving.
func (p *process) call(
	op, addr string, timeout time.Duration, serve func(to *process, answer func([]byte, error)), done func([]byte, error),
) (extend func(time.Duration)) {
	c := p.c
	over := false
	finish := func(b []byte, err error) {
		if !over {
			over = true
			p.handle(func() { done(b, err) })
		}
	}
	fail := func(kind wire.Kind, why string) func() {
		return func() { finish(nil, &wire.Error{Op: op, Addr: addr, Kind: kind, Message: why}) }
	}
	var extension time.Duration
	extend = func(d time.Duration) { extension += d }
	c.after(timeout, func() {
		timeOut := fail(wire.Timeout, "no answer")
		if extension > 0 {
			c.after(extension, timeOut)
		} else {
			timeOut()
		}
	})
	lost, halfDone := !c.healed && c.chance(c.opt.Faults.Drop), !c.healed && c.chance(c.opt.Faults.HalfDone)
	if lost {
		c.after(c.between(0, timeout), fail(wire.Unreachable, "connection reset"))
		return extend
	}
	fresh := c.chance(0.2) // a new connection needs both directions
	var arrive func()
	arrive = func() {
		home, to := c.lastAt(addr), c.listenerAt(addr)
		if heir := c.foreignListenerAt(addr); to == nil && heir != nil {
			home, to = heir, heir
		}
		if over || home == nil {
			return
		}
		blocked, told := c.blocks(p.id, home.id)
		cutOff := !c.reachable(p.id, home.id) || fresh && !c.reachable(home.id, p.id)
		silent := to == nil && !home.refusesCalls()
		if blocked && !told || cutOff || silent {
			c.after(c.between(100*time.Millisecond, 300*time.Millisecond), arrive)
			return
		}
		if to == nil || blocked {
			c.after(c.latency(), fail(wire.Unreachable, "connection refused"))
			return
		}
		answered := false
		to.handle(func() {
			serve(to, func(b []byte, err error) {
				if answered {
					return
				}
				answered = true
				if err != nil && wire.KindOf(err) == 0 {
					err = &wire.Error{Op: op, Addr: addr, Kind: wire.Rejected, Message: err.Error()}
				}
				if halfDone {
					b, err = nil, &wire.Error{Op: op, Addr: addr, Kind: wire.Unreachable, Message: "connection reset"}
				}
				c.reply(to, p, func() { finish(b, err) })
			})
		})
		if !to.alive && !answered || to.alive && op == "follow" {
			c.resetOnDeath(to, func() bool { return over }, fail(wire.Unreachable, "connection reset"))
		}
	}
	c.after(c.latency(), arrive)
	if op == "deliver" && !c.healed && c.chance(c.opt.Faults.Duplicate) {
		c.after(c.between(0, 3*time.Second), func() {
			if to := c.listenerAt(addr); to != nil && c.reachable(p.id, to.id) && c.firewalls[to.id] == nil {
				to.handle(func() { serve(to, func([]byte, error) {}) })
			}
		})
	}
	return extend
}

// reply delivers a response as soon as the network allows it.
func (c *Cluster) reply(from, to *process, do func()) {
	c.after(c.latency(), func() {
		if !c.reachable(from.id, to.id) {
			if to.alive {
				c.reply(from, to, do)
			}
			return
		}
		do()
	})
}

// resetOnDeath resets a call when the process that serves it ends.
func (c *Cluster) resetOnDeath(p *process, over func() bool, reset func()) {
	c.after(20*time.Millisecond, func() {
		switch {
		case over():
		case p.alive:
			c.resetOnDeath(p, over, reset)
		case !p.poweredOff:
			reset()
		}
	})
}
