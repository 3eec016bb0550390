package sim

import (
	"testing"
	"time"
)

// The members neither pause nor serve the node, probe it less and less often, and admit it when the firewall is gone.
func TestAnUnreachableNodeDoesNotDisturbTheRun(t *testing.T) {
	for name, w := range map[string]firewall{"drop": {}, "reject": {reject: true}, "some members": {spared: []string{"node-1", "node-2"}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := quietOptions(1, mediumWorkload(t), 3)
			o.Compute = time.Second
			mustRun(t, o, func(c *Cluster) {
				c.begin(2)
				before, s, probes := c.generation(), c.countServed(), 0
				c.observe(func(_ *process, e any) {
					if m, ok := e.(sentMessage); ok && m.Probe != nil {
						probes++
					}
				})
				c.firewalls["late"] = &w
				c.startLate("late")
				c.run(30 * time.Second)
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
