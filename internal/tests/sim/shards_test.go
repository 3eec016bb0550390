package sim

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

// inShards gives a job shards.
func inShards(j *job.Job) {
	j.Name, j.Numerics, j.Shuffle = j.Name+"-shards", 0, job.ShuffleShards
}

// withSamples sets the size of a job's dataset.
func withSamples(n int) func(*job.Job) {
	return func(j *job.Job) { j.Data.(*dataset.Synthetic).Samples = n }
}

// In the last step of an epoch, the first three workloads have fewer microbatches than shards.
var (
	windowedShards  = sharedWorkload(stops, inShards, withSamples(203), func(j *job.Job) { j.ShuffleWindow = 12 })
	steepShards     = sharedWorkload(steep, inShards, withSamples(88))
	quantizedShards = sharedWorkload(quantized, inShards, withSamples(99))
	roundShards     = sharedWorkload(rounds, inShards)

	// longShards writes no checkpoint before the end.
	longShards = sharedWorkload(plain, lasting("long", 600), inShards, func(j *job.Job) { j.Checkpoint.EverySteps = 0 })
)

func shardedWorkloads(t *testing.T) []*Workload {
	t.Helper()
	return []*Workload{windowedShards(t), steepShards(t), quantizedShards(t), roundShards(t)}
}

// The flags -from, -seeds and -seed select the schedules, as for TestSeeds.
func TestShardsSurviveRandomFaults(t *testing.T) {
	t.Parallel()
	if *seed >= 0 {
		runOne(t, Draw(uint64(*seed), shardedWorkloads(t)))
		return
	}
	start := time.Now()
	results := runAll(shardedWorkloads(t), *from, *seeds, false)
	logSummary(t, results, time.Since(start))
	for _, r := range results {
		if r.Failure != nil {
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
}

// With this seed, the flip of a sum is due when a lone node's mean gradient is in the memory of its sums.
func TestTheFlipOfASumSparesTheMeanOfALoneNode(t *testing.T) {
	t.Parallel()
	const seed = 141521
	if r := runAll(shardedWorkloads(t), seed, 1, false)[0]; r.Failure != nil {
		t.Errorf("seed %d: %s", seed, r.Failure)
	}
}

// The check "shards" allows a read of another node's shard only after a refused loan.
func TestWithoutFailuresANodeReadsOnlyItsShards(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, w := range shardedWorkloads(t) {
		for _, nodes := range []int{2, 3, 8} {
			o := quietOptions(uint64(nodes), w, nodes)
			o.Faults.CopyInView = true // so that the first step of a view has a member without the state
			var cluster *Cluster
			mustRun(t, o, func(c *Cluster) {
				cluster = c
				c.begin(7)
				c.startLate("late")
				c.awaitView(nodes + 1)
			})
			if s := cluster.shards; s.loans == 0 || s.refusals > 0 {
				t.Errorf("%s on %d nodes: %d loans, %d refusals", w.Name, nodes, s.loans, s.refusals)
			}
		}
	}
}

func TestBorrowedSamplesIdentifyAFaultyNode(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for name, wrong := range map[string]float32{"finite": 0.01, "overflowing": 1e30, "NaN": float32(math.NaN())} {
		for _, w := range shardedWorkloads(t) {
			var bad *process
			r := mustRun(t, quietOptions(1, w, 3), func(c *Cluster) {
				c.begin(3)
				bad = c.running()[1]
				c.injectGradientFault(bad, "gradients", func(_ *step.Attempt, _ int, g []float32) { g[0] += wrong })
			})
			if count(r.Trace, "fault: "+bad.id+" computed the gradient") == 0 {
				t.Errorf("%s, %s gradient: %s is not identified as faulty\n%s", w.Name, name, bad.id, tail(r.Trace, 40))
			}
		}
	}
}

func TestANodeOnStandbyBorrowsItsRehearsal(t *testing.T) {
	t.Parallel()
	mustRun(t, standbyOptions(1, longShards(t), 3), func(c *Cluster) {
		c.beginAlone()
		before := c.shards
		c.awaitCopy(c.standbys()[0])
		if c.shards.loans == before.loans || c.shards.refusals > before.refusals {
			c.failf("%d loans and %d refusals", c.shards.loans-before.loans, c.shards.refusals-before.refusals)
		}
	})
}

func TestOnlyALargeAndLastingChangeOfSpeedMovesShards(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, c := range []struct {
		slowdown float64
		lasts    time.Duration
		moves    bool
	}{{1.2, time.Minute, false}, {4, 2 * time.Second, false}, {4, time.Minute, true}} {
		r := mustRun(t, quietOptions(1, longShards(t), 3), func(cluster *Cluster) {
			cluster.unitTime = func(p *process) time.Duration { return time.Duration(p.slowdown * 50e6) }
			cluster.begin(3)
			cluster.running()[0].slowdown = c.slowdown
			cluster.until(c.lasts, cluster.hasEnded)
			if own := cluster.running()[0].host.Node().Shards(); (own.Len() < 2) != c.moves {
				cluster.failf("%v times slower for %s: the node owns the shards %v", c.slowdown, c.lasts, own)
			}
		})
		if moved := count(r.Trace, "microbatches by speed") > 0; moved != c.moves {
			t.Errorf("%v times slower for %s: shards moved is %v", c.slowdown, c.lasts, moved)
		}
	}
}

// One node waits ten times as long as it computes, in every step.
func TestWaitsForDataMoveNoShardAndPutNoNodeOnStandby(t *testing.T) {
	t.Parallel()
	r := mustRun(t, standbyOptions(1, longShards(t), 3), func(c *Cluster) {
		c.unitTime = func(*process) time.Duration { return 50 * time.Millisecond }
		c.begin(1)
		slow := c.running()[1]
		c.observe(func(p *process, e any) {
			if a, ok := e.(*step.Attempt); ok && p == slow && !c.healed {
				c.loseShardFor(a.Shards.Lo, time.Second)
			}
		})
		c.keepsView(2 * time.Minute)
	})
	if count(r.Trace, "microbatches by speed") > 0 {
		t.Errorf("shards have moved\n%s", tail(r.Trace, 40))
	}
}

func TestWithoutAShardTheRunSavesWaitsAndNamesIt(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, large := range []bool{false, true} {
		for _, nodes := range []int{1, 3} {
			o := quietOptions(1, longShards(t), nodes)
			o.Large = large
			const name = "shard 5 of synthetic (samples 1000 to 1199)"
			r := mustRun(t, o, func(c *Cluster) {
				c.begin(13)
				c.loseShardFor(5, time.Hour)
				c.keepsView(15 * time.Minute)
				owner := c.latest(func(p *process) bool { return p.host.Node().Shards().Hi == 6 })
				if waits := owner.host.Node().Waiting(owner.now()); waits != name {
					c.failf("%s waits for %q", owner.id, waits)
				}
				if owner.disk.durable != c.maxVersion() {
					c.failf("%s has saved version %d of %d", owner.id, owner.disk.durable, c.maxVersion())
				}
			})
			if count(r.Trace, "waits for "+name) != 1 || count(r.Trace, "no progress") > 0 {
				t.Errorf("%d nodes: the wait is not reported once, or counts as a hang\n%s", nodes, tail(r.Trace, 40))
			}
		}
	}
}

func TestAShardThatCannotBeReadEndsTheRunAfterACheckpoint(t *testing.T) {
	t.Parallel()
	corrupt := errors.New("part-7 is corrupt")
	for _, large := range []bool{false, true} {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprintf("nodes=%d large=%v", nodes, large), func(t *testing.T) {
				o := quietOptions(1, longShards(t), nodes)
				o.Large = large
				c := mustStop(t, o, func(c *Cluster) {
					c.checks.expectedError = corrupt.Error()
					c.begin(13)
					c.failRead = func(i int) error {
						if i >= 1000 {
							return corrupt
						}
						return nil
					}
				})
				for _, p := range c.processes {
					if p.exit.Err == nil || !strings.Contains(p.exit.Err.Error(), corrupt.Error()) {
						t.Errorf("%s exits with %v", p.id, p.exit.Err)
					}
					if p.disk.durable != c.maxVersion() {
						t.Errorf("%s has saved version %d of %d", p.id, p.disk.durable, c.maxVersion())
					}
				}
			})
		}
	}
}

// sharesOf returns how many shards each running node owns.
func (c *Cluster) sharesOf() (shares []int) {
	for _, p := range c.running() {
		shares = append(shares, p.host.Node().Shards().Len())
	}
	return shares
}

// Without data that costs anything, one node would train alone on these links.
func TestStandbyAndSharesKnowWhatDataCosts(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	w := longShards(t)
	units := step.MostUnits(w.Task)
	onSlowLinks := func(name string, play func(c *Cluster)) {
		t.Run(name, func(t *testing.T) {
			mustRun(t, standbyOptions(1, w, 2), func(c *Cluster) {
				c.slowLink("node-1", slowRate)
				c.slowLink("node-2", slowRate)
				c.begin(1)
				play(c)
			})
		})
	}
	onSlowLinks("no cache holds all shards", func(c *Cluster) {
		c.running()[0].shards.uncached, c.running()[1].shards.uncached = units-1, 1
		c.keepsView(time.Minute)
		if shares := c.sharesOf(); shares[0] != 1 || shares[1] != units-1 {
			c.failf("the nodes own %v shards", shares)
		}
	})
	onSlowLinks("a cache fills", func(c *Cluster) {
		c.awaitTrainers(20*time.Second, 1)
		c.trainers()[0].shards.uncached, c.standbys()[0].shards.uncached = 1, 1
		c.awaitTrainers(time.Minute, 2)
		c.keepsView(time.Minute)
	})
	onSlowLinks("more shards are slow for another reason", func(c *Cluster) {
		for _, p := range c.running() {
			p.shards.penalty = func(own shard.Range) time.Duration {
				return time.Duration(own.Len()/units) * 4 * time.Second
			}
		}
		c.awaitTrainers(20*time.Second, 1)
		c.awaitTrainers(time.Minute, 2)
		c.keepsView(3 * time.Minute)
	})
}
