package sim

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// In these schedules the nodes treat the state as large, and keep no copy of it.

func largeOptions(t testing.TB, seed uint64, nodes int) Options {
	o := quietOptions(seed, mediumWorkload(t), nodes)
	o.Large = true
	return o
}

func TestALargeStateIsNeverCopiedInMemory(t *testing.T) {
	t.Parallel()
	o := largeOptions(t, 1, 2)
	o.Trace, o.Faults.Disk = true, 100*time.Millisecond // many steps
	r := mustRun(t, o, func(c *Cluster) {
		c.observe(func(p *process, e any) {
			if _, commits := e.(replica.Committed); commits && p.saving {
				c.failf("%s changes the state while it is being written", p.name())
			}
		})
		c.begin(10)
		s := c.countServed()
		c.startLate("late")
		c.awaitView(3)
		c.advance(10)
		for _, p := range c.running() {
			if n := p.host.Costs().Copies; n > 0 || s.states != 1 || p.host.Counters().Lost > 0 {
				c.failf("%s has made %d copies and lost %d groups; %d states were sent in a view", p.name(), n, p.host.Counters().Lost, s.states)
			}
		}
	})
	if count(r.Trace, "training paused") == 0 || count(r.Trace, "in the background") > 0 {
		t.Error("no pause is reported, or the state was copied in the background")
	}
}

func TestALargeStateRollsBackToACheckpoint(t *testing.T) {
	t.Parallel()
	mustRun(t, largeOptions(t, 1, 4), func(c *Cluster) {
		c.begin(20)
		first := c.process("node-1")
		c.await(time.Minute, "a checkpoint", func() bool { return first.disk.durable > 0 })
		saved := first.disk.durable
		c.startWrongGradients(c.process("node-4"))
		c.await(time.Minute, "a rollback", c.checks.flipped.hasRolledBack)
		c.observe(func(p *process, e any) {
			if v, ok := e.(replica.Committed); ok && v.Version <= saved {
				c.failf("%s computes version %d again, although version %d is on a disk", p.name(), v.Version, saved)
			}
		})
		c.advance(3)
	})
}

func TestALargeStateWaitsForAHungDiskOnlyForAWhile(t *testing.T) {
	mustRun(t, largeOptions(t, 1, 2), func(c *Cluster) {
		hung := false
		c.observe(func(p *process, e any) {
			if _, saves := e.(*checkpoint.Snapshot); saves && !hung {
				p.nextSaveHangs, hung = 31*time.Second, true
			}
		})
		c.begin(1)
		c.await(time.Minute, "a checkpoint", func() bool { return hung })
		c.run(25 * time.Second)
		paused := c.maxVersion()
		c.await(5900*time.Millisecond, "training continues", func() bool { return c.maxVersion() > paused })
	})
}
