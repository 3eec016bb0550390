package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
)

// Timeouts adapt to the speed of the nodes; none is configured. These schedules have clusters of very different speeds.

// generation returns the greatest generation of a view that any node has entered.
func (c *Cluster) generation() (gen uint64) {
	for _, p := range c.processes {
		gen = max(gen, p.generation)
	}
	return gen
}

// steps waits for some versions in a cluster of any speed.
func (c *Cluster) steps(n uint64) {
	to := c.maxVersion() + n
	c.await(time.Duration(n+8)*(40*c.opt.Compute+time.Second), "some steps", func() bool { return c.maxVersion() >= to })
}

// atEachSpeed runs a script in clusters of three nodes that have completed some steps.
func atEachSpeed(t *testing.T, seeds int, script func(c *Cluster)) {
	for _, compute := range []time.Duration{2 * time.Millisecond, 200 * time.Millisecond, 20 * time.Second} {
		t.Run(compute.String(), func(t *testing.T) {
			forSeeds(t, seeds, func(t *testing.T, seed uint64) {
				o := quietOptions(seed, workloadNamed(t, "plain"), 3)
				o.Compute = compute
				mustRun(t, o, func(c *Cluster) {
					c.begin(0)
					c.steps(5)
					script(c)
				})
			})
		})
	}
}

// The others wait for a node that suddenly is ten times slower, and then three times, since it makes progress.
func TestASlowNodeIsNotLost(t *testing.T) {
	atEachSpeed(t, 1, func(c *Cluster) {
		before := c.generation()
		for _, slowdown := range []float64{10, 3} {
			c.process("node-2").slowdown = slowdown
			c.steps(12)
		}
		if n := c.generation() - before; n > 0 {
			c.failf("%d views end", n)
		}
	})
}

func TestAFrozenNodeIsDetectedWithinSecondsAtAnySpeed(t *testing.T) {
	atEachSpeed(t, 8, func(c *Cluster) {
		c.run(c.between(0, c.opt.Compute))
		limit := 5 * time.Second
		if c.opt.Compute > limit { // no node waits for it while all compute: gossip detects it
			limit += 2 * time.Second
		}
		before := c.generation()
		c.process("node-2").freeze()
		c.await(limit, "a view of the others", func() bool { return c.generation() > before })
	})
}

// A node repeatedly pauses for seconds, like a machine that swaps. It is declared lost once; after that its timeout is longer.
func TestANodeThatPausesOftenIsLostOnce(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		mustRun(t, quietOptions(seed, longWorkload(t), 3), func(c *Cluster) {
			c.begin(0)
			c.steps(5)
			before := c.generation()
			for range 8 {
				c.process("node-2").freeze()
				c.run(2500 * time.Millisecond)
				c.process("node-2").thaw()
				c.run(c.between(200*time.Millisecond, 2*time.Second))
			}
			if n := c.generation() - before; n > 2 { // one without the node, and one with it again
				c.failf("%d views end", n)
			}
		})
	})
}

// withSlowSteps runs a script in clusters of three nodes whose steps or rounds take minutes, in the middle of one.
func withSlowSteps(t *testing.T, script func(c *Cluster)) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, workloadNamed(t, []string{"plain", "rounds"}[seed%2]), 3)
		o.Compute, o.Large, o.FormBound, o.EndBound = 3*time.Minute, seed/2 == 1, time.Hour, time.Hour
		mustRun(t, o, func(c *Cluster) {
			c.startNodes()
			c.steps(1)
			c.run(time.Minute)
			script(c)
			c.speedUp()
		})
	})
}

func TestSlowStepsSurviveAHiccupAndAJoinInOneViewChange(t *testing.T) {
	withSlowSteps(t, func(c *Cluster) {
		before := c.generation()
		c.process("node-2").freeze()
		c.run(5 * time.Second)
		c.process("node-2").thaw()
		c.join()
		c.await(20*time.Minute, "a view of four", c.inOneView)
		if n := c.generation() - before; n != 1 || count(c.trace.lines, " lost") > 0 {
			c.failf("%d views begin, or a node is lost", n)
		}
	})
}

// The last completed step is not audited yet, so only nodes that leave no other member behind save it.
func TestLeavingAbandonsASlowStepAndKeepsTheCompletedOnes(t *testing.T) {
	withSlowSteps(t, func(c *Cluster) {
		for _, ids := range [][]string{{"node-1"}, {"node-2", "node-3"}} {
			done, last := c.maxVersion(), len(ids) == len(c.running())
			for _, id := range ids {
				c.process(id).leave()
			}
			c.run(4 * time.Second)
			for _, id := range ids {
				if c.process(id) != nil || (c.diskOf(id).durable >= done) != last {
					c.failf("%s still runs, or has saved version %d of %d", id, c.diskOf(id).durable, done)
				}
			}
		}
		if count(c.trace.lines, " left at step ") != 2 {
			c.failf("the others did not report that node-1 left")
		}
	})
}

// The first checkpoint is written at the end of the step in which five minutes pass, unless the job asks for none.
func TestCheckpointsFollowTime(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, tc := range []struct {
		nodes, everySteps, minutes int
		want                       uint64
	}{
		{1, 100, 6, 2}, {2, 500, 6, 1}, {1, 0, 6, 0},
		{2, 100, 6, 0}, {2, 100, 20, 8}, // by default, a cluster with such steps waits for its periodic audit
	} {
		w, err := newWorkload(plain, func(j *job.Job) { j.Epochs, j.Checkpoint.EverySteps = 2, tc.everySteps })
		if err != nil {
			t.Fatal(err)
		}
		mustRun(t, quietOptions(1, w, tc.nodes), func(c *Cluster) {
			c.unitTime = func(*process) time.Duration { return time.Duration(tc.nodes) * 20 * time.Second } // an attempt takes 2 min, and the first step two
			c.startNodes()
			c.run(time.Duration(tc.minutes)*time.Minute + 5*time.Second)
			if got := c.diskOf("node-1").durable; got != tc.want {
				c.failf("%+v: version %d is saved, and %d complete", tc, got, c.maxVersion())
			}
			c.unitTime, c.opt.FormBound, c.opt.EndBound = nil, time.Hour, time.Hour
		})
	}
}

// A data read never returns. The others detect it, identify the node and continue without it, and the node exits.
func TestAHangingComputationStopsOnlyItsNode(t *testing.T) {
	atEachSpeed(t, 1, func(c *Cluster) {
		c.checks.expectedError = "did not stop within 5s after its group was closed: it is waiting for a disk"
		hanging := c.process("node-2")
		hanging.hangNext = true
		limit := max(10*time.Second, 9*c.opt.Compute) + 12*time.Second
		c.await(limit+2*c.opt.Compute, "the exit of the hanging node", func() bool { return !hanging.alive })
		c.await(5*time.Second, "a view of the others", c.inOneView)
		c.steps(3)
	})
}

// awaitStepIn waits until one of some nodes has completed a step in a later generation.
func (c *Cluster) awaitStepIn(gen uint64, ids ...string) {
	from := c.maxVersion()
	for _, id := range ids {
		from = min(from, c.process(id).version)
	}
	c.await(30*time.Second, fmt.Sprintf("a step of %v", ids), func() bool {
		return slices.ContainsFunc(ids, func(id string) bool {
			p := c.process(id)
			return p != nil && p.generation > gen && p.version > from && !p.frozen
		})
	})
}

// freezeUntilLost freezes a node until the others have declared it lost, and lets it rejoin.
func (c *Cluster) freezeUntilLost(id string) {
	before := c.generation()
	c.process(id).freeze()
	c.run(3 * time.Second)
	c.process(id).thaw()
	if c.generation() == before {
		c.failf("%s was not declared lost", id)
	}
	c.awaitView(c.opt.Nodes)
	c.run(c.between(0, 3*time.Second))
}

// A node that was falsely declared lost gets a longer timeout. If it really fails, the others still continue within
// seconds.
func TestTheOthersContinueWithinSecondsOfAFault(t *testing.T) {
	apart := func(from, to string) bool { return (from < "node-3") != (to < "node-3") }
	for _, w := range []struct {
		name  string
		limit time.Duration
		fault func(c *Cluster) (sides [][]string)
	}{
		{"freeze", 2 * time.Second, func(c *Cluster) [][]string {
			c.process("node-1").freeze()
			return [][]string{{"node-2", "node-3", "node-4", "node-5"}}
		}},
		{"freeze after a false detection", 3500 * time.Millisecond, func(c *Cluster) [][]string {
			c.freezeUntilLost("node-1")
			c.process("node-1").freeze()
			return [][]string{{"node-2", "node-3", "node-4", "node-5"}}
		}},
		{"freeze after many false detections", 3500 * time.Millisecond, func(c *Cluster) [][]string {
			for _, id := range []string{"node-1", "node-2", "node-3"} {
				c.freezeUntilLost(id)
			}
			c.process("node-1").freeze()
			return [][]string{{"node-2", "node-3", "node-4", "node-5"}}
		}},
		{"one way, after a pause", 3500 * time.Millisecond, func(c *Cluster) [][]string {
			c.freezeUntilLost("node-1")
			c.process("node-2").freeze()
			c.run(400 * time.Millisecond)
			c.process("node-2").thaw()
			c.cutPath(20*time.Second, "node-1", "node-2")
			return [][]string{{"node-1", "node-2", "node-3", "node-4", "node-5"}}
		}},
		{"partition", 2500 * time.Millisecond, func(c *Cluster) [][]string {
			c.cutFor(20*time.Second, "two and three nodes are separated", apart)
			return [][]string{{"node-1", "node-2"}, {"node-3", "node-4", "node-5"}}
		}},
		{"partition after false detections", 3500 * time.Millisecond, func(c *Cluster) [][]string {
			c.freezeUntilLost("node-1")
			c.freezeUntilLost("node-4")
			c.cutFor(20*time.Second, "two and three nodes are separated", apart)
			return [][]string{{"node-1", "node-2"}, {"node-3", "node-4", "node-5"}}
		}},
		{"the coordinator is isolated when it proposes a view", 2500 * time.Millisecond, func(c *Cluster) [][]string {
			c.start("node-6", 0)
			var coordinator string
			c.observe(func(p *process, e any) {
				if m, ok := e.(sentMessage); ok && coordinator == "" {
					if _, _, ok := proposedView(m.Msg); ok {
						coordinator = p.id
						c.cutFor(20*time.Second, "the coordinator is isolated", func(src, dst string) bool {
							return (src == coordinator) != (dst == coordinator)
						})
					}
				}
			})
			c.await(20*time.Second, "a proposal", func() bool { return coordinator != "" })
			var others []string
			for _, p := range c.running() {
				if p.id != coordinator {
					others = append(others, p.id)
				}
			}
			return [][]string{others}
		}},
	} {
		t.Run(w.name, func(t *testing.T) {
			forSeeds(t, 3, func(t *testing.T, seed uint64) {
				mustRun(t, quietOptions(seed, longWorkload(t), 5), func(c *Cluster) {
					c.begin(5)
					c.run(c.between(0, c.opt.Compute))
					sides := w.fault(c)
					before, start := c.generation(), c.now
					for _, side := range sides {
						c.awaitStepIn(before, side...)
					}
					if took := c.now - start; took > w.limit {
						c.failf("the next step comes after %s, want at most %s", took, w.limit)
					}
				})
			})
		})
	}
}

// A node that computes five times slower gets less work within twenty steps, so that all are faster than with equal shares.
// After it has recovered, it gets its full share again.
func TestASlowNodeGetsLessWork(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		mustRun(t, quietOptions(seed, longWorkload(t), 3), func(c *Cluster) {
			share, full := map[string]int{}, 0 // of the last step that had all microbatches
			c.observe(func(p *process, e any) {
				if done, ok := e.(replica.Committed); ok && done.Kind == step.Update && int(done.Samples) >= full {
					share[p.id], full = done.Range.Len(), int(done.Samples)
				}
			})
			c.begin(6)
			start := c.now
			c.advance(40)
			even := c.now - start

			c.process("node-2").slowdown = 5
			c.advance(20)
			if share["node-2"] > 1 {
				c.failf("node-2 is five times slower, but computes %d of 6 microbatches after 20 steps", share["node-2"])
			}
			start = c.now
			c.advance(40)
			if took := c.now - start; took > 5*even/2 { // equal shares would take 5 times as long, ideal ones 3/2
				c.failf("40 steps take %s with a slow node, %s without", took, even)
			}
			c.process("node-2").slowdown = 1
			c.advance(150)
			if share["node-2"] == 0 {
				c.failf("node-2 has recovered and computes nothing")
			}
		})
	})
}
