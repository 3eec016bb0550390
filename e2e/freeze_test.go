//go:build unix

package e2e

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// The others continue without a frozen node within seconds, and it joins again by itself.
func TestAFrozenNodeIsLeftBehindAndJoinsAgain(t *testing.T) {
	needProgram(t)
	f := newRun(t, ifFull(small(), network{samples: 4000, features: 256, units: 256, epochs: 900, global: 96, micro: 8, every: 500}.job("heavy")))
	f.brake()
	nodes := f.launch(3, rig.Node{})
	f.reach(f.want.Step / 50)
	frozen, at := nodes[1], time.Now()
	frozen.signal(syscall.SIGSTOP)
	lost := nodes[0].event("lost")
	time.Sleep(time.Until(at.Add(ifFull(0, 20*time.Second))))
	woken := time.Now()
	frozen.signal(syscall.SIGCONT)
	frozen.await("a view with the others", func(o rig.Output) bool { return o.Progress.World == 3 && o.Progress.Generation > lost.Generation })
	f.finish()

	views := rig.Views(f.audit())
	next := rig.RecoveryFrom(views, at, woken, frozen.ID).Next
	if len(next) == 0 || slices.Min(next) > 5*time.Second {
		t.Fatalf("the others completed a step %v after the freeze, want 5 s at most", next)
	}
	back := slices.IndexFunc(views, func(v journal.View) bool {
		return v.Node == frozen.ID && v.Generation > lost.Generation && !v.Next.IsZero()
	})
	if back < 0 {
		t.Fatal("the frozen node did not join again")
	}
	t.Logf("frozen for %.1f s: the others completed a step after %.0f ms; the node %.0f ms after it continued",
		woken.Sub(at).Seconds(), rig.Millis(slices.Min(next)), rig.Millis(views[back].Next.Sub(woken)))
}
