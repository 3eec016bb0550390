package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// Node A has committed a step and is killed while its right neighbor B has half of the result. No other node can have
// the whole result, so the others compute the step again, to the same bits.
func TestAStepThatOnlyADeadNodeCommittedIsRepeated(t *testing.T) {
	for _, how := range []killMode{killed, powerLoss} {
		t.Run(string(how), func(t *testing.T) {
			forSeeds(t, 3, func(t *testing.T, seed uint64) {
				w := workloads(t)[seed%3]
				o := quietOptions(seed, w, 4)
				o.Algorithm, o.SegmentBytes = allreduce.Ring, 256 // a ring sends results to the left neighbor only
				mustRun(t, o, func(c *Cluster) { c.killAfterCommit(int(seed)%4, how) })
			})
		})
	}
}

func (c *Cluster) killAfterCommit(who int, how killMode) {
	c.begin(4)
	a := c.processes[who]
	b := c.neighbor(a, -1)
	_, rankB := b.host.Node().View()
	var seq, before uint64
	sent, all, finished, segments := 0, 0, map[uint64]int{}, 0 // all: frames sent in the op before
	c.observe(func(p *process, e any) {
		f, ok := e.(allreduce.Frame)
		switch {
		case !ok || f.Kind != allreduce.Gather:
		case p == b && int(f.Chunk) == rankB:
			finished[f.Seq]++
		case p == a && f.Seq > seq:
			segments, seq, before, all, sent = finished[f.Seq-1], f.Seq, a.version, sent, 1
		case p == a:
			sent++
		}
	})
	queued := func() (n int) {
		for _, pkt := range a.currentGroup().pipeTo(b).queue {
			if f := parse(c, pkt.raw); f.Kind == allreduce.Gather && f.Seq == seq {
				n++
			}
		}
		return n
	}
	c.await(time.Minute, "B has sent its own part and received half of the others", func() bool {
		return segments > 0 && sent > queued() && sent-queued() < all && finished[seq] == segments && a.version == before && len(a.currentGroup().pipeTo(b).queue) < 2
	})
	c.cutPath(300*time.Millisecond, a.id, b.id)
	died := false
	c.observe(func(p *process, e any) {
		done, ok := e.(replica.Committed)
		if !ok || p != a || died {
			return
		}
		died = true
		if n := queued(); n == 0 || n >= sent || done.Version != before+1 || b.version > before {
			c.failf("A completes version %d, B has %d of %d frames and is at %d", done.Version, sent-n, sent, b.version)
		}
		a.kill(how)
	})
	c.await(10*time.Second, "A commits", func() bool { return died })
	c.advance(2)
	c.startAll()
}

// Both ends of a cut link consider themselves the coordinator. At the same time they propose views of one generation that
// share members. One of the two views wins on all nodes.
func TestOneOfTwoCoordinatorsWins(t *testing.T) {
	forSeeds(t, 3, func(t *testing.T, seed uint64) {
		o := quietOptions(1+seed, longWorkload(t), 4+int(seed%3))
		o.Compute = 100 * time.Millisecond
		o.Algorithm = allreduce.Direct
		o.Faults.MinDelay, o.Faults.MaxDelay = 30*time.Millisecond, 34*time.Millisecond // so that neither view change is over before the other begins
		o.EndBound *= 2
		mustRun(t, o, func(c *Cluster) {
			c.begin(3)
			two := c.observeTwoProposals()
			v := c.processes[0].view()
			first := c.process(v.Proposer.ID)
			c.cutLink(time.Hour, first.id, c.neighbor(first, 1).id)
			c.await(30*time.Second, "two proposals of one generation to one member", func() bool { return *two != "" })
			c.trace.logf(c.now, "test", "%s", *two)
			c.advance(5)
		})
	})
}

// observeTwoProposals watches for proposals of one generation that two nodes send to the same member within 250 ms.
func (c *Cluster) observeTwoProposals() *string {
	type offer struct {
		by   *process
		last time.Duration
		to   map[string]bool
	}
	offers := map[uint64]map[view.Name]*offer{}
	what := new(string)
	c.observe(func(p *process, e any) {
		m, ok := e.(sentMessage)
		if !ok {
			return
		}
		generation, name, ok := proposedView(m.Msg)
		if !ok {
			return
		}
		all := offers[generation]
		if all == nil {
			all = map[view.Name]*offer{}
			offers[generation] = all
		}
		mine := all[name]
		if mine == nil {
			mine = &offer{by: p, to: map[string]bool{}}
			all[name] = mine
		}
		mine.last = c.now
		mine.to[m.addr] = true
		for other, o := range all {
			if other != name && o.by != p && c.now-o.last < 250*time.Millisecond && o.to[m.addr] {
				*what = fmt.Sprintf("%s and %s both propose generation %d to %s", p.name(), o.by.name(), generation, m.addr)
			}
		}
	})
	return what
}

// Packets between two nodes are lost for a minute, in one direction or both, while both nodes reach the others. Training
// pauses for 15 seconds at most.
func TestTrainingContinuesWithABrokenLink(t *testing.T) {
	longtest.Only(t)
	test := func(name string, nodes int, seed uint64, cut func(*Cluster)) {
		t.Run(fmt.Sprintf("%s/nodes=%d/seed=%d", name, nodes, seed), func(t *testing.T) {
			t.Parallel()
			o := quietOptions(seed, longWorkload(t), nodes)
			o.Compute = 250 * time.Millisecond
			mustRun(t, o, func(c *Cluster) {
				c.begin(3)
				cut(c)
				done, longest := c.measureProgress(time.Minute)
				if t.Logf("%d versions, %s without one", done, longest); longest > 15*time.Second || done < 40 {
					c.failf("%d versions in a minute, none for %s; %s", done, longest, c.status())
				}
			})
		})
	}
	for i, l := range [][2]int{{1, 2}, {2, 1}, {2, 3}, {3, 2}, {1, 3}, {3, 1}} {
		from, to := fmt.Sprint("node-", l[0]), fmt.Sprint("node-", l[1])
		for nodes := 3; nodes <= 4; nodes++ {
			test(from+" to "+to, nodes, uint64(nodes), func(c *Cluster) { c.cutPath(time.Minute, from, to) })
		}
		test("both directions", 3+i%3, uint64(i), func(c *Cluster) { c.cutLink(time.Hour, "node-1", "node-2") })
	}
}

// The link between two nodes is never repaired, while both reach the others. All but one of the two finish.
func TestABrokenLinkCostsOneNodeAtMost(t *testing.T) {
	forSeeds(t, 8, func(t *testing.T, seed uint64) {
		c := mustStop(t, quietOptions(seed, workloads(t)[0], 4), func(c *Cluster) {
			c.begin(10)
			c.cutLink(time.Hour, "node-2", "node-3")
		})
		if n := c.finishedNodes(); n < 3 {
			t.Fatalf("%d of 4 finished", n)
		}
	})
}

// One side of a partition has had many more views than the other, and its state is far behind or far ahead. After the partition
// heals, all nodes train together.
func TestALongPartitionHeals(t *testing.T) {
	for _, w := range []struct {
		name           string
		inside, beyond float64 // slowdown of the nodes on each side
	}{{"behind", 40, 3}, {"ahead", 1, 40}} {
		t.Run(w.name, func(t *testing.T) {
			forSeeds(t, 1, func(t *testing.T, seed uint64) {
				o := quietOptions(seed, longWorkload(t), 5)
				o.Faults.CopyInView = true // node-5 joins at once, eleven times
				mustRun(t, o, func(c *Cluster) { c.separateLong(w.inside, w.beyond) })
			})
		})
	}
}

func (c *Cluster) separateLong(inside, beyond float64) {
	c.begin(3)
	c.isolate("node-4", "node-5")
	for _, p := range c.running() {
		p.slowdown = beyond
	}
	four, one := c.process("node-4"), c.process("node-1")
	four.slowdown = inside
	c.process("node-5").slowdown = inside
	inView := func(n int) func() bool {
		return func() bool { v := four.view(); return v != nil && v.World() == n }
	}
	for range 11 {
		c.await(time.Minute, "node-4 alone", func() bool {
			if p := c.process("node-5"); p != nil && inView(2)() {
				p.kill(killed)
			}
			return inView(1)()
		})
		c.start("node-5", 0).slowdown = inside
		c.await(time.Minute, "node-4 and node-5", inView(2))
	}
	c.process("node-5").kill(killed)
	c.await(time.Minute, "node-4 alone", inView(1))
	c.run(2 * time.Second)
	if int64(four.generation-one.generation) < 20 {
		c.failf("generation %d is not far ahead of %d", four.generation, one.generation)
	}
	if d := int64(four.version) - int64(one.version); inside > beyond && d > -30 || inside < beyond && d < 30 {
		c.failf("version %d is not far from %d", four.version, one.version)
	}
	for _, p := range c.running() {
		p.slowdown = 1
	}
	c.healCuts()
	c.awaitView(4)
	c.advance(2)
}

// During a partition, one side completes the evaluation of an epoch, and the other stops before it. Then the partition heals,
// or the side that is ahead is killed, with or without its disks.
func TestBothSidesOfAPartitionEvaluateIdentically(t *testing.T) {
	for _, then := range []string{"healed", string(killed), string(diskLost)} {
		t.Run(then, func(t *testing.T) {
			forSeeds(t, 2, func(t *testing.T, seed uint64) {
				mustRun(t, quietOptions(seed, workloadNamed(t, "stops"), 4), func(c *Cluster) { c.evaluateOnOneSide(seed, killMode(then)) })
			})
		})
	}
}

func (c *Cluster) evaluateOnOneSide(seed uint64, then killMode) {
	c.begin(2)
	epoch := uint64(2 + seed)
	ahead, behind := []string{"node-1", "node-2"}, []string{"node-3", "node-4"}
	if seed%2 == 1 {
		ahead, behind = behind, ahead
	}
	at, before := uint64(0), 0
	c.observe(func(p *process, e any) {
		a, ok := e.(*step.Attempt)
		if !ok || a.Kind != step.Evaluate || at > 0 || a.Step < epoch*c.workload.Task.StepsPerEpoch() {
			return
		}
		if before++; before == 4 { // all have started it, and no node has the result
			at = a.Transition
			c.isolate(ahead...)
			for _, id := range behind {
				c.process(id).freeze()
			}
		}
	})
	isAhead := func(id string) bool { p := c.process(id); return p.version > at+1 }
	c.await(30*time.Second, "one side completes the evaluation", func() bool { return at > 0 && isAhead(ahead[0]) && isAhead(ahead[1]) })
	for _, id := range behind {
		if s := c.process(id).state(); s.Transition != at || s.Next != step.Evaluate {
			c.failf("%s is at version %d with %s next, not before the evaluation at %d", id, s.Transition, s.Next, at)
		}
	}
	for _, id := range ahead {
		if then != "healed" {
			c.process(id).kill(then)
		}
	}
	for _, id := range behind {
		c.process(id).thaw()
	}
	c.healCuts()
	if then != "healed" {
		c.await(time.Minute, "the other side completes it too", func() bool { return c.process(behind[0]).version > at })
	}
	c.startAll()
	c.awaitView(4)
}
