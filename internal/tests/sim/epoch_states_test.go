package sim

import (
	"testing"
	"time"
)

// These are the schedules of TestSeeds with a reader of epoch states. They take the same flags -from and -seeds.
func TestNoFailureHidesAnEpochFromItsReader(t *testing.T) {
	ws := workloads(t)
	onAllCores(*seeds, func(i int) (more bool) {
		o := Draw(uint64(*from+i), ws)
		o.EpochReader = 100 * time.Millisecond
		if o.MaxPause > 0 {
			o.MaxPause += 2 * o.EpochReader
		}
		if r := Run(o); r.Failure != nil {
			t.Errorf("seed %d, %s\n%s", r.Seed, r.Failure, tail(rerunTraced(o).Trace, *traceLines))
		}
		return true
	})
}

// awaitReader starts a cluster whose reader takes nothing, and lets it wait far beyond all time limits of a step.
func (c *Cluster) awaitReader() {
	c.reader.paused = true
	c.begin(1)
	c.run(3 * time.Minute)
}

func TestNodesThatWaitForTheReaderAreNotHung(t *testing.T) {
	t.Parallel()
	o := quietOptions(1, mediumWorkload(t), 3)
	o.EpochReader = 100 * time.Millisecond
	r := mustRun(t, o, func(c *Cluster) {
		c.awaitReader()
		c.reader.paused = false
		c.advance(3)
		for _, p := range c.running() {
			views, phases := p.host.Counters().Views, p.host.Node().Phases()
			if views != 1 || phases.Compute+phases.Reduce+phases.Update > time.Minute {
				c.failf("%s has had %d views, and its steps took %+v", p.name(), views, phases)
			}
		}
	})
	if count(r.Trace, "no progress") > 0 {
		t.Error("a node was reported as stuck")
	}
}

func TestNodesThatWaitForTheReaderSaveAndLeaveAtOnce(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		o := quietOptions(1, mediumWorkload(t), nodes)
		o.EpochReader = 100 * time.Millisecond
		mustStop(t, o, func(c *Cluster) {
			c.awaitReader()
			all, version := c.running(), c.maxVersion()
			for _, p := range all {
				p.leave()
			}
			c.await(time.Second, "the exit of all nodes", c.allExited)
			if saved := all[0].disk.durable; saved != version {
				c.failf("version %d is saved, want %d", saved, version)
			}
		})
	}
}
