package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// Invariant I9: replicas compare digests. The faulty node is identified, restarts without its state, and finishes with
// the others. With two nodes, neither can be identified.
func TestAFlippedBitExpelsTheRightNode(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	for what, flip := range map[string]func(s *step.State){
		"parameter": func(s *step.State) { s.Params()[5] += 1e-3 },
		"slot":      func(s *step.State) { s.Slots()[1][40] += 1e-3 },
		"exponent":  func(s *step.State) { s.GradExps[1] += 30 },
		"metric":    func(s *step.State) { s.Running[0]++ },
		"step":      func(s *step.State) { s.Samples += 4 },
	} {
		for _, nodes := range []int{2, 3, 5} {
			t.Run(fmt.Sprintf("%s/nodes=%d", what, nodes), func(t *testing.T) {
				var p *process
				c := mustStop(t, quietOptions(77, mediumWorkload(t), nodes), func(c *Cluster) {
					c.startNodes()
					p = c.process("node-2")
					c.await(time.Minute, "a moment between two computations", func() bool { return p.state().Transition == 22 && !p.computing })
					c.checks.flipped = &bitFlip{node: p, what: what}
					flip(p.state())
				})
				if nodes == 2 {
					if texts := c.errorTexts(t); len(texts) != 1 || !strings.Contains(texts[0], "no majority shows which node is faulty") {
						t.Fatalf("errors %q", texts)
					}
					return
				}
				expelled := (*replica.ExpelledError)(nil)
				if !errors.As(p.exit.Err, &expelled) || expelled.Node != "node-2" || expelled.Final || !strings.Contains(expelled.Evidence, fmt.Sprintf("differs from that of %d others", nodes-1)) {
					t.Fatalf("%s exits with %v", p.name(), p.exit.Err)
				}
				if n := c.finishedNodes(); n != nodes || len(c.processes) != nodes+1 {
					t.Fatalf("%d of %d processes finished", n, len(c.processes))
				}
				if count(c.trace.lines, "node-2 expelled at step") == 0 {
					t.Fatal("the expulsion is not reported")
				}
			})
		}
	}
}

// A faulty node may rejoin three times. After that, even a new process of it is rejected.
func TestANodeThatFailsRepeatedlyCannotRejoin(t *testing.T) {
	t.Parallel()
	var ps []*process
	c := mustStop(t, quietOptions(78, longWorkload(t), 3), func(c *Cluster) {
		c.flipInEachProcess("node-2")
		c.startNodes()
		c.await(time.Minute, "the last return", func() bool {
			ps = slices.DeleteFunc(slices.Clone(c.processes), func(p *process) bool { return p.id != "node-2" })
			return len(ps) == 1+view.MaxReturns && !ps[view.MaxReturns].alive
		})
		if c.run(time.Second); c.process("node-2") != nil {
			c.failf("it returns once more")
		}
		ps = append(ps, c.start("node-2", 3))
	})
	for i, p := range ps {
		expelled := (*replica.ExpelledError)(nil)
		if !errors.As(p.exit.Err, &expelled) || i < view.MaxReturns && expelled.Final || i > view.MaxReturns && !expelled.Final {
			t.Fatalf("process %d exits with %v", i, p.exit.Err)
		}
	}
	if n := c.finishedNodes(); n != 2 {
		t.Fatalf("%d finished", n)
	}
}

// flipInEachProcess changes a parameter in each process of a node after it has trained with the others a little.
func (c *Cluster) flipInEachProcess(id string) {
	c.checks.expectedError = "node-2 was expelled 4 times and cannot rejoin"
	steps := map[*process]int{}
	c.observe(func(p *process, e any) {
		if _, is := e.(replica.Committed); !is || p.id != id || c.replicasOf(p) < 3 {
			return
		}
		if steps[p]++; steps[p]%5 == 3 {
			c.checks.flipped = &bitFlip{node: p, what: "each process"}
			p.state().Params()[7] += 1e-3
		}
	})
}

// flipKinds is the number of targets of flipAt.
const flipKinds = 7

// flipFoundWithin is the greatest number of versions until a flip is detected: one for each block of the state that is
// compared in turn, and two until all nodes have stopped.
const flipFoundWithin = 16 + 2

// The node with the flip is identified or detects it itself, and rejoins; or the flip has no effect. Of two nodes that differ,
// neither can be identified. No node finishes with a different model.
func TestABitFlipInMemoryReachesNoModel(t *testing.T) {
	for _, nodes := range longtest.Or([]int{3}, []int{2, 3, 4}) {
		for kind := range flipKinds {
			t.Run(fmt.Sprintf("nodes=%d/kind=%d", nodes, kind), func(t *testing.T) {
				forSeeds(t, 2, func(t *testing.T, seed uint64) {
					w := workloads(t)[seed%3]
					at := 3 + 11*seed // up to the last steps
					mustRun(t, quietOptions(seed, w, nodes), func(c *Cluster) {
						c.begin(0)
						c.awaitVersion(at)
						c.flipAndFinish(c.running()[int(seed)%nodes], kind)
					})
				})
			})
		}
	}
}

// flipAndFinish flips a bit and checks how the run ends.
func (c *Cluster) flipAndFinish(p *process, kind int) {
	nodes := len(c.running())
	c.flipAt(p, kind)
	from := c.maxVersion()
	if !c.until(time.Minute, c.allExited) {
		c.checks.fail("flip", "the run does not end: %s", c.status())
	}
	finished := 0
	for _, e := range c.checks.ended {
		switch d := int64(e.version) - int64(from); {
		case e.exit.Finished: // with the right state: see checks.exited
			finished++
		case e.restarts.Returns > 0 && e.exit.Err == nil: // the others had finished before it returned
		case nodes > 2 && e != p:
			c.checks.fail("flip", "%s exits with %v", e.name(), e.exit.Err)
		case d > flipFoundWithin:
			c.checks.fail("flip", "%s detects it %d versions later", e.name(), d)
		}
	}
	if finished < nodes-1 && !(finished == 0 && c.checks.flipped.undecided) {
		c.checks.fail("flip", "%d of %d nodes have finished", finished, nodes)
	}
}

// The state of a donor changes right before a joining node copies it, in a view or in the background. The copy is rejected
// or the donor is identified; no node trains with the corrupt state.
func TestABitFlipInADonorReachesNoOtherNode(t *testing.T) {
	longtest.Only(t)
	for _, inView := range []bool{true, false} {
		for kind := range flipKinds {
			t.Run(fmt.Sprintf("in-view=%v/kind=%d", inView, kind), func(t *testing.T) {
				forSeeds(t, 1, func(t *testing.T, seed uint64) {
					o := quietOptions(seed, workloads(t)[seed%3], 3)
					o.Faults.CopyInView = inView
					mustRun(t, o, func(c *Cluster) {
						c.begin(5 + 3*seed)
						var donor *process
						c.observe(func(p *process, e any) {
							if donor != nil {
								return
							}
							switch e := e.(type) {
							case copyStarted:
								if inView && e.donor != nil && e.donor.version == e.version {
									donor = e.donor
								}
							case wire.FollowRequest:
								if !inView && e.Begin && p.id == "late" {
									donor = c.process(fmt.Sprintf("node-%d", 1+p.incarnation%3)) // as the learner chooses it
								}
							}
							if donor != nil {
								c.flipAt(donor, kind)
							}
						})
						c.start("late", 4)
						c.await(30*time.Second, "a bit flips in a donor", func() bool { return donor != nil })
						c.await(time.Minute, "the end of the run", c.allExited)
					})
				})
			})
		}
	}
}
