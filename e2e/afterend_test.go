//go:build unix

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// A node is drained before the end, and its exit code says that work is left. One node stays when the run is finished, and the other
// ones end. The drained node returns and a new one comes: both get the final state from the node that stays. So does a machine
// that only wants the model. SIGTERM ends the node that stays, with 0.
func TestAFinishedRunStaysFinished(t *testing.T) {
	longtest.Only(t)
	j := small()
	want := j.oracle(t)
	f := newFleet(t, j)
	f.brake(want)
	stays := f.start("stays", options{expect: 3, more: []string{"--after-end", "stay", "--left-code", "75"}})
	ends := f.start("ends", options{expect: 3})
	drained := f.start("drained", options{expect: 3, more: []string{"--left-code", "75"}})
	f.reach(want.step / 10)
	drained.signal(syscall.SIGTERM)
	if code := drained.exit(); code != 75 {
		t.Errorf("the drained node exits with %d, want 75", code)
	}
	f.release()
	check := func(p *process) {
		t.Helper()
		if r := p.finish(); !r.Finished || r.ModelSHA256 != want.model || r.StateSHA256 != want.state {
			t.Errorf("%s: %+v, want %+v", p.ID, r, want)
		}
	}
	check(ends)
	if e := stays.event("finished"); !strings.Contains(e.Text, want.model) {
		t.Errorf("it reports %q, want model %s", e.Text, want.model)
	}
	for _, id := range []string{"drained", "late"} {
		p := f.start(id, options{})
		check(p)
		if c, ok := p.Output().Event("copied"); !ok || c.Node != "stays" {
			t.Errorf("%s has copied no state from the node that stays: %+v", id, c)
		}
	}
	addr := stays.Output().Ready.GRPC
	dlnode := func(args ...string) string {
		t.Helper()
		out, err := exec.Command(program, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("dlnode %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	if s := dlnode("status", "--addr", addr); !strings.Contains(s, ": finished\n") || !strings.Contains(s, want.model) {
		t.Errorf("the status is\n%s", s)
	}
	copied := filepath.Join(f.dir, "copied")
	if s := dlnode("checkpoint", "pull", "--from", addr, copied); !strings.Contains(s, want.model) {
		t.Errorf("checkpoint pull prints %q, want model %s", s, want.model)
	}
	if s := dlnode("checkpoint", "ls", copied); !strings.Contains(s, want.model) {
		t.Errorf("the copy is\n%s", s)
	}
	stays.signal(syscall.SIGTERM)
	check(stays)
}
