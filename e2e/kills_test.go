//go:build unix

package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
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

var victims = []string{"coordinator", "worker", "pair", "joiner"}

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

// inject injects a fault.
func (f *fleet) inject(x fault, steps uint64, n int) killed {
	f.t.Helper()
	f.reach(uint64(x.after * float64(steps)))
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
			p.exit()
			f.start(p.ID, options{cpu: p.cpu})
		}
	}
	return c
}

// pick chooses victims, but never all nodes that have the state.
func (f *fleet) pick(n int, coordinator bool) []*process {
	f.t.Helper()
	var chosen []*process
	members := f.members()
	n = min(n, len(members)-1)
	head := f.coordinator()
	if coordinator && head != nil && n > 0 {
		return []*process{head}
	}
	for _, p := range members {
		if p != head && len(chosen) < n {
			chosen = append(chosen, p)
		}
	}
	return chosen
}

// members returns the running nodes that are in a view.
func (f *fleet) members() (all []*process) {
	for _, p := range f.running() {
		if p.progress().World > 0 {
			all = append(all, p)
		}
	}
	return all
}

// joiner starts a new node and returns it when it listens (early), or when it is in a view and starts to copy the state.
func (f *fleet) joiner(id string, early bool) []*process {
	p := f.start(id, options{})
	if early {
		p.await("its ready line", func(o proc.Output) bool { return o.Ready != nil })
	} else {
		p.event("view")
	}
	return []*process{p}
}

// step returns the last step that a running node reported.
func (f *fleet) step() (most uint64) {
	for _, p := range f.running() {
		most = max(most, p.progress().Step)
	}
	return most
}

// SIGKILL of any node at random moments costs time and nothing else.
func TestNoKillChangesABit(t *testing.T) {
	j := theJob(t)
	want := j.oracle(t)
	n := *runs
	if n == 0 {
		n = longtest.Or(1, 3)
		if *full {
			n = 30
		}
	}
	t.Logf("seed %d, %d runs", *seed, n)
	var known, next, pauses []time.Duration
	kills := 0
	for run := range n {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			f := newFleet(t, j)
			cuts := f.play(newKillPlan(run, rand.New(rand.NewPCG(*seed, uint64(run)))), want)
			kills += len(cuts)
			pauses = append(pauses, proc.LongestPause(f.journals()))
			for _, c := range cuts {
				r := proc.RecoveryFrom(f.journals(), c.at, c.victims...)
				known = append(known, r.Known...)
				line := c.what + ": no node lost it"
				if r.OK {
					next = append(next, r.Next)
					line = fmt.Sprintf("%s: known after %.0f ms, next step after %.0f ms", c.what, proc.Millis(proc.Quantile(r.Known, 1)), proc.Millis(r.Next))
				}
				t.Log(line)
			}
		})
	}
	t.Logf("%d runs, %d faults, one model", n, kills)
	t.Logf("from a kill until others know of it:    %s", proc.Summary(known))
	t.Logf("from a kill until the next step:        %s", proc.Summary(next))
	t.Logf("longest time without a step of each run: %s", proc.Summary(pauses))
}

// play runs the plan and checks the result and the journals.
func (f *fleet) play(p killPlan, want outcome) (cuts []killed) {
	f.t.Helper()
	f.brake(want)
	f.launch(p.nodes, options{})
	for i, x := range p.faults {
		cuts = append(cuts, f.inject(x, want.step, i))
	}
	f.finish(want)
	steps := proc.StepTimes(f.audit(want))
	first, last := steps[0], steps[len(steps)-1]
	for _, c := range cuts {
		if !c.at.IsZero() && (c.at.Before(first) || c.at.After(last)) {
			f.t.Errorf("%s was killed at %s, training went from %s to %s", c.what, c.at.Format(time.StampMilli), first.Format(time.StampMilli), last.Format(time.StampMilli))
		}
	}
	if f.t.Failed() {
		f.t.Logf("plan: %+v", p)
	}
	return slices.DeleteFunc(cuts, func(c killed) bool { return c.at.IsZero() })
}
