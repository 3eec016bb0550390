package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// fusedWorkloads returns workloads whose nodes fuse microbatches, and deal them by their tokens.
func fusedWorkloads(t *testing.T) (all []*Workload) {
	t.Helper()
	for _, name := range testjobs.FusedJobs {
		j, data, err := testjobs.Fused(name)
		if err != nil {
			t.Fatal(err)
		}
		w, err := workloadOn(j, data, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := w.trainAlone(); err != nil || !w.Task.Trained.Fuses() {
			t.Fatalf("%s: training failed (%v), or fuses nothing", name, err)
		}
		all = append(all, w)
	}
	return all
}

func TestFusedMicrobatchesEndTheSameOnAnyNodesWithAKill(t *testing.T) {
	t.Parallel()
	for _, w := range fusedWorkloads(t) {
		for _, nodes := range []int{1, 3, 8} {
			mustRun(t, quietOptions(uint64(nodes), w, nodes), func(c *Cluster) {
				c.begin(3)
				c.killProcess(c.running()[0], killed)
			})
		}
	}
}

// The flags -from and -seeds select the schedules, as for TestSeeds.
func TestFusedMicrobatchesSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	start := time.Now()
	results := runAll(fusedWorkloads(t), *from, *seeds/4, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}

func TestSpotChecksFindAWrongGradientInAFusedPass(t *testing.T) {
	t.Parallel()
	for i, w := range fusedWorkloads(t) {
		var bad *process
		r := mustRun(t, quietOptions(uint64(i), w, 3), func(c *Cluster) {
			c.begin(2)
			bad = c.running()[i]
			c.injectGradientFault(bad, "every gradient", func(_ *step.Attempt, _ int, grads []float32) { grads[0] += 0x1p-10 })
		})
		if count(r.Trace, "fault: "+bad.id+" computed the gradient") == 0 {
			t.Errorf("%s: %s is not identified as faulty", testjobs.FusedJobs[i], bad.id)
		}
	}
}

func TestAllNodesShareTheValidationOfTheBase(t *testing.T) {
	t.Parallel()
	w := fusedWorkloads(t)[1]
	var results [][]float64
	for _, nodes := range []int{1, 3} {
		o := quietOptions(1, w, nodes)
		o.Base = true
		read := map[*process]int{}
		mustRun(t, o, func(c *Cluster) {
			c.hook = func(p *process, e any) {
				if done, ok := e.(replica.Committed); ok && done.Version == 1 {
					results = append(results, c.base.scalars)
				}
			}
			c.replaceRead = func(p *process, _ int, id uint64) uint64 {
				if c.base.scalars == nil {
					read[p]++
				}
				return id
			}
			c.startNodes()
		})
		for p, n := range read {
			if most := (w.Task.EvalPlan.N + nodes - 1) / nodes; len(read) != nodes || n > most {
				t.Errorf("%d of %d nodes have validated the base, and %s has read %d samples, want at most %d", len(read), nodes, p.id, n, most)
			}
		}
	}
	if len(results[0]) == 0 || !slices.Equal(results[0], results[len(results)-1]) {
		t.Errorf("the results depend on the nodes: %v", results)
	}
}

func TestANodeThatJoinsDuringTheValidationOfTheBaseDoesNotRepeatIt(t *testing.T) {
	t.Parallel()
	o := quietOptions(1, fusedWorkloads(t)[1], 1)
	o.Base, o.Compute = true, 2*time.Second
	o.Large = true // so the node joins as a member at once
	mustRun(t, o, func(c *Cluster) {
		c.startNodes()
		c.awaitView(1)
		late := c.startLate("node-2")
		c.replaceRead = func(p *process, _ int, id uint64) uint64 {
			if p == late && c.maxVersion() == 0 {
				c.failf("%s reads a sample before the first step is complete", p.id)
			}
			return id
		}
		c.awaitVersion(1)
		c.speedUp()
	})
}
