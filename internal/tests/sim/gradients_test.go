package sim

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/optim"
)

// injectGradientFault makes a process compute incorrect gradients: change receives the last part of each that is quantized.
func (c *Cluster) injectGradientFault(p *process, what string, change func(a *step.Attempt, microbatch int, grads []float32)) {
	c.checks.flipped = &bitFlip{node: p, what: what, gradient: true, element: -1}
	p.engine.InjectFault(func(a *step.Attempt, microbatch, lo int, grads []float32) {
		if lo == 0 {
			change(a, microbatch, grads)
		}
	})
}

// One element of a gradient is incorrect once and overflows its fixed-point range. The retry must not use the exponents that this
// element requires: they would round small gradients to zero. With several nodes, the faulty one is identified.
func TestAWrongHugeGradientChangesNoExponent(t *testing.T) {
	for nodes := 1; nodes <= 4; nodes++ {
		t.Run(fmt.Sprintf("nodes=%d", nodes), func(t *testing.T) {
			forSeeds(t, 2, func(t *testing.T, seed uint64) {
				var bad *process
				r := mustRun(t, quietOptions(seed, workloads(t)[seed%5], nodes), func(c *Cluster) {
					c.begin(5 + 4*seed)
					bad = c.running()[int(seed)%nodes]
					done := false
					c.injectGradientFault(bad, "a gradient", func(a *step.Attempt, _ int, grads []float32) {
						if !done {
							grads[0], done = 1e30, true
						}
					})
					c.await(time.Minute, "a wrong gradient", func() bool { return done })
				})
				if nodes == 1 && count(r.Trace, "gradient mismatch between two attempts") == 0 {
					t.Error("the overflow is not reported as suspicious")
				}
				if nodes > 1 && count(r.Trace, "fault: "+bad.id+" computed the gradient") == 0 {
					t.Errorf("%s is not identified as faulty", bad.id)
				}
			})
		})
	}
}

// These workloads retry their first step, to find the exponents. An exponent that only one of its attempts requires is not used.
func TestAnOverflowInOnlyOneAttemptIsRetried(t *testing.T) {
	for repeat := range 2 {
		t.Run(fmt.Sprintf("repeat=%d", repeat), func(t *testing.T) {
			forSeeds(t, 1, func(t *testing.T, seed uint64) {
				r := mustRun(t, quietOptions(seed, workloads(t)[seed%3], 1), func(c *Cluster) {
					done := false
					p := c.start("node-1", 1)
					c.injectGradientFault(p, "a gradient", func(a *step.Attempt, _ int, grads []float32) {
						if a.Step == 0 && a.Retries == repeat && !done {
							grads[0], done = 1e20, true
						}
					})
					c.await(time.Minute, "a wrong gradient", func() bool { return done })
				})
				if count(r.Trace, "gradient mismatch between two attempts") != 1 {
					t.Error("want one retry because of a suspected fault")
				}
			})
		})
	}
}

// The retry after the fault returns to the guessed exponents, so the final state is the usual one.
func TestAWrongGradientThatOverflowsAGuessIsDetected(t *testing.T) {
	t.Parallel()
	w := promptedWorkloads(t)[0]
	for nodes, report := range map[int]string{1: "gradient mismatch between two attempts", 3: "fault: node-1 computed the gradient"} {
		r := mustRun(t, quietOptions(1, w, nodes), func(c *Cluster) {
			for i := range nodes {
				c.start(fmt.Sprintf("node-%d", i+1), nodes)
			}
			done := false
			c.injectGradientFault(c.process("node-1"), "a gradient", func(a *step.Attempt, _ int, grads []float32) {
				if a.Step == 0 && !done {
					grads[0], done = 1e20, true
				}
			})
			c.await(time.Minute, "a wrong gradient", func() bool { return done })
		})
		if count(r.Trace, report) == 0 {
			t.Errorf("%d nodes: no report %q", nodes, report)
		}
	}
}

// A single node whose gradients overflow differently in each attempt can't continue.
func TestANodeWithADifferentOverflowInEachAttemptStops(t *testing.T) {
	mustRun(t, quietOptions(1, workloads(t)[0], 1), func(c *Cluster) {
		c.begin(10)
		c.checks.expectedError = "gradient mismatch between two attempts, 3 times in a row"
		times := 0
		c.injectGradientFault(c.running()[0], "sums", func(_ *step.Attempt, _ int, grads []float32) {
			times++
			grads[0] = float32(math.Ldexp(1, 100-times%50))
		})
		c.await(time.Minute, "its exit", c.allExited)
	})
}

// A node intermittently computes NaN or infinity: in microbatches without a spot check, and in different ones in the retry.
// It is identified, no other node exits, and no update is skipped.
func TestANodeThatSometimesComputesNaNIsIdentified(t *testing.T) {
	skips := sharedWorkload(stops, func(j *job.Job) { j.Name, j.OnNonfinite = "skips", "skip" })(t)
	all := append(slices.Clone(workloads(t)), skips)
	for nodes := 2; nodes <= 4; nodes++ {
		for _, x := range []float64{math.NaN(), math.Inf(-1)} {
			t.Run(fmt.Sprintf("nodes=%d/%v", nodes, x), func(t *testing.T) {
				forSeeds(t, 4, func(t *testing.T, seed uint64) {
					var bad *process
					r := mustRun(t, quietOptions(seed, all[int(seed)%len(all)], nodes), func(c *Cluster) {
						c.begin(5 + 2*seed)
						bad = c.running()[int(seed)%nodes]
						hit := map[int]bool{}
						first := uint64(math.MaxUint64)
						c.injectGradientFault(bad, "a gradient", func(a *step.Attempt, mb int, grads []float32) {
							if a.Kind == step.Update && a.Step <= first && !hit[a.Retries] && !slices.Contains(a.SpotChecks, mb) {
								first, hit[a.Retries] = a.Step, true
								grads[0] = float32(x)
							}
						})
						c.await(time.Minute, "a wrong gradient", func() bool { return len(hit) > 0 })
					})
					if count(r.Trace, "fault: "+bad.id+" computed the gradient") == 0 {
						t.Errorf("%s is not identified as faulty", bad.id)
					}
				})
			})
		}
	}
}

// With two nodes, no majority identifies the faulty one: the run stops and reports that.
func TestANodeThatAlwaysComputesNaNIsIdentified(t *testing.T) {
	for nodes := 2; nodes <= 4; nodes++ {
		t.Run(fmt.Sprintf("nodes=%d", nodes), func(t *testing.T) {
			forSeeds(t, 1, func(t *testing.T, seed uint64) {
				var bad *process
				r := mustRun(t, quietOptions(seed, workloads(t)[seed%3], nodes), func(c *Cluster) {
					c.begin(5)
					bad = c.running()[int(seed)%nodes]
					c.injectGradientFault(bad, "gradients", func(_ *step.Attempt, _ int, grads []float32) { grads[0] = float32(math.NaN()) })
					c.await(time.Minute, "its exit", func() bool { return !bad.alive })
					if c.checks.flipped.undecided != (nodes == 2) {
						c.failf("undecided is %v with %d nodes", nodes != 2, nodes)
					}
				})
				if nodes > 2 && count(r.Trace, fmt.Sprintf("fault: %s computed the gradient of microbatch", bad.id)) == 0 {
					t.Errorf("%s is not identified as faulty", bad.id)
				}
			})
		})
	}
}

// exploding describes a job whose first update leaves no finite weights.
func exploding(onNonfinite string) func(*job.Job) {
	return func(j *job.Job) {
		stops(j)
		j.Name, j.OnNonfinite = "exploding, "+onNonfinite, onNonfinite
		j.Optimizer = &optim.SGD{LearningRate: optim.Constant(1e30)}
		j.EarlyStopping, j.Epochs = nil, 12
	}
}

func TestANonFiniteGradientStopsEveryNodeAtTheSameStep(t *testing.T) {
	w, err := newWorkload(exploding("stop"))
	if err != nil {
		t.Fatal(err)
	}
	for nodes := 1; nodes <= 5; nodes++ {
		c := mustStop(t, quietOptions(uint64(nodes), w, nodes), func(c *Cluster) {
			c.checks.expectedError = "is not finite; lower the learning rate"
			c.startNodes()
		})
		if texts := c.errorTexts(t); len(texts) != 1 {
			t.Fatalf("%d nodes report different errors: %q", nodes, texts)
		}
		for _, p := range c.processes {
			if p.version != c.processes[0].version {
				t.Fatalf("%s stops at version %d, %s at %d", p.name(), p.version, c.processes[0].name(), c.processes[0].version)
			}
		}
		if count(c.trace.lines, "retrying it, on other nodes") == 0 {
			t.Fatal("the gradient was not computed again by other nodes")
		}
	}
}

func TestANonFiniteGradientIsSkippedEverywhere(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	w := sharedWorkload(exploding("skip"))(t)
	c := mustStop(t, quietOptions(77, w, 3), (*Cluster).startNodes)
	if n, skipped := c.finishedNodes(), c.processes[0].state().Skipped; n != 3 || skipped == 0 {
		t.Fatalf("%d finished, %d updates skipped", n, skipped)
	}
	for seed := range uint64(20) {
		if r := Run(Draw(seed, []*Workload{w})); r.Failure != nil {
			t.Errorf("seed %d: %s", seed, r.Failure)
		}
	}
}

// Invariant I6: the samples read are checked against the plan, whether one node has incorrect data or all do.
func TestAWrongSampleStopsTheRun(t *testing.T) {
	for _, wrong := range []string{"node-2", "all"} {
		c := mustStop(t, quietOptions(79, workloads(t)[0], 3), func(c *Cluster) {
			c.checks.expectedError = "samples that do not match the"
			c.replaceRead = func(p *process, i int, id uint64) uint64 {
				if i == 17 && (p.id == wrong || wrong == "all") {
					id++
				}
				return id
			}
			c.startNodes()
		})
		texts := c.errorTexts(t)
		if len(texts) != 1 || wrong == "node-2" && !strings.Contains(texts[0], "node-2 loaded ") {
			t.Fatalf("wrong data on %s: %q", wrong, texts)
		}
	}
}

// A spot check costs each node a microbatch, which is half of a step if it has two.
func TestAnAuditTakesOneStep(t *testing.T) {
	t.Parallel()
	for _, everySteps := range []int{0, 5} { // periodic audits, and those of checkpoints
		w, err := newWorkload(plain, func(j *job.Job) { j.Checkpoint.EverySteps = everySteps })
		if err != nil {
			t.Fatal(err)
		}
		var audited []uint64
		mustRun(t, quietOptions(1, w, 3), func(c *Cluster) {
			c.hook = func(_ *process, e any) {
				if a, is := e.(*step.Attempt); is && a.Kind == step.Update && len(a.SpotChecks) > 0 && !slices.Contains(audited, a.Step) {
					audited = append(audited, a.Step)
				}
			}
			c.startNodes()
		})
		if len(audited) == 0 || slices.ContainsFunc(audited, func(s uint64) bool { return slices.Contains(audited, s+1) }) {
			t.Errorf("checkpoints every %d steps: the audited steps are %v, want some, and no two in a row", everySteps, audited)
		}
	}
}
