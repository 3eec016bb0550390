//go:build unix

package e2e

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A node joins a run, and then the coordinator is drained: it announces its exit, and its exit code says that work is left. One
// node stays when the run is finished. The drained node returns and a new one comes: both get the final state from the node that
// stays. So does a machine that only wants the model. SIGTERM ends the node that stays, with 0.
func TestNodesJoinAndLeaveBeforeAndAfterTheEnd(t *testing.T) {
	needProgram(t)
	f := newRun(t, theJob(t))
	f.brake()
	drained := f.start("drained", rig.Node{Expect: 2, Flags: []string{"--left-code", "75"}})
	stays := f.start("stays", rig.Node{Expect: 2, Flags: []string{"--after-end", "stay", "--left-code", "75"}})
	f.reach(f.want.Step / 10)
	ends := f.start("ends", rig.Node{})
	ends.event("copied")
	stays.awaitWorld(3)

	drained.signal(syscall.SIGTERM)
	if code := drained.exit(); code != 75 {
		t.Errorf("the drained node exits with %d, want 75", code)
	}
	f.release()
	ends.finish()
	if e := stays.event("finished"); !strings.Contains(e.Text, f.want.Model) {
		t.Errorf("it reports %q, want model %s", e.Text, f.want.Model)
	}
	if e, _ := stays.Output().Event("left"); e.Node != "drained" {
		t.Errorf("the drained node has not announced its exit: %+v", e)
	}
	if e, lost := stays.Output().Event("lost"); lost {
		t.Errorf("no node was killed, but: %s", e.Text)
	}

	for _, id := range []string{"drained", "late"} {
		p := f.start(id, rig.Node{})
		p.finish()
		if c, ok := p.Output().Event("copied"); !ok || c.Node != "stays" {
			t.Errorf("%s has copied no state from the node that stays: %+v", id, c)
		}
	}
	addr, copied := stays.ready().GRPC, filepath.Join(f.dir, "copied")
	for _, args := range [][]string{{"status", "--addr", addr}, {"checkpoint", "pull", "--addr", addr, copied}, {"checkpoint", "ls", copied}} {
		if s := dlnode(t, args...); !strings.Contains(s, f.want.Model) || args[0] == "status" && !strings.Contains(s, ": finished\n") {
			t.Errorf("%q does not show the finished model %s:\n%s", args, f.want.Model, s)
		}
	}
	stays.signal(syscall.SIGTERM)
	stays.finish()
	f.audit()
}
