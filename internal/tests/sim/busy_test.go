package sim

import (
	"testing"
	"time"
)

// setBusy tells a node whether other programs need its CPUs, and lets it compute so many times slower.
func (p *process) setBusy(busy bool, slowdown float64) {
	p.logf("is busy: %v", busy)
	p.slowdown = slowdown
	p.handle(func() { p.host.Busy(busy) })
}

// forBusyClusters runs a script on clusters that train, with and without standby, and with a large state.
func forBusyClusters(t *testing.T, script func(*Cluster)) {
	forSeeds(t, 6, func(t *testing.T, seed uint64) {
		o := standbyOptions(seed, standbyWorkload(t), 2+int(seed%2))
		o.Standby, o.Large = seed%3 == 0, seed%3 == 1
		mustRun(t, o, func(c *Cluster) {
			c.begin(1)
			script(c)
		})
	})
}

func TestABusyNodeStaysOnStandbyUntilItIsIdle(t *testing.T) {
	forBusyClusters(t, func(c *Cluster) {
		p := c.victim()
		p.setBusy(true, 5)
		c.awaitTrainers(5*time.Second, c.opt.Nodes-1)
		had := p.version
		c.keepsView(20 * time.Second)
		if !p.onStandby() || p.version != had {
			c.failf("%s has worked while it was busy", p.name())
		}
		p.setBusy(false, 1)
		c.awaitTrainers(10*time.Second, c.opt.Nodes)
	})
}

func TestANodeThatWasTooBusyToSaySoDoesNotRejoin(t *testing.T) {
	forBusyClusters(t, func(c *Cluster) {
		p := c.victim()
		p.freeze()
		c.run(8 * time.Second)
		p.thaw()
		p.setBusy(true, 5)
		c.awaitTrainers(5*time.Second, c.opt.Nodes-1)
		c.keepsView(10 * time.Second)
	})
}

func TestOneNodeTrainsIfAllAreBusy(t *testing.T) {
	forBusyClusters(t, func(c *Cluster) {
		c.run(5 * time.Second)
		for _, p := range c.running() {
			p.setBusy(true, 2)
		}
		c.awaitTrainers(15*time.Second, 1)
		c.keepsView(15 * time.Second)
		last := c.trainers()[0]
		had := last.version
		last.leave()
		if !last.host.Node().Saving() {
			c.failf("%s does not save before the handover", last.name())
		}
		c.await(30*time.Second, "the handover", func() bool { return !last.alive && c.inOneView() })
		if got := c.trainers()[0].version; got < had {
			c.failf("training continues from version %d, not %d", got, had)
		}
	})
}

func TestABusyNodeThatTrainsAloneIsRelieved(t *testing.T) {
	mustRun(t, standbyOptions(1, standbyWorkload(t), 2), func(c *Cluster) {
		p := c.beginAlone()
		p.setBusy(true, 1)
		c.await(30*time.Second, "the other node trains alone", func() bool { return p.onStandby() && c.inOneView() })
		c.keepsView(15 * time.Second)
	})
}

func TestBusyNodesAmongFaults(t *testing.T) {
	forSeeds(t, *seeds/2, func(t *testing.T, seed uint64) { runBusy(t, uint64(*from)+seed) })
}

func TestABusyNodeThatMissedTheStartOfItsViewIsNotAwaited(t *testing.T) {
	forSeeds(t, 8, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, standbyWorkload(t), 4)
		o.Compute = 5 * time.Second // so that gossip knows the version of each node
		mustRun(t, o, func(c *Cluster) {
			c.begin(0)
			c.run(time.Second)
			first, busy := c.process("node-1"), c.process("node-3")
			c.hook = func(p *process, e any) {
				if m, ok := e.(sentMessage); ok && p == first && m.Start != nil && m.addr == busy.addr {
					p.kill(killed)
					c.after(0, func() { busy.setBusy(true, 1) })
					c.after(0, func() { busy.handle(func() { busy.host.Down(first.fact, false) }) })
				}
			}
			c.process("node-4").kill(killed)
			c.awaitTrainers(5*time.Second, 1)
			c.opt.Compute = time.Millisecond
		})
	})
}

// runBusy runs a schedule of TestSeeds in which nodes also become busy and idle. Some stay busy to the end.
func runBusy(t *testing.T, seed uint64) {
	o := Draw(seed, workloads(t))
	if o.Flip || o.OnlyUnreachable {
		t.Skip("the checks of this schedule need all nodes to train")
	}
	o.NoFailures = false // a busy node abandons its step
	mustRun(t, o, func(c *Cluster) {
		c.startNodes()
		c.drawFaults()
		for range 2 * o.Nodes {
			c.run(o.Faults.Last / time.Duration(2*o.Nodes))
			if p := c.victim(); p != nil {
				p.setBusy(c.chance(0.7), p.slowdown)
			}
		}
	})
}
