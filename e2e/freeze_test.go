//go:build unix

package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// The others continue without a frozen node within seconds, and it joins again by itself.
func TestAFrozenNodeIsLeftBehindAndJoinsAgain(t *testing.T) {
	if !*full {
		longtest.Only(t)
	}
	j, freeze := network{samples: 2000, features: 32, units: 32, epochs: 250, global: 96, micro: 8, every: 500}.job("light"), time.Duration(0)
	if *full {
		j, freeze = network{samples: 4000, features: 256, units: 256, epochs: 900, global: 96, micro: 8, every: 500}.job("heavy"), 20*time.Second
	}
	want := j.oracle(t)
	f := newFleet(t, j)
	f.brake(want)
	f.launch(3, options{})
	f.reach(want.step / 50)
	frozen, other := f.node("node-2"), f.node("node-1")
	at := time.Now()
	frozen.signal(syscall.SIGSTOP)
	lost := other.event("lost")
	time.Sleep(time.Until(at.Add(freeze)))
	woken := time.Now()
	frozen.signal(syscall.SIGCONT)
	frozen.await("a view with the others", func(o proc.Output) bool { return o.Progress.World == 3 && o.Progress.Generation > lost.Generation })
	f.finish(want)
	all := f.audit(want)

	a := proc.RecoveryFrom(all, at, frozen.ID)
	if !a.OK || a.Next > 5*time.Second {
		t.Errorf("the others completed a step %s after the freeze (%v), want 5 s at most", a.Next, a.OK)
	}
	back, ok := firstAfter(all, frozen.ID, woken)
	if !ok {
		t.Fatal("the frozen node did not join again")
	}
	t.Logf("frozen for %.1f s: the others completed a step after %.0f ms; the node %.0f ms after it continued", woken.Sub(at).Seconds(), proc.Millis(a.Next), proc.Millis(back.Sub(woken)))
}

// firstAfter returns when a node first completed a step with others after a moment, in a view that began later: messages
// that had arrived before may complete one more step of the old view.
func firstAfter(all []proc.Incarnation, node string, moment time.Time) (at time.Time, ok bool) {
	var old uint64 // generation
	for _, i := range all {
		if i.Node != node {
			continue
		}
		i.Steps(func(r journal.Record) {
			switch {
			case r.Time.Before(moment):
				old = max(old, r.Generation)
			case !ok && r.World > 1 && r.Generation > old:
				at, ok = r.Time, true
			}
		})
	}
	return at, ok
}
