//go:build unix

package e2e

import (
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A frozen node misses the stop of its run, and trains on when it continues. The advice of the command stops it.
func TestAStopNamesAFrozenNode(t *testing.T) {
	inParallel(t)
	f := newRun(t, brief())
	check(t, f.brakeFile().Slow(f.dir, 300*time.Millisecond))
	nodes := f.launch(2, rig.Node{})
	asked, frozen := nodes[0], nodes[1]
	asked.awaitWorld(2)
	frozen.signal(syscall.SIGSTOP)
	asked.event("lost")
	out, err := exec.Command(program, "stop", asked.ready().GRPC).CombinedOutput()
	advice := "dlnode stop " + frozen.ready().GRPC
	text := string(out)
	if err != nil || !strings.Contains(text, "node-1: stopped") || !strings.Contains(text, advice) {
		t.Fatalf("dlnode stop ends with %v:\n%s", err, out)
	}

	frozen.signal(syscall.SIGCONT)
	frozen.awaitWorld(1)
	text = dlnode(t, strings.Fields(advice)[1:]...)
	if !strings.Contains(text, "node-2: stopped") || frozen.exit() != 0 {
		t.Errorf("%s prints:\n%s", advice, text)
	}
}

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
