package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/joining"
)

// slowCopyOptions describes a node that trains alone, and whose state takes some seconds to copy.
func slowCopyOptions(t testing.TB, seed uint64) Options {
	o := joinOptions(t, seed)
	o.Nodes, o.StateWait, o.Faults.StatePiece, o.Faults.CopyInView = 1, time.Minute, 3*stepTime, seed%2 == 1
	o.Faults.Transfer = 8 * stepTime / 20
	if o.Faults.CopyInView {
		o.Faults.Transfer, o.Faults.StatePiece = 2*time.Second, stepTime // or else the node would be left out
	}
	return o
}

// joinUntilCopying starts a second node, and returns both when the first has begun to send its state.
func (c *Cluster) joinUntilCopying() (first, late *process) {
	c.begin(20)
	first = c.running()[0]
	s := c.countServed()
	late = c.startLate("late")
	c.await(20*time.Second, "a copy of the state", func() bool { return s.donor != nil })
	return first, late
}

func TestAMachineThatIsDeclaredSafeMayBeTurnedOffAtOnce(t *testing.T) {
	forSeeds(t, 8, func(t *testing.T, seed uint64) {
		mustRun(t, slowCopyOptions(t, seed), func(c *Cluster) {
			first, late := c.joinUntilCopying()
			late.copyData(time.Duration(seed) * time.Second)
			c.await(time.Minute, "the first node may be turned off", func() bool { return count(c.trace.lines, "safe: late has") > 0 })
			had := first.state().Transition
			first.kill(powerLoss)
			if late.state().Transition+1 < had || late.copiesData {
				c.failf("%s has version %d of %d, and copies data: %v", late.name(), late.state().Transition, had, late.copiesData)
			}
			c.await(10*time.Second, "the other node continues", func() bool { return late.version > had })
		})
	})
}

func TestJoinedIsSaidAfterTheCopy(t *testing.T) {
	r := mustRun(t, slowCopyOptions(t, 1), func(c *Cluster) {
		c.joinUntilCopying()
		c.awaitView(2)
		c.advance(3)
	})
	line := func(text string) int {
		return slices.IndexFunc(r.Trace, func(l string) bool { return strings.Contains(l, text) })
	}
	if copied, joined := line("copied the state"), line("late joined at step"); copied < 0 || joined < copied {
		t.Errorf("the copy ends in line %d, and the node has joined in line %d\n%s", copied, joined, strings.Join(r.Trace[:max(copied, joined)+1], "\n"))
	}
}

func TestAJoiningNodeSaysWhatItWaitsForDuringALongStep(t *testing.T) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		o := slowCopyOptions(t, seed)
		o.Compute, o.EndBound = 2*time.Second, time.Hour
		mustRun(t, o, func(c *Cluster) {
			c.begin(1)
			late, silentSince := c.startLate("late"), c.now
			c.await(time.Minute, "the node joins", func() bool {
				n := late.host.Node()
				if part, _ := n.Copied(); part > 0 || n.Waiting(late.now()) != "" {
					silentSince = c.now
				} else if c.now-silentSince > time.Second {
					c.failf("%s has not said for a second what it waits for", late.name())
				}
				return late.view() != nil
			})
		})
	})
}

// The only member fails during the copy. It returns with a checkpoint, or never.
func TestANodeWaitsForALaterStateAndThenWarns(t *testing.T) {
	forSeeds(t, 16, func(t *testing.T, seed uint64) {
		returns := seed/2%2 == 0
		r := mustRun(t, slowCopyOptions(t, seed), func(c *Cluster) {
			first, late := c.joinUntilCopying()
			first.kill([]killMode{killed, powerLoss}[seed/4%2])
			c.run(50 * time.Second)
			if waiting := late.host.Node().Waiting(late.now()); len(late.commits) > 0 || !strings.Contains(waiting, "which node-1 has") {
				c.failf("%s has computed %d versions, and waits for %q", late.name(), len(late.commits), waiting)
			}
			patience := 20 * time.Second
			if returns {
				c.start(first.id, 0)
				patience = 9 * time.Second
			}
			c.await(patience, "training continues", func() bool { return c.anyRunning(func(p *process) bool { return len(p.commits) > 0 }) })
		})
		if !returns && count(r.Trace, "recomputing from step 0") != 1 {
			t.Errorf("no warning\n%s", tail(r.Trace, *traceLines))
		}
	})
}

// Nobody waits for a single step, but a node that never had it says that it is lost.
func TestANodeWarnsIfTheOnlyStepIsLost(t *testing.T) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		o := slowCopyOptions(t, seed)
		o.Compute, o.Faults.StatePiece = 2*time.Second, time.Second
		o.Faults.CopyInView = false // the next view would start from step 2
		r := mustRun(t, o, func(c *Cluster) {
			c.begin(1)
			first, s := c.running()[0], c.countServed()
			late := c.startLate("late")
			c.await(10*time.Second, "a copy of the state", func() bool { return s.donor != nil })
			first.kill(killed)
			c.await(time.Minute, "training continues", func() bool { return len(late.commits) > 0 })
		})
		if count(r.Trace, "recomputing from step 0: the state of step 1,") != 1 {
			t.Errorf("no warning\n%s", tail(r.Trace, *traceLines))
		}
	})
}

func TestALeavingDonorHandsItsStateOverOrSaysThatItCouldNot(t *testing.T) {
	forSeeds(t, 16, func(t *testing.T, seed uint64) {
		o, tooSlow := slowCopyOptions(t, seed), seed/2%2 == 1
		r := mustRun(t, o, func(c *Cluster) {
			first, late := c.joinUntilCopying()
			if tooSlow {
				c.slowLink(late.id, 600)
			}
			had := first.version
			first.leave()
			c.await(25*time.Second, "the donor exits", func() bool { return !first.alive })
			if !tooSlow && late.version < had || first.disk.durable < had {
				c.checks.fail("safe", "%s leaves with version %d and a checkpoint of %d; %s has %d", first.name(), had, first.disk.durable, late.name(), late.version)
			}
			c.slowLink(late.id, 0)
			c.startAll()
		})
		if warned := count(r.Trace, "could not hand the state") > 0; warned != tooSlow {
			t.Errorf("the copy is too slow: %v; the donor warns: %v\n%s", tooSlow, warned, tail(r.Trace, *traceLines))
		}
	})
}

// The disk of one node hangs when it writes its last checkpoint, lists the checkpoints, or copies a newer one.
func TestAHungDiskDoesNotBlockAStop(t *testing.T) {
	forSeeds(t, 16, func(t *testing.T, seed uint64) {
		mustRun(t, joinOptions(t, seed), func(c *Cluster) {
			c.begin(5)
			hung := c.running()[seed%3]
			if operations := int(seed % 4); operations < 3 {
				hung.hangDisk(operations)
			}
			if seed%4 >= 2 { // it falls behind
				c.isolate(hung.id)
				hung.freeze()
				c.advance(10)
				c.healCuts()
				hung.thaw()
				c.run(time.Millisecond)
			}
			for _, p := range c.running() {
				p.handle(p.stopWithRun)
			}
			if !c.until(45*time.Second, c.allExited) {
				c.checks.fail("stop", "the run has not stopped: %s", c.status())
			}
			for _, p := range c.processes {
				if p != hung && p.exit.Err != nil {
					c.failf("%s exits with: %v", p.name(), p.exit.Err)
				}
			}
		})
	})
}

// follower is a machine that runs dlnode join. Runs have separate gossip, so each is a Cluster of its own.
type follower struct {
	last    *joining.Run
	cluster *Cluster // of the last run
	node    *process // nil between runs
}

// poll is what the machine does once a second. there is the cluster whose first node has the address.
func (f *follower) poll(there *Cluster) {
	var offered *joining.Run
	if first := there.process("node-1"); first != nil && !first.leaving {
		offered = &joining.Run{Fingerprint: first.task.Trajectory}
	}
	if f.node != nil && f.node.alive {
		if joining.Leaves(f.last.Fingerprint, offered) && !f.node.leaving {
			f.node.leave()
		}
		return
	}
	if f.node != nil && f.node.exit != nil {
		f.last.Over, f.last.Stopped = f.node.exit.Finished, f.node.host.Node().Stopping() != nil
	}
	switch f.node = nil; joining.Choose(f.last, offered, false) {
	case joining.Join:
		f.last, f.cluster = offered, there
		f.node = there.start("follower", 0)
	case joining.Resume:
		f.node = f.cluster.start("follower", 0)
	}
}

// A run ends by a stop, or by the failure of all its machines. The follower is started again some seconds before a
// second run starts.
func TestAJoinedMachineFollowsTheSecondRunAtItsAddress(t *testing.T) {
	forSeeds(t, 8, func(t *testing.T, seed uint64) {
		stopped, lead := seed%2 == 0, 1+int(seed)
		second := newCluster(quietOptions(seed, longWorkload(t), 1))
		second.opt.Compute = stepTime
		o := joinOptions(t, seed)
		o.Nodes = 1
		mustRun(t, o, func(first *Cluster) {
			var f follower
			live := func(seconds int, there *Cluster) {
				for range seconds {
					f.poll(there)
					first.run(time.Second)
					second.run(time.Second)
				}
			}
			first.begin(2)
			live(4, first)
			first.awaitView(2)
			if stopped {
				f.node.handle(f.node.stopWithRun)
			} else {
				first.killAll(nil)
			}
			first.await(time.Minute, "the end of the first run", first.allExited)
			reached := first.maxVersion()
			live(lead, second)
			second.startNodes()
			live(10, second)
			if stopped && len(first.processes) > 2 {
				first.checks.fail("follow", "the stopped run was resumed, from version %d to %d", reached, first.maxVersion())
			}
			if f.cluster != second || !f.node.inView() || len(first.running()) > 0 {
				first.checks.fail("follow", "the machine is not in the second run: %s", first.status())
			}
		})
	})
}
