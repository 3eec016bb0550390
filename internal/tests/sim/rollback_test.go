package sim

import (
	"math"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// In these schedules a wrong gradient makes all nodes roll back, while something else happens.

// startWrongGradients makes all gradients of a node incorrect from now on. They don't overflow, so they are in the states of
// all nodes until a spot check.
func (c *Cluster) startWrongGradients(p *process) {
	c.checks.flipped = &bitFlip{node: p, what: "gradients", at: p.state().Transition, gradient: true, bit: 21}
	p.logf("computes wrong gradients from now on")
}

// inSomeSeed runs a schedule with several seeds, the last first. With at least one of them the situation must arise.
func inSomeSeed(t *testing.T, seeds uint64, run func(seed uint64) (arose bool)) {
	t.Helper()
	t.Parallel()
	some := false
	for seed := seeds; seed > 0; seed-- {
		if some = run(seed-1) || some; some && !longtest.Enabled() {
			return
		}
	}
	for seed := seeds; !some && seed < 5*seeds; seed++ { // any change of the protocol changes which seeds have the situation
		some = run(seed)
	}
	if !some {
		t.Error("the situation arose with no seed")
	}
}

// isolateDuringDispute makes the gradients of node-4 wrong. It isolates and returns node-3 when another node knows of the
// dispute about them and node-3 does not.
func (c *Cluster) isolateDuringDispute() *process {
	c.begin(10)
	bad, e := c.process("node-4"), c.process("node-3")
	c.startWrongGradients(bad)
	e.disk.corrupted = true // the states that it writes alone may be wrong
	dispute, cut := false, false
	c.observe(func(p *process, x any) {
		if a, is := x.(*step.Attempt); is && a.Dispute != nil {
			dispute = true
		}
		if _, ok := x.(*reducedTotal); ok && dispute && !cut && p != e && p != bad {
			cut = true
			c.isolate(e.id)
			for _, d := range c.running() {
				if d != e {
					d.slowdown = 40
				}
			}
		}
	})
	c.await(time.Minute, "node-3 is isolated", func() bool { return cut })
	c.await(time.Minute, "the others roll back", func() bool { return c.checks.flipped.rolledBack })
	return e
}

// A node that missed a rollback copies the state after it, and its donor dies. It must not offer its own state to others.
func TestANodeThatMissedARollbackOffersNoOldState(t *testing.T) {
	longtest.Only(t)
	inSomeSeed(t, 8, func(seed uint64) bool {
		donorDied := false
		o := quietOptions(seed, longWorkload(t), 5)
		o.MinNodes = 2
		mustRun(t, o, func(c *Cluster) {
			e := c.isolateDuringDispute()
			c.observe(func(p *process, x any) {
				if copy, is := x.(copyStarted); is && p == e && !donorDied && copy.donor != nil && copy.donor.version == copy.version {
					donorDied = true
					copy.donor.kill(killed)
				}
			})
			c.run(500 * time.Millisecond)
			c.healCuts()
			c.run(8 * time.Second)
		})
		return donorDied
	})
}

// A node has trained alone with a gradient that the others rolled back. When it is with them again, it must not roll back to
// the states that it kept alone.
func TestANodeDoesNotRollBackToStatesItKeptAlone(t *testing.T) {
	longtest.Only(t)
	inSomeSeed(t, 6, func(seed uint64) bool {
		again := false
		o := quietOptions(seed, longWorkload(t), 5)
		mustRun(t, o, func(c *Cluster) {
			e := c.isolateDuringDispute()
			copied := false
			c.observe(func(p *process, x any) {
				if _, is := x.(copyStarted); is && p == e {
					copied = true
				}
				if _, is := x.(replica.Committed); is && p == e && copied && !again && c.checks.flipped.recovered {
					again = true
					second := c.process("node-5")
					c.checks.flipped.node, c.checks.flipped.named, c.checks.flipped.recovered = second, false, false
					for _, d := range c.running() {
						d.recovered, d.openedAfterRollback = false, false
					}
					second.engine.InjectFault(func(_ *step.Attempt, _, lo int, grads []float32) {
						if lo == 0 {
							grads[0] = math.Float32frombits(math.Float32bits(grads[0]) ^ 1<<21)
						}
					})
				}
			})
			c.await(time.Minute, "it trains alone", func() bool { return e.version > 26 })
			c.healCuts()
			c.run(20 * time.Second)
		})
		return again
	})
}

// A node whose gradient is in dispute is killed when one other node knows of the dispute, and none which node was wrong. The
// others roll back anyway.
func TestADisputeSurvivesTheDeathOfANode(t *testing.T) {
	inSomeSeed(t, 8, func(seed uint64) bool {
		dead := false
		o := quietOptions(seed, workloads(t)[0], 4)
		r := mustRun(t, o, func(c *Cluster) {
			c.begin(10)
			bad := c.process("node-3")
			c.startWrongGradients(bad)
			c.observe(func(p *process, e any) {
				if a, is := e.(*step.Attempt); is && a.Dispute != nil && p != bad && bad.alive {
					dead = true
					bad.kill(killed)
				}
			})
			c.await(time.Minute, "its death", func() bool { return !bad.alive })
		})
		return dead && count(r.Trace, "recall: ") > 0
	})
}

// Nodes that have started from a checkpoint roll back to its version, not to the start of the run.
func TestARollbackAfterARestartEndsAtTheCheckpoint(t *testing.T) {
	inSomeSeed(t, 3, func(seed uint64) bool {
		o := quietOptions(seed, mediumWorkload(t), 3)
		from := uint64(0)
		r := mustRun(t, o, func(c *Cluster) {
			c.begin(60)
			c.killAll(nil)
			c.run(time.Second)
			for _, id := range c.ids() {
				from = max(from, c.start(id, 3).version)
			}
			c.startWrongGradients(c.process("node-2"))
			c.await(time.Minute, "all roll back", func() bool { return c.checks.flipped.recovered })
			c.run(time.Second)
			for _, p := range c.running() {
				if p.version < from {
					t.Errorf("seed %d: %s is at version %d, before the checkpoint of %d", seed, p.name(), p.version, from)
				}
			}
			c.run(4 * time.Second)
		})
		return count(r.Trace, "recall: ") > 0
	})
}

// A node that remembers an old rollback must not undo what the others have verified since.
func TestAnOldRollbackIsNotRepeated(t *testing.T) {
	inSomeSeed(t, 3, func(seed uint64) bool {
		o := quietOptions(seed, longWorkload(t), 5)
		r := mustRun(t, o, func(c *Cluster) {
			c.begin(10)
			c.startWrongGradients(c.process("node-4"))
			c.await(time.Minute, "all roll back", func() bool { return c.checks.flipped.recovered })
			c.awaitView(5)
			old := c.process("node-3")
			old.freeze()
			c.advance(200)
			c.killAll(old)
			for _, id := range c.ids() {
				if id != old.id {
					c.start(id, 4)
				}
			}
			c.advance(20)
			before := c.maxVersion()
			old.thaw()
			c.run(3 * time.Second)
			for _, p := range c.running() {
				if p.version < before {
					t.Errorf("seed %d: %s is at version %d, but the others were at %d", seed, p.name(), p.version, before)
				}
			}
		})
		return count(r.Trace, "recall: ") > 0
	})
}

// A joining node that has copied a wrong state before the members roll back is not at fault.
func TestAJoiningNodeIsNotAtFaultForACopiedState(t *testing.T) {
	longtest.Only(t)
	inSomeSeed(t, 10, func(seed uint64) bool {
		o := quietOptions(seed, mediumWorkload(t), 4)
		o.Faults.Transfer = 150 * time.Millisecond
		r := mustRun(t, o, func(c *Cluster) {
			c.begin(10)
			bad := c.process("node-4")
			var late *process
			c.observe(func(p *process, x any) {
				if r, is := x.(wire.FollowRequest); is && p == late && !r.State && r.Transition != ^uint64(0) && c.checks.flipped == nil {
					c.startWrongGradients(bad)
				}
			})
			late = c.start("late", 5)
			c.run(3 * time.Second)
			if late.exit != nil && late.exit.Err != nil {
				t.Errorf("seed %d: the joining node exits with %v", seed, late.exit.Err)
			}
		})
		return count(r.Trace, "the cluster has rolled back") > 0
	})
}

// A node that has copied the final state has finished, even if all others die and min_nodes is 2.
func TestACopyOfTheFinalStateIsEnoughToFinish(t *testing.T) {
	inSomeSeed(t, 4, func(seed uint64) bool {
		o := quietOptions(seed, shortWorkload(t), 3)
		o.MinNodes = 2
		o.Faults.Transfer = 300 * time.Millisecond
		var b *process
		mustRun(t, o, func(c *Cluster) {
			c.begin(0)
			var first *process
			last := uint64(0)
			c.observe(func(p *process, x any) {
				if k, is := x.(replica.Committed); is && k.Kind == step.Finish && first == nil {
					first, last = p, k.Version
					c.resetStreams()
				}
			})
			c.await(time.Minute, "the first node with the final state", func() bool { return first != nil })
			c.await(time.Minute, "a copy of it", func() bool {
				for _, p := range c.running() {
					if p != first && p.version == last {
						b = p
					}
				}
				return b != nil
			})
			c.killAll(b)
			c.await(time.Minute, "its exit", func() bool { return !b.alive })
		})
		return b != nil
	})
}

// A node that rolls back from the final state reports that it has not finished.
func TestARollbackFromTheFinalStateContinuesTheRun(t *testing.T) {
	inSomeSeed(t, 6, func(seed uint64) bool {
		o := quietOptions(seed, mediumWorkload(t), 4)
		r := mustRun(t, o, func(c *Cluster) {
			c.begin(0)
			bad := c.process("node-4")
			c.observe(func(p *process, x any) {
				if k, is := x.(replica.Committed); is && k.Kind == step.Finish && c.checks.flipped == nil {
					c.resetStreams()
					c.startWrongGradients(bad)
				}
			})
			c.await(time.Minute, "the final state", func() bool { return c.checks.flipped != nil })
			c.until(5*time.Second, func() bool { return c.checks.flipped.recovered })
			c.run(50 * time.Millisecond)
			for _, p := range c.running() {
				if p.state().Next != step.Done && p.fact.Finished {
					t.Errorf("seed %d: %s reports that it has finished, but is at version %d", seed, p.name(), p.version)
				}
			}
			c.start("late", 0)
			c.run(20 * time.Second)
		})
		return count(r.Trace, "recall: ") > 0
	})
}
