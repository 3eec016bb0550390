package sim

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

func TestSurvivorsWithoutRoomForABatchSaveAndWait(t *testing.T) {
	t.Parallel()
	o := quietOptions(1, exchangeWorkload(t), 3)
	o.ShortOfMemory, o.MinNodes = true, 3
	r := mustRun(t, o, func(c *Cluster) {
		c.begin(2)
		saved := map[*process]uint64{}
		c.observe(func(p *process, e any) {
			if s, ok := e.(*checkpoint.Snapshot); ok {
				saved[p] = s.Transition
			}
		})
		c.running()[0].kill(killed)
		c.run(20 * time.Second)
		for _, p := range c.running() {
			if version := p.state().Transition; p.inView() || saved[p] != version {
				t.Errorf("%s has saved version %d of %d; it trains: %t", p.id, saved[p], version, p.inView())
			}
		}
		c.startLate("late")
		c.awaitView(3)
	})
	if count(r.Trace, "with memory for 4 of the 6 microbatches of a batch") == 0 {
		t.Errorf("no node says why it waits\n%s", tail(r.Trace, 60))
	}
}

func TestANodeWithoutRoomCallsTheNodesOnStandby(t *testing.T) {
	t.Parallel()
	o := standbyOptions(1, longExchangeWorkload(t), 2)
	o.Compute = 20 * time.Millisecond
	o.Faults.MinDelay, o.Faults.MaxDelay = 30*time.Millisecond, 30*time.Millisecond
	mustRun(t, o, func(c *Cluster) {
		c.begin(1)
		c.awaitTrainers(30*time.Second, 1)
		trainer := c.trainers()[0]
		c.opt.ShortOfMemory, c.opt.MinNodes = true, 2
		small := c.startLate("small")
		c.await(time.Minute, "the small node trains", small.inView)
		c.advance(2)
		if len(c.standbys()) != 1 {
			t.Fatal("no node is on standby")
		}
		trainer.kill(killed)
		c.advance(3)
		c.opt.Faults.MinDelay, c.opt.Faults.MaxDelay = 0, time.Millisecond // so that the run ends in time
	})
}

// The flags -from, -seeds and -seed select the schedules, as for TestSeeds.
func TestNodesThatAreShortOfMemorySurviveRandomFaults(t *testing.T) {
	t.Parallel()
	traced := tracedWorkload(t, testjobs.Traced{Coupled: true, Epochs: 8})
	loads := []*Workload{exchangeWorkload(t), shardedExchanges(t), traced}
	draw := func(seed uint64) Options {
		o := Draw(seed, loads)
		if o.Nodes > 2 && o.MaxPause == 0 && o.Faults.Weights["kill-all"] > 0 {
			o.ShortOfMemory, o.MinNodes = true, max(o.MinNodes, 2)
		}
		return o
	}
	if *seed >= 0 {
		runOne(t, draw(uint64(*seed)))
		return
	}
	onAllCores(*seeds/4, func(i int) (more bool) {
		if o := draw(uint64(*from + i)); o.ShortOfMemory {
			if r := Run(o); r.Failure != nil {
				t.Errorf("seed %d: %s", r.Seed, r.Failure)
			}
		}
		return true
	})
}
