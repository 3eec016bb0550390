package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
)

// A step of these schedules takes one node 450 ms on average; an all-reduce takes a few milliseconds, or a second on a slow link.
const (
	standbyCompute = 200 * time.Millisecond
	slowRate       = 2000 // bytes per second
)

var (
	standbyWorkload = sharedWorkload(plain, lasting("standby", 450), func(j *job.Job) { j.Checkpoint.EverySteps, j.Checkpoint.Replicas = 8, 2 })
	// unsavedWorkload writes no checkpoint before the end. Those of a faulty node that trains alone would be wrong.
	unsavedWorkload = sharedWorkload(plain, lasting("unsaved", 300), func(j *job.Job) { j.Checkpoint.EverySteps = 0 })
)

func standbyOptions(seed uint64, w *Workload, nodes int) Options {
	o := quietOptions(seed, w, nodes)
	o.Standby, o.Compute, o.StateWait = true, standbyCompute, 10*time.Minute
	o.Large = seed%3 == 2
	return o
}

func (c *Cluster) standbys() []*process {
	return slices.DeleteFunc(c.running(), func(p *process) bool { return !p.onStandby() })
}

func (c *Cluster) trainers() []*process {
	return slices.DeleteFunc(c.running(), func(p *process) bool { return !p.inView() })
}

// awaitTrainers waits until one view has n nodes, and all others are on standby.
func (c *Cluster) awaitTrainers(bound time.Duration, n int) {
	c.await(bound, fmt.Sprintf("%d nodes train, and the others are on standby", n), func() bool { return c.inOneView() && len(c.trainers()) == n })
}

// beginAlone starts the nodes on slow links, and returns the one that trains when the others are on standby.
func (c *Cluster) beginAlone() *process {
	for i := range c.opt.Nodes {
		c.slowLink(fmt.Sprintf("node-%d", i+1), slowRate)
	}
	c.begin(1)
	c.awaitTrainers(20*time.Second, 1)
	return c.trainers()[0]
}

// awaitCopy waits until a node on standby has a newer state.
func (c *Cluster) awaitCopy(p *process) {
	had := p.version
	c.await(2*time.Minute, "a newer state on "+p.id, func() bool { return p.version > had })
}

// keepsView runs the cluster for some time, in which no node may start a view.
func (c *Cluster) keepsView(d time.Duration) {
	p := c.trainers()[0]
	generation := p.generation
	c.run(d)
	for _, o := range c.running() {
		if o.generation > generation || !p.inView() {
			c.failf("the view of generation %d has ended: %s", generation, c.status())
		}
	}
}

func TestASlowLinkSendsNodesToStandbyAndAllGetTheFinalModel(t *testing.T) {
	forSeeds(t, 6, func(t *testing.T, seed uint64) {
		nodes := 2 + int(seed%3)
		o := standbyOptions(seed, standbyWorkload(t), nodes)
		o.NoFailures = true
		r := mustRun(t, o, func(c *Cluster) {
			p := c.beginAlone()
			c.keepsView(5 * time.Second)
			if done, _ := c.measureProgress(30 * time.Second); done < 60 {
				c.failf("%d steps in 30 s; one node alone makes 66", done)
			}
			if s := p.host.Node().Speedup(); s == nil || s.Bound != "network" || s.Standby != nodes-1 || s.Factor < 0.5 || s.Sync == "" {
				c.failf("%s reports %+v", p.name(), s)
			}
			if lost := p.host.Counters().NodesLost; lost > 0 {
				c.failf("%s counts %d nodes as lost", p.name(), lost)
			}
		})
		if r.Finished != nodes {
			t.Errorf("%d of %d nodes have the final state", r.Finished, nodes)
		}
		if count(r.Trace, "standby: standby for node-") < nodes || count(r.Trace, "using all nodes would pay off with a network") == 0 {
			t.Errorf("the log does not say why nodes are on standby, and what would let them train")
		}
	})
}

func TestNodesWithFastLinksTrainWithoutTheSlowOne(t *testing.T) {
	forSeeds(t, 3, func(t *testing.T, seed uint64) {
		mustRun(t, standbyOptions(seed, standbyWorkload(t), 3), func(c *Cluster) {
			c.slowLink("node-1", slowRate)
			c.startNodes()
			c.process("node-1").slowdown = 3
			c.awaitView(3)
			c.await(time.Minute, "two nodes train without node-1", func() bool {
				return c.inOneView() && len(c.trainers()) == 2 && c.process("node-1").onStandby()
			})
			c.keepsView(20 * time.Second)
		})
	})
}

func TestFastLinksAndTheFlagKeepAllNodesTraining(t *testing.T) {
	for name, slow := range map[string]bool{"fast links": false, "no standby": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mustRun(t, standbyOptions(1, workloadNamed(t, "plain"), 2), func(c *Cluster) {
				c.start("node-1", 2)
				if slow {
					c.opt.Standby = false // of the second node only, which is not the coordinator
					c.slowLink("node-2", slowRate)
				}
				c.start("node-2", 2)
				c.awaitView(2)
				c.keepsView(12 * time.Second)
			})
		})
	}
}

func TestANodeOnStandbyTakesOverFromItsRecentState(t *testing.T) {
	forSeeds(t, 9, func(t *testing.T, seed uint64) {
		nodes := 2 + int(seed%2)
		r := mustRun(t, standbyOptions(seed, standbyWorkload(t), nodes), func(c *Cluster) {
			p := c.beginAlone()
			c.awaitCopy(c.standbys()[0])
			c.run(c.between(0, 10*time.Second))
			var newest uint64
			for _, o := range c.standbys() {
				newest = max(newest, o.version)
			}
			p.kill([]killMode{diskLost, killed}[seed/2%2])
			c.await(5*time.Second, "a node takes over", func() bool { return len(c.trainers()) == nodes-1 })
			if count(c.trace.lines, "no training node is left") != nodes-1 {
				c.failf("not all nodes say why they take over")
			}
			for _, o := range c.running() {
				if lost := o.host.Counters().NodesLost; lost != 1 {
					c.failf("%s counts %d nodes as lost", o.name(), lost)
				}
			}
			c.await(10*time.Second, "a step from the newest state", func() bool {
				return !c.anyRunning(func(o *process) bool { return o.version <= newest })
			})
		})
		if r.Finished < nodes-1 {
			t.Errorf("%d nodes have the final state", r.Finished)
		}
	})
}

func TestEachNodeReportsTheLossOfANodeOnStandbyOnce(t *testing.T) {
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		r := mustRun(t, standbyOptions(seed, standbyWorkload(t), 3), func(c *Cluster) {
			trainer := c.beginAlone()
			c.awaitCopy(c.standbys()[0])
			victim := c.standbys()[0]
			victim.kill(diskLost)
			c.await(time.Minute, "both nodes report the loss", func() bool {
				return count(c.trace.lines, victim.id+" lost: it was on standby") == 2
			})
			if lost := trainer.host.Node().Views().Lost(); len(lost) != 1 || lost[0].ID != victim.id {
				c.failf("the lost nodes are %v", lost)
			}
		})
		if n := count(r.Trace, "it was on standby"); n != 2 { // the exits at the end of the run are no losses
			t.Errorf("%d reports of a loss on standby, want 2", n)
		}
	})
}

func TestNodesReturnOnceWhenTheirLinksRecover(t *testing.T) {
	forSeeds(t, 6, func(t *testing.T, seed uint64) {
		nodes := 2 + int(seed%2)
		r := mustRun(t, standbyOptions(seed, standbyWorkload(t), nodes), func(c *Cluster) {
			c.beginAlone()
			clear(c.linkRates)
			c.awaitTrainers(time.Minute, nodes)
			c.keepsView(30 * time.Second)
		})
		if n := count(r.Trace, "returns from standby: a step is estimated to take"); n != nodes-1 {
			t.Errorf("%d returns of %d nodes", n, nodes-1)
		}
	})
}

func TestAFasterNodeOnStandbyReplacesALoadedOne(t *testing.T) {
	forSeeds(t, 3, func(t *testing.T, seed uint64) {
		mustRun(t, standbyOptions(seed, standbyWorkload(t), 2), func(c *Cluster) {
			p := c.beginAlone()
			p.slowdown = 5
			c.await(2*time.Minute, "the other node trains alone", func() bool { return p.onStandby() && c.inOneView() })
			c.keepsView(30 * time.Second)
		})
	})
}

// A node computes twice as fast when it trains alone, as if the two shared a processor; or no faster.
func TestATrialAloneDecidesACloseCase(t *testing.T) {
	for trainers, contention := range map[int]float64{1: 2, 2: 1} {
		t.Run(fmt.Sprint(trainers), func(t *testing.T) {
			t.Parallel()
			r := mustRun(t, standbyOptions(5, standbyWorkload(t), 2), func(c *Cluster) {
				c.slowLink("node-2", 15000/contention)
				c.observe(func(p *process, e any) {
					if group, is := e.(allreduce.GroupConfig); is {
						p.slowdown = []float64{1, contention}[group.Config.World-1]
					}
				})
				c.begin(1)
				c.awaitTrainers(30*time.Second, 1)
				c.run(20 * time.Second)
				c.awaitTrainers(0, trainers)
			})
			if count(r.Trace, "close enough to try") == 0 || count(r.Trace, "ms before") != trainers-1 {
				t.Errorf("no trial, or not %d returns from it:\n%s", trainers-1, strings.Join(slices.DeleteFunc(r.Trace, func(line string) bool {
					return !strings.Contains(line, "standby: ")
				}), "\n"))
			}
		})
	}
}

// The link looks fast to a node that copies the state, and is slow in the all-reduce: each return is a mistake.
func TestReturnsThatFailBecomeRare(t *testing.T) {
	t.Parallel()
	o := standbyOptions(1, longWorkload(t), 2)
	r := mustRun(t, o, func(c *Cluster) {
		c.beginAlone()
		c.observe(func(p *process, e any) {
			if f, is := e.(view.Fact); is && p.stoodBy {
				clear(c.linkRates)
				if !f.Standby {
					c.linkRates[p.id] = linkRate{slowRate, slowRate}
				}
			}
		})
		c.run(200 * time.Second)
	})
	if n := count(r.Trace, "returns from standby"); n < 1 || n > 4 {
		t.Errorf("%d returns in 200 s, want 1 to 4: at most two of each node", n)
	}
}

func TestNodesOnStandbyCountForMinNodes(t *testing.T) {
	forSeeds(t, 3, func(t *testing.T, seed uint64) {
		o := standbyOptions(seed, standbyWorkload(t), 3)
		o.MinNodes = 3
		mustRun(t, o, func(c *Cluster) {
			p := c.beginAlone()
			c.advance(10)
			gone := c.standbys()[0]
			gone.kill(killed)
			c.await(10*time.Second, "training waits", func() bool { return !p.inView() })
			if done, _ := c.measureProgress(5 * time.Second); done > 0 {
				c.failf("%d steps with two nodes", done)
			}
			c.start(gone.id, 3)
			c.advance(3)
		})
	})
}

func TestLagAndTrafficOfStandbyAreBounded(t *testing.T) {
	forSeeds(t, 4, checkLagAndTrafficOfStandby)
}

func checkLagAndTrafficOfStandby(t *testing.T, seed uint64) {
	mustRun(t, standbyOptions(seed, longWorkload(t), 3), func(c *Cluster) {
		trainer := c.beginAlone()
		committedAt, elements := map[uint64]time.Duration{}, uint64(0)
		c.observe(func(p *process, e any) {
			switch e := e.(type) {
			case replica.Committed:
				committedAt[e.Version] = c.now
			case wire.FollowRequest:
				if !p.onStandby() { // the steps vary so much that a node may return, for which it needs log entries
					return
				}
				elements += e.Hi - e.Lo
				if !e.State {
					c.failf("%s asks for log entries", p.name())
				}
			}
		})
		for _, p := range c.standbys() {
			c.awaitCopy(p)
		}
		elements = 0
		const watched = 180 * time.Second
		for range watched / time.Second {
			c.run(time.Second)
			for _, f := range trainer.host.Node().Views().Standbys() {
				at, known := committedAt[f.Transition]
				lag, shown := (c.now - at).Seconds(), float64(f.Reserve.Lag)
				if known && (lag < shown-1 || lag > shown+3 || lag > float64(f.Reserve.MaxLag)+5) {
					c.failf("%s lags by %.1f s, and reports %+v", f.ID, lag, f.Reserve)
				}
			}
		}
		if share := 4 * float64(elements) / slowRate / watched.Seconds(); share == 0 || share > 0.05 {
			c.failf("copies take %.3f of the link's time", share)
		}
	})
}

func TestANodeOnStandbyWritesMissingCheckpointReplicas(t *testing.T) {
	t.Parallel()
	mustRun(t, standbyOptions(3, standbyWorkload(t), 2), func(c *Cluster) {
		c.beginAlone()
		p := c.standbys()[0]
		c.awaitCopy(p)
		c.await(time.Second, "the copied state is on disk", func() bool { return p.disk.durable == p.version })
	})
}

func TestANodeOnStandbyFindsAWrongGradientOfALoneNode(t *testing.T) {
	forSeeds(t, 6, func(t *testing.T, seed uint64) {
		single := seed%2 == 0
		r := mustRun(t, standbyOptions(seed, unsavedWorkload(t), 3), func(c *Cluster) {
			p := c.beginAlone()
			for _, o := range c.standbys() {
				c.awaitCopy(o)
			}
			f := &bitFlip{node: p, what: "a gradient", at: p.version, gradient: true, single: single, element: 3, bit: 20}
			c.checks.flipped = f
			c.await(3*time.Minute, "the rollback", f.hasRecovered)
			c.await(time.Minute, "a step after it", func() bool { return c.anyRunning(func(o *process) bool { return o.recovered }) })
			if !single && (p.exit == nil || !strings.Contains(p.exit.Err.Error(), "was expelled")) {
				c.failf("%s is not expelled", p.name())
			}
		})
		if count(r.Trace, "which trains alone, computed the gradient") == 0 || r.Finished != 3 {
			t.Errorf("no spot check has failed, or only %d nodes have the final state", r.Finished)
		}
		first := slices.IndexFunc(r.Trace, func(line string) bool { return strings.Contains(line, "rolled back from") })
		if strings.Contains(r.Trace[first], "to step 0,") {
			t.Errorf("the node on standby has discarded the state that it had copied: %s", r.Trace[first])
		}
	})
}

func TestAFaultyNodeOnStandbyDoesNoHarm(t *testing.T) {
	t.Parallel()
	r := mustRun(t, standbyOptions(4, unsavedWorkload(t), 2), func(c *Cluster) {
		c.beginAlone()
		p := c.standbys()[0]
		c.checks.flipped = &bitFlip{node: p, what: "a gradient", gradient: true, single: true, element: 3, bit: 20}
		c.await(time.Minute, "the exit of the faulty node", func() bool { return p.exit != nil })
	})
	if count(r.Trace, "twice, with different results") == 0 || count(r.Trace, "rolled back") > 0 || r.Finished != 2 {
		t.Errorf("the node has not found its own fault, or the run was rolled back; %d nodes have the final state", r.Finished)
	}
}

func TestALoneNodeThatHangsIsReplacedByAStandby(t *testing.T) {
	t.Parallel()
	mustRun(t, standbyOptions(1, standbyWorkload(t), 2), func(c *Cluster) {
		c.checks.expectedError = "it is waiting for a disk; exiting so that the standby nodes can take over"
		p := c.beginAlone()
		p.hangNext = true
		c.await(20*time.Second, "the exit of the hanging node", func() bool { return !p.alive })
		c.awaitTrainers(5*time.Second, 1)
	})
}

// Both runs start with the same short rounds, which the link slows down. Only in the longer run do they grow.
func TestFutureRoundsDecideWhichNodesTrain(t *testing.T) {
	longtest.Only(t)
	for epochs, trainers := range map[int]int{16: 1, 1000: 2} {
		t.Run(fmt.Sprint(epochs), func(t *testing.T) {
			t.Parallel()
			w, err := newWorkload(plain, func(j *job.Job) {
				j.Name, j.Epochs, j.Checkpoint.EverySteps = fmt.Sprint("rounds-", epochs), epochs, 0
				j.Sync = &job.Sync{VirtualWorkers: 6, LocalSteps: 100}
			})
			if err != nil {
				t.Fatal(err)
			}
			mustRun(t, standbyOptions(1, w, 2), func(c *Cluster) {
				c.slowLink("node-2", 3*slowRate)
				c.begin(1)
				c.awaitTrainers(8*time.Second, trainers)
				if trainers == 2 {
					c.keepsView(10 * time.Second)
				}
			})
		})
	}
}

func TestNodesOnStandbyTakeTurnsAndPredictTheirFirstCopy(t *testing.T) {
	t.Parallel()
	mustRun(t, standbyOptions(1, longWorkload(t), 4), func(c *Cluster) {
		c.beginAlone()
		predicted, had := map[*process]float32{}, map[*process]uint64{}
		for _, p := range c.standbys() {
			predicted[p], had[p] = p.host.Node().Views().Fact().Reserve.MaxLag, p.version
		}
		c.await(time.Minute, "a copy on each node", func() bool {
			copying, pending := 0, 0
			for _, p := range c.standbys() {
				if p.pieceRequests > 0 {
					copying++
				}
				if p.version == had[p] {
					pending++
					if lag := p.host.Node().Views().Fact().Reserve.Lag; lag > predicted[p] {
						c.failf("%s lags by %.1f s, and has announced %.1f s at most", p.name(), lag, predicted[p])
					}
				}
			}
			if copying > 1 {
				c.failf("%d nodes copy at the same time", copying)
			}
			return pending == 0
		})
	})
}

func TestTheLastMemberHandsItsStateOverBeforeItLeaves(t *testing.T) {
	forSeeds(t, 6, func(t *testing.T, seed uint64) {
		mustRun(t, standbyOptions(seed, standbyWorkload(t), 2+int(seed%2)), func(c *Cluster) {
			p := c.beginAlone()
			c.run(c.between(2*time.Second, 10*time.Second))
			if seed%3 == 0 {
				c.opt.Compute = 15 * time.Second
				slow := p.version + 2
				c.await(2*time.Minute, "a slow step", func() bool { return p.version >= slow })
			}
			had := p.version
			if seed%3 == 0 && c.anyRunning(func(o *process) bool { return o != p && (o.version >= had || !o.onStandby()) }) {
				c.failf("there is nothing to hand over: %s", c.status())
			}
			p.leave()
			c.await(10*time.Second, "its exit", func() bool { return !p.alive })
			if !c.anyRunning(func(o *process) bool { return o.version >= had }) {
				c.failf("version %d has left with %s", had, p.name())
			}
			c.opt.Compute = standbyCompute // the node rejoins after two steps, and two slow ones may exceed the time limit
			c.run(3 * time.Second)
			if count(c.trace.lines, "lost: ") > 0 {
				c.failf("a node that has left is reported as lost")
			}
		})
	})
}

func TestAHandoverEndsInTimeForACheckpoint(t *testing.T) {
	t.Parallel()
	mustRun(t, standbyOptions(1, standbyWorkload(t), 2), func(c *Cluster) {
		p := c.beginAlone()
		c.slowLink(p.id, slowRate/100)
		p.leave()
		c.await(22*time.Second, "its exit", func() bool { return !p.alive })
		if p.exit.Err != nil || p.disk.durable != p.version {
			c.failf("%s ends at version %d with %v, and has written %d", p.name(), p.version, p.exit.Err, p.disk.durable)
		}
		clear(c.linkRates)
	})
}
