package sim

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// The members neither pause nor serve the node, probe it less and less often, and admit it when the firewall is gone.
func TestAnUnreachableNodeDoesNotDisturbTheRun(t *testing.T) {
	longtest.Only(t)
	for name, w := range map[string]struct{ late, member *firewall }{
		"drop, or NAT":            {late: &firewall{}},
		"reject":                  {late: &firewall{reject: true}},
		"a member cannot call it": {late: &firewall{spared: []string{"node-1", "node-2"}}},
		"it cannot call a member": {member: &firewall{spared: []string{"node-1", "node-2"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := quietOptions(1, longWorkload(t), 3)
			o.Compute = 200 * time.Millisecond
			mustRun(t, o, func(c *Cluster) {
				c.begin(2)
				before, s, probes := c.generation(), c.countServed(), 0
				stepped := c.now
				c.observe(func(p *process, e any) {
					if m, ok := e.(sentMessage); ok && m.Probe != nil {
						probes++
					} else if _, ok := e.(replica.Committed); ok && p.id == "node-1" {
						stepped = c.now
					}
				})
				c.firewalls["late"], c.firewalls["node-3"] = w.late, w.member
				c.startLate("late")
				for end := c.now + 30*time.Second; c.now < end; c.run(10 * time.Millisecond) {
					if c.now-stepped >= 500*time.Millisecond {
						c.failf("the members have completed no step for %s", c.now-stepped)
					}
				}
				if c.generation() != before || s.pieces > 0 || probes > 25 || count(c.trace.lines, "late is not admitted") != 1 {
					c.failf("generation %d after %d, %d pieces served, %d probes", c.generation(), before, s.pieces, probes)
				}
				clear(c.firewalls)
				c.awaitView(4)
			})
		})
	}
}

// A member that was cut off trains alone behind a firewall, and probes the others. That their answers fail must not lengthen its exclusion.
func TestAFormerMemberReturnsSoonAfterItsFirewallIsGone(t *testing.T) {
	t.Parallel()
	o := quietOptions(1, mediumWorkload(t), 3)
	o.Compute = time.Second
	mustRun(t, o, func(c *Cluster) {
		c.begin(2)
		c.firewalls["node-3"] = &firewall{reject: true}
		c.isolate("node-3")
		c.run(10 * time.Second)
		c.healCuts()
		c.run(10 * time.Second)
		probed := false
		c.observe(func(p *process, e any) {
			m, ok := e.(sentMessage)
			probed = probed || ok && m.Probe != nil && p.id != "node-3"
		})
		c.await(10*time.Second, "another probe of node-3", func() bool { return probed })
		clear(c.firewalls)
		c.await(15*time.Second, "a view of all nodes", c.inOneView)
	})
}

// Two members die, and gossip reports neither. The third blames only one for its broken group, and waits for min_nodes.
func TestADeadMemberDoesNotKeepNewNodesOut(t *testing.T) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, mediumWorkload(t), 3)
		o.MinNodes = 3
		mustRun(t, o, func(c *Cluster) {
			c.begin(3)
			last := c.process("node-1")
			c.killAll(last)
			clear(last.beliefs)
			c.run(time.Second)
			c.startLate("late-1")
			c.startLate("late-2")
			c.awaitView(3)
		})
	})
}
