package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
)

// All disks are full, or fail intermittently, for the whole run. Training continues, and when the disks work again,
// the run finishes.
func TestTrainingNeedsNoDisk(t *testing.T) {
	for _, how := range []string{"full", "failing"} {
		t.Run(how, func(t *testing.T) {
			forSeeds(t, 2, func(t *testing.T, seed uint64) {
				w := workloads(t)[seed%3]
				final := w.finalVersion()
				mustRun(t, quietOptions(seed, w, 3), func(c *Cluster) {
					done := 0
					c.startNodes()
					for _, p := range c.running() {
						if p.disk.failing = how == "failing"; how == "full" {
							p.disk.full = true
							p.disk.SetCapacity(p.disk.Used() + 1)
						}
					}
					c.observe(func(p *process, e any) {
						if v, ok := e.(replica.Committed); ok && v.Version == final {
							done++
						}
					})
					c.await(time.Minute, "the exit of all nodes", c.allExited)
					if done != 3 {
						c.failf("%d of 3 nodes train to the end without a disk", done)
					}
					for _, p := range c.processes {
						if how == "full" && (p.exit.Err == nil || p.disk.durable > 0) {
							c.failf("%s exits with %v; its disk has version %d", p.name(), p.exit.Err, p.disk.durable)
						}
						p.disk.recover()
					}
					c.startAll()
					c.awaitView(3)
				})
			})
		})
	}
}

// A clock jumps during a view change: when the view is proposed, acknowledged or started.
func TestAClockJumpDoesNotDelayAView(t *testing.T) {
	moments := map[string]func(m sentMessage) bool{
		"proposed":     func(m sentMessage) bool { _, _, ok := proposedView(m.Msg); return ok },
		"acknowledged": func(m sentMessage) bool { return m.Ack != nil },
		"started":      func(m sentMessage) bool { return m.Start != nil },
	}
	for _, jump := range []time.Duration{time.Hour, -5 * time.Second} {
		for _, when := range []string{"proposed", "acknowledged", "started"} {
			for who := range longtest.Or(1, 3) {
				t.Run(fmt.Sprintf("%s/%s/node-%d", jump, when, who+1), func(t *testing.T) {
					t.Parallel()
					o := quietOptions(uint64(who), workloadNamed(t, "plain"), 4)
					mustRun(t, o, func(c *Cluster) { c.jumpInViewChange(fmt.Sprintf("node-%d", who+1), jump, moments[when]) })
				})
			}
		}
	}
}

func (c *Cluster) jumpInViewChange(who string, jump time.Duration, now func(sentMessage) bool) {
	c.begin(5)
	jumped := time.Duration(0)
	c.observe(func(_ *process, e any) {
		if m, ok := e.(sentMessage); ok && jumped == 0 && now(m) {
			jumped = c.now
			if c.anyRunning(func(p *process) bool { return !p.inView() }) {
				c.process(who).clock.offset += jump
				return
			}
			c.failf("all nodes are in a view when the clock jumps")
		}
	})
	c.process("node-4").kill(killed)
	c.await(10*time.Second, "a clock jumps", func() bool { return jumped > 0 })
	c.awaitView(3)
	if took := c.now - jumped; took > 5*time.Second {
		c.checks.fail("liveness", "a view of all nodes takes %s after a clock jump of %s", took, jump)
	}
	if done, longest := c.measureProgress(5 * time.Second); len(c.running()) > 0 && (done == 0 || longest > 3*time.Second) {
		c.checks.fail("liveness", "%d versions, none for %s, after a clock jump of %s", done, longest, jump)
	}
}

// An armed kill ends the process in any file operation: also in a rollback and at its start.
func TestAKillInAFileOperationEndsTheProcess(t *testing.T) {
	t.Parallel()
	mustRun(t, largeOptions(t, 1, 4), func(c *Cluster) {
		c.begin(20)
		p := c.process("node-1")
		c.await(time.Minute, "a checkpoint", func() bool { return p.disk.durable > 0 })
		p.files.Before = func(op memfs.Op) error {
			if !p.saving {
				p.disk.killAfterOps, p.disk.killMode = 1, killed
			}
			return p.beforeIO(op)
		}
		c.startWrongGradients(c.process("node-4"))
		c.await(time.Minute, "its death in the rollback", func() bool { return !p.alive && p.exit == nil })
		p.disk.killAfterOps = 1
		if next := c.start(p.id, 0); next.alive || next.exit != nil {
			c.failf("%s is not killed at its start: %+v", next.name(), next.exit)
		}
	})
}
