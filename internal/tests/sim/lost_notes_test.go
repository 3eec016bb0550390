package sim

import "testing"

// A node loses power, and the connections between the others end without closing notes. So they blame each other.
func TestOnlyTheDeadNodeIsReportedLostWithoutClosingNotes(t *testing.T) {
	forSeeds(t, 8, func(t *testing.T, seed uint64) {
		r := mustRun(t, quietOptions(seed, mediumWorkload(t), 4), func(c *Cluster) {
			c.begin(3)
			c.process("node-3").kill(powerLoss)
			c.resetStreams()
			c.awaitView(3)
			c.advance(3)
		})
		all, dead := count(r.Trace, " lost at step"), count(r.Trace, "lost: node-3 lost at step")
		if all != 3 || dead != 3 {
			t.Errorf("%d reports of a lost node, %d of only node-3; want 3\n%s", all, dead, tail(r.Trace, *traceLines))
		}
	})
}
