package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

// The times of one microbatch. A step of the workload has six.
const (
	fastUnit = 2 * time.Millisecond
	slowUnit = 100 * fastUnit
)

var endlessWorkload = sharedWorkload(plain, lasting("endless", 10_000), func(j *job.Job) {
	j.Checkpoint.EverySteps = 0
})

// speedOptions has a network whose latency is small beside fastUnit.
func speedOptions(w *Workload, nodes int, standby bool) Options {
	o := quietOptions(1, w, nodes)
	o.Standby, o.Faults.MinDelay, o.Faults.MaxDelay = standby, 20*time.Microsecond, 50*time.Microsecond
	return o
}

// makeFirstNodeFast makes node-1 a hundred times faster than the others, also in spot checks.
func (c *Cluster) makeFirstNodeFast() {
	c.unitTime = func(p *process) time.Duration {
		if p.id == "node-1" {
			return fastUnit
		}
		return slowUnit
	}
	c.extraTime = func(p *process, a *step.Attempt, _ shard.Range) (spotChecks, compiling time.Duration) {
		return time.Duration(len(a.SpotChecks)) * c.unitTime(p), 0
	}
}

// timeUntil runs the cluster until node-1 has a version, and returns the time that this takes.
func (c *Cluster) timeUntil(version uint64) time.Duration {
	start := c.now
	c.await(time.Hour, fmt.Sprint("version ", version), func() bool { return c.process("node-1").version >= version })
	return c.now - start
}

// runUntilReturn runs a script, and leaves the run unfinished.
func runUntilReturn(t *testing.T, o Options, script func(*Cluster)) {
	t.Helper()
	o.Trace = false
	c := newCluster(o)
	if failure := c.catch(func() { script(c) }); failure != nil {
		t.Fatal(failure)
	}
}

func TestSlowMembersDoNotStallAFastOne(t *testing.T) {
	t.Parallel()
	const settled, measured = 1100, 2500 // versions
	measure := func(nodes int, standby bool) (took time.Duration) {
		runUntilReturn(t, speedOptions(endlessWorkload(t), nodes, standby), func(c *Cluster) {
			c.makeFirstNodeFast()
			c.startNodes()
			start := c.timeUntil(settled)
			took = c.timeUntil(settled + measured)
			t.Logf("%d nodes, standby %v: %s to settle, then %s", nodes, standby, start, took)
		})
		return took
	}
	alone := measure(1, false)
	for _, standby := range []bool{false, true} {
		if took := measure(3, standby); took > alone*110/100 {
			t.Errorf("with standby %v, three nodes take %s, and the fast one alone %s", standby, took, alone)
		}
	}
}

func TestSlowNodesFindTheWrongGradientsOfAFastOne(t *testing.T) {
	t.Parallel()
	for _, standby := range []bool{false, true} {
		runUntilReturn(t, speedOptions(endlessWorkload(t), 3, standby), func(c *Cluster) {
			c.makeFirstNodeFast()
			c.startNodes()
			c.timeUntil(600)
			fast := c.process("node-1")
			flip := &bitFlip{node: fast, gradient: true, element: fast.commonElements() - 1, bit: 3}
			c.checks.flipped = flip // it persists after a rollback
			c.await(2*time.Minute, "node-1 is found faulty", func() bool { return flip.named && flip.rolledBack })
		})
	}
}

// The fastest node compiles for a minute whenever its share has a new size or, as with a feed, a new shape. It is not
// the coordinator, which sees only that it has to wait.
func TestCompilationsChangeNeitherTheMembersNorTheirShares(t *testing.T) {
	t.Parallel()
	runUntilReturn(t, speedOptions(endlessWorkload(t), 3, true), func(c *Cluster) {
		const shapes = 6
		type graph struct {
			units int
			shape uint64
		}
		compiled := map[graph]bool{}
		c.unitTime = func(p *process) time.Duration {
			if p.id == "node-2" {
				return 100 * time.Millisecond
			}
			return 400 * time.Millisecond
		}
		c.extraTime = func(p *process, a *step.Attempt, r shard.Range) (spotChecks, compiling time.Duration) {
			if g := (graph{r.Len(), a.Step % shapes}); p.id == "node-2" && !compiled[g] {
				compiled[g], compiling = true, time.Minute
			}
			return 0, compiling
		}
		c.hook = func(_ *process, e any) {
			if e, ok := e.(replica.Committed); ok && (e.World != 3 || e.Generation != 1) {
				c.failf("version %d has %d members, in generation %d", e.Version, e.World, e.Generation)
			}
		}
		c.startNodes()
		c.timeUntil(200)
		if changes := c.process("node-1").shards.assignment.moves; changes != 1 {
			c.failf("the shares have changed %d times, want once", changes)
		}
	})
}
