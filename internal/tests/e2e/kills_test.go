//go:build unix

package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

var (
	seed = flag.Uint64("seed", 1, "random seed for the times and victims of kills")
	runs = flag.Int("runs", 0, "number of runs with random kills (default 2, with -full 30)")
	only = flag.String("victim", "", "kill only this kind of victim: worker, coordinator, pair or joiner")
)

// fault is one SIGKILL, or two at once.
type fault struct {
	victim  string        // coordinator, worker, pair or joiner
	after   float64       // share of the run's steps
	jitter  time.Duration // delay after that step
	restart bool          // the victims are started again
	early   bool          // the joiner is killed before it is in a view
}

// killPlan is a run with its faults.
type killPlan struct {
	nodes  int
	faults []fault
}

var victims = []string{"coordinator", "pair", "worker", "joiner"}

// newKillPlan draws one to three faults. The kind of the first victim depends on the run, so that few runs have all kinds.
func newKillPlan(run int, rnd *rand.Rand) killPlan {
	p := killPlan{nodes: 3 + rnd.IntN(2), faults: make([]fault, 1+rnd.IntN(3))}
	for i := range p.faults {
		p.faults[i] = fault{
			victim:  victims[rnd.IntN(len(victims))],
			after:   0.05 + 0.6*rnd.Float64(),
			jitter:  time.Duration(rnd.IntN(40)) * time.Millisecond,
			restart: rnd.IntN(2) == 0,
			early:   rnd.IntN(3) == 0,
		}
	}
	p.faults[0].victim = victims[run%len(victims)]
	for i := range p.faults {
		p.faults[i].victim = cmp.Or(*only, p.faults[i].victim)
	}
	slices.SortFunc(p.faults, func(a, b fault) int { return int(1e6 * (a.after - b.after)) })
	return p
}

// killed is a fault that was injected.
type killed struct {
	at      time.Time // zero if there was no node to kill
	victims []string
	what    string
}

// inject injects the n-th fault of a run.
func (f *fleet) inject(x fault, n int) killed {
	f.t.Helper()
	f.reach(uint64(x.after * float64(f.want.Step)))
	time.Sleep(x.jitter)
	var dead []*process
	switch x.victim {
	case "joiner":
		dead = f.joiner(fmt.Sprintf("fresh-%d", n), x.early)
	case "coordinator":
		dead = f.pick(1, true)
	case "worker":
		dead = f.pick(1, false)
	case "pair":
		dead = f.pick(2, false)
	}
	c := killed{what: fmt.Sprintf("step %d: %s", f.step(), x.victim)}
	for i, p := range dead {
		at := p.kill()
		if i == 0 {
			c.at = at
		}
		c.victims = append(c.victims, p.ID)
		c.what += " " + p.ID
	}
	if x.restart {
		c.what += ", restarted"
		for _, p := range dead {
			p.restart()
		}
	}
	return c
}

// pick chooses n victims, coordinators or workers as far as there are any, but never all nodes that have the state.
func (f *fleet) pick(n int, coordinator bool) []*process {
	members := slices.DeleteFunc(f.running(), func(p *process) bool { return p.progress().World == 0 })
	isCoordinator := func(p *process) bool {
		return slices.ContainsFunc(members, func(q *process) bool { return q.progress().Coordinator == p.ID })
	}
	var chosen, others []*process
	for _, p := range members {
		if isCoordinator(p) == coordinator {
			chosen = append(chosen, p)
		} else {
			others = append(others, p)
		}
	}
	return append(chosen, others...)[:max(0, min(n, len(members)-1))]
}

// joiner starts a new node and returns it when it listens (early), or when it is in a view and starts to copy the state.
func (f *fleet) joiner(id string, early bool) []*process {
	p := f.start(id, rig.Node{})
	if early {
		p.ready()
	} else {
		p.event("view")
	}
	return []*process{p}
}

// SIGKILL of any node at random moments costs time and nothing else.
func TestNoKillChangesABit(t *testing.T) {
	inParallel(t)
	n := cmp.Or(*runs, ifFull(2, 30))
	t.Logf("seed %d, %d runs", *seed, n)
	var known, next, pauses []time.Duration
	for run := range n {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			kills, timeline := newRun(t, theJob(t)).play(newKillPlan(run, rand.New(rand.NewPCG(*seed, uint64(run)))))
			steps := rig.Steps(timeline.Records)
			first, last := steps[0].Time, steps[len(steps)-1].Time
			pauses = append(pauses, rig.LongestPause(timeline, first, last))
			for _, c := range kills {
				if c.at.Before(first) || c.at.After(last) {
					t.Errorf("%s: killed at %v, training went from %v to %v", c.what, c.at, first, last)
				}
				r := rig.RecoveryFrom(rig.Views(timeline), c.at, last, c.victims...)
				if known = append(known, r.Known...); len(r.Next) > 0 {
					next = append(next, slices.Min(r.Next))
				}
				t.Logf("%s: known after %v, next step after %v", c.what, r.Known, r.Next)
			}
		})
	}
	t.Logf("from a kill until others know of it:    %s", rig.Summary(known))
	t.Logf("from a kill until the next step:        %s", rig.Summary(next))
	t.Logf("longest time without a step of each run: %s", rig.Summary(pauses))
}

// play runs the plan and checks the result and the journals.
func (f *fleet) play(p killPlan) (kills []killed, t *journal.Timeline) {
	f.t.Helper()
	f.t.Logf("plan: %+v", p)
	f.brake()
	f.launch(p.nodes, rig.Node{})
	for i, x := range p.faults {
		if c := f.inject(x, i); !c.at.IsZero() {
			kills = append(kills, c)
		}
	}
	f.finish()
	return kills, f.audit()
}
