//go:build unix

package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// Nodes join and leave during a run; leaving waits for no time-out.
func TestJoiningAndLeavingChangesNothing(t *testing.T) {
	if !*full {
		longtest.Only(t)
	}
	j := theJob(t)
	want := j.oracle(t)
	f := newFleet(t, j)
	f.brake(want)
	f.launch(2, options{})
	f.reach(want.step / 10)
	f.start("node-3", options{}).event("copied")
	f.reach(want.step / 3)
	f.start("node-4", options{})
	f.node("node-1").await("a view of all", func(o proc.Output) bool { return o.Progress.World == 4 })
	f.reach(want.step / 2)
	f.leave("node-2")
	f.reach(want.step * 6 / 10)
	f.leave("node-1") // the coordinator
	f.finish(want)
	all := f.audit(want)
	for kind, times := range proc.ViewPauses(all) {
		t.Logf("no node completed a step because a node %s: %s", kind, proc.Summary(times))
	}
	if lost := proc.ViewPauses(all)["lost"]; len(lost) > 0 {
		t.Errorf("no node was killed, but %d views began with a loss", len(lost))
	}
}

// leave sends SIGTERM and checks that the node ends soon and without an error.
func (f *fleet) leave(id string) {
	f.t.Helper()
	p := f.node(id)
	began := time.Now()
	p.signal(syscall.SIGTERM)
	if code := p.exit(); code != 0 {
		f.t.Errorf("%s left with exit code %d", id, code)
	}
	took := time.Since(began)
	f.t.Logf("%s left %.0f ms after SIGTERM", id, proc.Millis(took))
	if limit := 3 * time.Second; took > limit {
		f.t.Errorf("leaving took %s, more than %s: it waited for a time-out", took, limit)
	}
}
