package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
	"github.com/dlnode/dlnode/job"
)

// restartInPlace kills a node and restarts it at the same address while it is unreachable, so that packets in flight
// reach the new process.
func (c *Cluster) restartInPlace(id string) *process {
	c.cutFor(150*time.Millisecond, "packets to "+id+" are lost", func(src, dst string) bool { return dst == id })
	c.process(id).kill(killed)
	return c.start(id, 0)
}

func TestCallsForADeadProcessAreRejectedByTheNextOne(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, workloadNamed(t, "stops"), 3)
		o.Faults.FixedPorts = true
		mustRun(t, o, func(c *Cluster) {
			c.begin(3)
			var next *process
			sent, arrived := false, 0
			c.observe(func(p *process, e any) {
				if m, ok := e.(sentMessage); ok && !sent && m.addr == "node-2:7000" && p.id == "node-1" {
					if _, _, ok := proposedView(m.Msg); ok {
						sent = true
						c.after(0, func() { next = c.restartInPlace("node-2") })
					}
				}
				if r, ok := e.(receivedMessage); ok && next != nil && p == next && r.sent <= next.clock.born {
					arrived++
				}
			})
			c.start("node-4", 0)
			c.await(20*time.Second, "a proposal for the dead process reaches the next one", func() bool { return arrived > 0 })
			c.awaitView(4)
			c.advance(3)
		})
	})
}

func TestStreamsForADeadProcessAreRejectedByTheNextOne(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, workloadNamed(t, "plain"), 3)
		o.Faults.FixedPorts = true
		o.Compute = 300 * time.Millisecond // otherwise a ping detects the crash before the stream arrives
		mustRun(t, o, func(c *Cluster) {
			c.begin(3)
			var next *process
			var dead string
			c.observe(func(p *process, e any) {
				cfg, ok := e.(allreduce.GroupConfig)
				if !ok || dead != "" {
					return
				}
				for rank, name := range cfg.Names {
					if rank == cfg.Config.Rank || !strings.HasPrefix(name, "node-2#") || !allreduce.Opens(cfg.Config.Rank, rank, cfg.Config.World) {
						continue
					}
					dead = name
					c.after(0, func() { next = c.restartInPlace("node-2") })
				}
			})
			c.start("node-4", 0)
			c.await(20*time.Second, "a stream for the dead process reaches the next one", func() bool {
				return next != nil && slices.ContainsFunc(next.earlyStreams, func(s *stream) bool { return s.from.cfg.Names[s.peer] == dead })
			})
			c.awaitView(4)
			c.advance(3)
		})
	})
}

// Frames that a process sent before it crashed arrive after the node has restarted. Some are also delivered to a later
// group of the node, which no real network does.
func TestFramesOfADeadProcessDoNoHarm(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, workloadNamed(t, "steep"), 3)
		o.Faults.FixedPorts = true
		o.Algorithm, o.SegmentBytes = allreduce.Ring, 256 // most frames go from each node to its right neighbor
		mustRun(t, o, func(c *Cluster) {
			c.begin(3)
			old := c.process("node-2")
			right := c.neighbor(old, 1)
			g := right.currentGroup()
			c.cutPath(300*time.Millisecond, "node-2", right.id)
			c.cutPath(900*time.Millisecond, "node-2", c.neighbor(old, -1).id) // which detects the death later
			c.await(time.Second, "frames wait in the sockets of node-2", func() bool { return len(old.currentGroup().pipeTo(right).queue) > 1 })
			out := old.currentGroup().pipeTo(right)
			queued := slices.Clone(out.queue)
			old.kill(killed)
			out.queue = queued // nothing in its sockets is lost
			next := c.start("node-2", 0)
			frames := slices.Clone(c.recentFrames)
			before := g.Progress().FramesIn
			c.await(5*time.Second, "frames of the dead process arrive", func() bool { return g.Progress().FramesIn > before })
			if !next.alive {
				c.failf("%s has exited before the frames arrive", next.name())
			}
			c.awaitView(3)
			c.advance(1)
			given := 0
			for _, pkt := range frames {
				if now := next.currentGroup(); now != nil && now.cfg.Config.World > 1 && pkt.fence != now.cfg.Config.Fence && given < 3 {
					given++
					next.handle(func() { now.receive(now.m.Peers()[0], pkt) })
				}
			}
			if given == 0 {
				c.failf("no frame of an earlier group is left")
			}
			c.advance(3)
		})
	})
}

// finalVersion is the version with which a workload ends.
func (w *Workload) finalVersion() uint64 { return uint64(len(w.digests()) - 1) }

// A member is cut off or frozen until the others have finished and exited. It must finish alone.
func TestANodeLeftBehindFinishesAlone(t *testing.T) {
	for _, how := range []string{"cut off", "frozen", "frozen from the start"} {
		for i, w := range workloads(t)[:longtest.Or(2, 5)] {
			t.Run(how+"/"+w.Name, func(t *testing.T) {
				t.Parallel()
				final := w.finalVersion()
				var p *process
				mustRun(t, quietOptions(uint64(i), w, 3), func(c *Cluster) {
					c.begin(1)
					if how != "frozen from the start" {
						c.awaitVersion(final - 3 - uint64(i))
					}
					p = c.running()[i%3]
					if p.slowdown = 500; how == "cut off" {
						c.isolate(p.id)
					} else {
						p.freeze()
					}
					start := c.now
					c.await(10*time.Minute, "the exit of the others", func() bool { return len(c.running()) == 1 })
					if c.running()[0] != p || p.version >= final {
						c.failf("%s is not left behind: it is at version %d of %d", p.id, p.version, final)
					}
					c.run(2 * (c.now - start))
				})
				if !p.exit.Finished {
					t.Errorf("%s: %+v", p.name(), p.exit)
				}
			})
		}
	}
}

// All nodes have the final state. One is killed in the closing all-reduce, before its last checkpoint, and restarts
// after the others have exited.
func TestANodeThatDiesInTheClosingAllReduceFinishes(t *testing.T) {
	for i, w := range workloads(t) {
		t.Run(w.Name, func(t *testing.T) {
			t.Parallel()
			mustRun(t, quietOptions(uint64(i), w, 3), func(c *Cluster) {
				c.begin(1)
				who := c.processes[i%3]
				died := false
				c.observe(func(p *process, e any) {
					if _, op := e.(allreduce.Op); op && p == who && p.state().Next == step.Done {
						died = true
						p.kill([]killMode{killed, powerLoss, diskLost}[i%3])
					}
				})
				c.await(time.Minute, "its death and the exit of the others", func() bool { return died && len(c.running()) == 0 })
				c.start(who.id, 0)
			})
		})
	}
}

// All nodes are killed at once, each at a different version. They resume from their disks, one of which may be lost.
func TestTrainingContinuesAfterAllNodesDie(t *testing.T) {
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("disk-lost=%t", lost), func(t *testing.T) {
			forSeeds(t, 2, func(t *testing.T, seed uint64) {
				mustRun(t, quietOptions(seed, workloads(t)[seed%3], 4), func(c *Cluster) { c.killAllAtOnce(lost) })
			})
		})
	}
}

func (c *Cluster) killAllAtOnce(lost bool) {
	c.begin(6)
	c.cutFor(time.Hour, "all links are cut", func(string, string) bool { return true })
	for i, p := range c.running() {
		p.slowdown = []float64{5, 8, 12, 100}[i]
	}
	all := c.running()
	c.await(time.Minute, "all versions differ", func() bool {
		at := map[uint64]bool{}
		for _, p := range all {
			at[p.version] = true
		}
		return len(at) == len(all) && c.maxVersion() > all[3].version+20
	})
	for i, p := range all {
		how := []killMode{killed, powerLoss, killed, powerLoss}[i]
		if lost && i == 0 {
			how = diskLost // the disk of the node that is ahead
		}
		if !p.alive {
			c.failf("%s has exited already", p.name())
		}
		p.kill(how)
	}
	c.healCuts()
	c.startAll()
	c.awaitView(4)
	if !c.anyRunning(func(p *process) bool { return p.version > 0 }) {
		c.failf("no disk had a checkpoint")
	}
}

// With min_nodes 2, a node that is left alone waits, reports why, and continues when another node joins.
func TestANodeWaitsForMinNodes(t *testing.T) {
	forSeeds(t, 1, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, workloads(t)[seed], 2)
		o.MinNodes = 2
		r := mustRun(t, o, func(c *Cluster) {
			c.begin(5)
			c.process("node-2").kill([]killMode{killed, powerLoss, diskLost}[seed])
			one := c.process("node-1")
			c.run(5 * time.Second)
			at := one.version
			if done, _ := c.measureProgress(2 * time.Minute); done > 0 {
				c.checks.fail("members", "%d versions with one node; min_nodes is 2", done)
			}
			if _, waits := one.host.Node().Views().Status(one.now()); waits != "2 nodes (min_nodes), 1 so far (node-1)" {
				c.failf("it waits for %q", waits)
			}
			c.start("node-3", 0)
			c.await(10*time.Second, "progress with the new node", func() bool { return one.version > at })
		})
		if count(r.Trace, "waiting for 2 nodes (min_nodes), 1 so far") == 0 {
			t.Error("the node does not report what it waits for")
		}
	})
}

// The count of epochs without improvement and the best weights are part of the state. Twice, all nodes are killed while
// that count is in a checkpoint, and two nodes restart.
func TestEarlyStoppingSurvivesRestarts(t *testing.T) {
	w := sharedWorkload(stops, func(j *job.Job) {
		j.Epochs = 60
		j.EarlyStopping = &job.EarlyStopping{Monitor: "val_loss", Patience: 6, MinDelta: 0.05, Mode: "auto", RestoreBest: true}
	})(t)
	c := mustStop(t, quietOptions(80, w, 3), func(c *Cluster) {
		c.startNodes()
		for round := range 2 {
			c.restartWhileCounting(round)
		}
	})
	s := c.processes[len(c.processes)-1].state().Stopping
	if n := c.finishedNodes(); n != 2 || s.Stopped == 0 || s.Stopped >= w.Task.Job.Epochs || s.BestEpoch == s.Stopped {
		t.Fatalf("%d finished; stopped after epoch %d, best %d", n, s.Stopped, s.BestEpoch)
	}
}

func (c *Cluster) restartWhileCounting(round int) {
	waits := map[uint64]int{} // epochs without improvement, by version
	counts := func(p *process) bool {
		s := p.state()
		waits[s.Transition] = s.Stopping.Wait
		return waits[p.disk.durable] > round && s.Stopping.Stopped == 0
	}
	c.await(time.Minute, "a checkpoint with such a count", func() bool { return c.anyRunning(counts) })
	id := c.running()[slices.IndexFunc(c.running(), counts)].id
	c.killAll(nil)
	if p := c.start(id, 0); p.state().Stopping.Wait == 0 {
		c.failf("%s starts without a count", p.name())
	}
	c.start(map[bool]string{true: "node-2", false: "node-1"}[id == "node-1"], 0)
}

func TestAFinishedNodeNeedsNoOthers(t *testing.T) {
	c := mustStop(t, quietOptions(81, workloads(t)[0], 1), func(c *Cluster) {
		c.startNodes()
		c.await(10*time.Minute, "the end", c.allExited)
		c.opt.MinNodes = 2
		c.start("node-1", 3)
	})
	if e := c.processes[1].exit; !e.Finished || e.Err != nil {
		t.Fatalf("%+v", e)
	}
}

// A process is killed between the rename of the final checkpoint and the sync of its directory. The next process loads the
// checkpoint and reports that the run is finished. Then the power fails.
func TestAFinalStateIsDurableBeforeItIsReported(t *testing.T) {
	for _, w := range workloads(t) {
		c := mustStop(t, singleNode(w), func(c *Cluster) {
			p := c.start("node-1", 1)
			renamed := false
			before := p.files.Before
			p.files.Before = func(op memfs.Op) error {
				if renamed && op.Name == "syncdir" {
					p.kill(killed)
					return memfs.ErrKilled
				}
				renamed = renamed || op.Name == "rename" && p.state().Next == step.Done
				return before(op)
			}
			c.await(time.Minute, "its death", c.allExited)
			c.start("node-1", 1)
			c.await(time.Minute, "the end", c.allExited)
			c.checks.durableStates()
		})
		if e := c.processes[1].exit; !e.Finished {
			t.Fatalf("%+v", e)
		}
	}
}
