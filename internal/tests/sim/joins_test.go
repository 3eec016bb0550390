package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
)

// stepTime is about the time of a step in the schedules of joins.
const stepTime = 100 * time.Millisecond

func joinOptions(t testing.TB, seed uint64) Options {
	o := quietOptions(seed, wideWorkload(t), 3)
	o.Compute, o.EndBound = stepTime, 5*time.Minute
	o.Faults.Donors = replica.DonorLimits{PieceElements: 250}
	return o
}

// startLate starts a node that waits until it has found the others.
func (c *Cluster) startLate(id string) *process { return c.start(id, c.opt.Nodes+1) }

// served is what donors have sent.
type served struct {
	pieces int // of a state or log entries, while the others train
	states int // to members of a view, while the others wait
	donor  *process
}

func (c *Cluster) countServed() *served {
	s := &served{}
	c.observe(func(p *process, e any) {
		switch e := e.(type) {
		case pieceServed:
			s.pieces++
			if e.state {
				s.donor = p
			}
		case stateServed:
			s.states++
		}
	})
	return s
}

// Copying the state takes as long as dozens of steps, and a log entry up to half a step. The others continue meanwhile,
// and wait for less than a step when they admit the node. A node that copies in its first view stops them for the whole copy.
func TestAJoinCostsTheOthersAtMostOneStep(t *testing.T) {
	longtest.Only(t)
	forSeeds(t, 3, func(t *testing.T, seed uint64) {
		o := joinOptions(t, seed)
		o.Faults.StatePiece = 3 * stepTime    // for each of some 25 pieces
		o.Faults.Transfer = 8 * stepTime / 20 // a log entry has nine pieces, of up to a twentieth of a step each
		usual, pause := joinPause(t, o)
		t.Logf("longest time without a completed step: %s, and %s while a node joins", usual, pause)
		if pause > 2*usual+linger { // a step, an interrupted one, and the end of the old group
			t.Errorf("no step is completed for %s while a node joins; usually that takes up to %s", pause, usual)
		}
	})
	o := joinOptions(t, 99)
	o.Faults.CopyInView, o.Faults.StatePiece = true, stepTime
	if _, pause := joinPause(t, o); pause < 5*stepTime {
		t.Errorf("a copy in a view takes as long as a dozen steps, but the others wait only %s", pause)
	}
}

// joinPause returns the longest times without a completed step: before a node joins, and while it does.
func joinPause(t *testing.T, o Options) (usual, pause time.Duration) {
	mustRun(t, o, func(c *Cluster) {
		c.begin(2)
		_, usual = c.measureProgress(20 * stepTime)
		start := c.maxVersion()
		late := c.startLate("late")
		at, since := c.maxVersion(), c.now
		watch := func() {
			if now := c.maxVersion(); now > at {
				pause, at, since = max(pause, c.now-since), now, c.now
			}
		}
		c.await(time.Minute, "the joining node trains with the others", func() bool {
			watch()
			return late.inView() && c.inOneView() && late.version == at && late.currentGroup() != nil && late.currentGroup().seq > 0
		})
		end := at + 3
		c.await(time.Minute, "three more steps", func() bool { watch(); return at >= end })
		if !o.Faults.CopyInView && at-start < 15 {
			c.failf("%d steps during a copy that takes dozens", at-start)
		}
		_, after := c.measureProgress(10 * stepTime)
		usual = max(usual, after)
	})
	return usual, pause
}

// A node that trains alone averages a few microbatches without an all-reduce. Its first step with others needs one.
func TestTheFirstStepAfterAJoinIsNotRepeated(t *testing.T) {
	w, err := newWorkload(plain, func(j *job.Job) {
		j.Data = &dataset.Synthetic{Samples: 128, TestSamples: 20, Features: 5, Classes: 4, Seed: 6}
		j.Batch = job.Batch{Global: 16, Microbatch: 8}
	})
	if err != nil {
		t.Fatal(err)
	}
	r := mustRun(t, quietOptions(1, w, 1), func(c *Cluster) {
		c.begin(5)
		c.startLate("late")
		c.awaitView(2)
		c.advance(5)
	})
	if n := count(r.Trace, retried); n > 0 {
		t.Errorf("%d retries without a fault\n%s", n, tail(r.Trace, *traceLines))
	}
}

// The donor is killed while it sends its state, a log entry, or the state to a member of its view. The joining node
// continues with another donor or trains alone.
func TestAJoinSurvivesTheDeathOfItsDonor(t *testing.T) {
	longtest.Only(t)
	for what, sends := range map[string]func(e any) bool{
		"state":         func(e any) bool { s, is := e.(pieceServed); return is && s.state },
		"log entry":     func(e any) bool { s, is := e.(pieceServed); return is && !s.state },
		"state in view": func(e any) bool { _, is := e.(stateServed); return is },
	} {
		for _, nodes := range []int{1, 3} {
			for _, how := range []killMode{killed, powerLoss, diskLost} {
				if how == diskLost && what != "state in view" {
					continue // as powerLoss for a learner
				}
				t.Run(fmt.Sprintf("%s/members=%d/%s", what, nodes, how), func(t *testing.T) {
					forSeeds(t, 1, func(t *testing.T, seed uint64) {
						o := joinOptions(t, seed)
						if o.Nodes = nodes; what == "state in view" {
							o = quietOptions(seed, workloads(t)[seed%3], nodes)
							o.Faults.Transfer, o.Faults.StatePiece, o.Faults.CopyInView = 4*time.Second, stepTime, true
						}
						mustRun(t, o, func(c *Cluster) { c.killDonor(sends, how) })
					})
				})
			}
		}
	}
}

func (c *Cluster) killDonor(sends func(e any) bool, how killMode) {
	c.begin(5)
	var donor *process
	c.observe(func(p *process, e any) {
		if donor == nil && sends(e) {
			donor = p
		}
	})
	late := c.startLate("late")
	c.await(20*time.Second, "a donor sends", func() bool { return donor != nil })
	if late.inView() && !late.host.Node().Copying() {
		c.failf("%s has joined already", late.name())
	}
	before := late.version
	donor.kill(how)
	c.await(time.Minute, "the joining node trains", func() bool { return late.version > before && late.inView() && c.inOneView() })
	c.startAll()
	c.awaitView(len(c.ids()))
}

// A learner sees early that it can't catch up, and doesn't try again. The others admit it anyway, and wait for its copy.
func TestALearnerThatCannotCatchUpIsAdmitted(t *testing.T) {
	for name, limit := range map[string]func(f *Faults){
		"donors drop log entries": func(f *Faults) { f.StatePiece, f.Donors.EntryBytes = stepTime/2, 50_000 },
		"log entries are slow":    func(f *Faults) { f.StatePiece, f.Transfer = stepTime/20, 40*stepTime },
	} {
		t.Run(name, func(t *testing.T) {
			forSeeds(t, 2, func(t *testing.T, seed uint64) {
				o := joinOptions(t, seed)
				limit(&o.Faults)
				r := mustRun(t, o, func(c *Cluster) {
					c.begin(2)
					s := c.countServed()
					c.startLate("late")
					c.await(time.Minute, "a view of all, after a copy", func() bool { return len(c.running()) == 4 && c.inOneView() && s.states > 0 })
					if s.pieces == 0 || s.states != 1 {
						c.failf("%d pieces were sent, and %d states while all waited", s.pieces, s.states)
					}
					c.advance(3)
				})
				if failed, predicted := count(r.Trace, "copying the state failed"), count(r.Trace, "cannot catch up"); failed > 0 || predicted != 1 {
					t.Errorf("%d attempts failed, and %d were given up in time", failed, predicted)
				}
			})
		})
	}
}

func TestTwoNodesCopyFromOneMember(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		o := joinOptions(t, seed)
		o.Nodes = 1
		mustRun(t, o, func(c *Cluster) {
			c.begin(2)
			s := c.countServed()
			c.start("late-1", 3)
			c.run(time.Duration(seed) * stepTime)
			c.start("late-2", 3)
			c.await(time.Minute, "a view of all", func() bool { return len(c.running()) == 3 && c.inOneView() })
			if s.pieces == 0 || s.states > 0 {
				c.failf("%d pieces were sent, and %d states while all waited", s.pieces, s.states)
			}
			c.advance(3)
		})
	})
}

// Below min_nodes a learner is admitted before it has caught up, and all wait. It keeps what it has copied, although log
// entries arrive slowly.
func TestALearnerCatchesUpInAView(t *testing.T) {
	forSeeds(t, 2, func(t *testing.T, seed uint64) {
		o := joinOptions(t, seed)
		o.Nodes, o.MinNodes = 2, 2
		o.Faults.StatePiece, o.Faults.Transfer = stepTime/50, 32*stepTime // a log entry takes longer than a step
		mustRun(t, o, func(c *Cluster) {
			c.begin(2)
			s := c.countServed()
			members := c.running()
			late := c.startLate("late")
			c.await(time.Minute, "the learner is behind", func() bool { return late.version > 0 && c.maxVersion() > late.version })
			if late.inView() {
				c.failf("it has joined already")
			}
			for _, p := range members {
				if p != s.donor {
					p.kill(killed)
				}
			}
			c.await(10*time.Second, "the learner is admitted", late.inView)
			since, at := c.now, c.maxVersion()
			c.await(time.Minute, "both train", func() bool { return late.version > at })
			if took := c.now - since; took < stepTime || s.states > 0 {
				c.failf("it has caught up after %s, and %d states were sent while all waited", took, s.states)
			}
			c.advance(3)
		})
	})
}

// A node starts while the others complete the last versions, close their group, write and exit.
func TestANodeMayJoinAtTheVeryEnd(t *testing.T) {
	w := workloadNamed(t, "steep")
	final := w.finalVersion()
	forSeeds(t, 4, func(t *testing.T, seed uint64) {
		o := quietOptions(seed, w, 2)
		o.Faults.Disk = 300 * time.Millisecond
		mustRun(t, o, func(c *Cluster) {
			c.begin(1)
			c.awaitVersion(final - min(seed/2, 4)*4)
			c.run(time.Duration(seed%2) * 10 * time.Millisecond)
			late := c.start("late", 0)
			if len(c.running()) != 3 {
				c.failf("the others have exited already")
			}
			c.await(time.Minute, "its exit", func() bool { return !late.alive })
			if late.exit.Err != nil {
				c.failf("the late node exits with: %v", late.exit.Err)
			}
		})
	})
}

// The members end their view for a joining node. One of them is asked to leave too late to announce it in the last step.
func TestANodeThatLeavesDuringAJoinIsNotLost(t *testing.T) {
	for i := range 8 {
		rank, delay := i%2, time.Duration(i/2)*stepTime/3
		t.Run(fmt.Sprintf("rank %d after %s", rank, delay), func(t *testing.T) {
			t.Parallel()
			o := quietOptions(uint64(i), shortWorkload(t), 2)
			o.Compute, o.EndBound = stepTime, time.Minute
			r := mustRun(t, o, func(c *Cluster) {
				c.begin(2)
				leaver := c.running()[rank]
				c.observe(func(p *process, e any) {
					if a, is := e.(*step.Attempt); is && a.Kind == step.Farewell && p == leaver && !p.leaving {
						p.leaving = true
						c.after(delay, func() { p.handle(p.host.Leave) })
					}
				})
				late := c.startLate("late")
				c.await(time.Minute, "a view of the other two", func() bool { return !leaver.alive && late.inView() && c.inOneView() })
			})
			if count(r.Trace, " lost at step ") > 0 || count(r.Trace, " left at step ") == 0 {
				t.Errorf("the node is not reported to have left\n%s", tail(r.Trace, 200))
			}
		})
	}
}
