//go:build unix

package host

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/files"
)

func newSession(t *testing.T, keeper string) *session {
	return &session{abortSeed: func() {}, Config: Config{
		Dir: Dir(filepath.Join(t.TempDir(), "run")), Keeper: func() *exec.Cmd { return exec.Command("sh", "-c", keeper) },
	}}
}

func TestAKeeperThatKeepsDyingFailsTheAttempt(t *testing.T) {
	s := newSession(t, "echo out of memory >&2; kill -9 $$")
	poll := Poll{ID: "1", Orders: &Orders{ID: "1", Attempt: "now"}}
	for range maxCrashes {
		if _, err := s.poll(t.Context(), poll); err != nil {
			t.Fatal(err)
		}
		<-s.exited
	}
	got, err := s.poll(t.Context(), poll)
	if r, _ := got.(Report); err != nil || r.Phase != Failed || r.Attempt != "now" || !strings.HasSuffix(r.Error, ": out of memory") {
		t.Errorf("got %+v and the error %v", got, err)
	}
}

func TestOrdersKeepTheirOwnerAndTheirStop(t *testing.T) {
	s := newSession(t, "true")
	for _, o := range []*Orders{{ID: "1", Stop: true}, {ID: "1", Hold: true}} {
		if _, err := s.poll(t.Context(), Poll{ID: "1", Orders: o}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.poll(t.Context(), Poll{ID: "2"}); err == nil || s.remove(t.Context(), "2") == nil {
		t.Error("the command of another run is accepted")
	}
	if o, err := s.Dir.orders(); err != nil || !o.Stop || o.Hold {
		t.Errorf("got the orders %+v and the error %v", o, err)
	}
	if err := s.remove(t.Context(), "1"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.poll(t.Context(), Poll{ID: "1", Orders: &Orders{ID: "1"}}); err != nil || files.Exists(string(s.Dir)) {
		t.Errorf("a late poll has created the directory again, or has failed: %v", err)
	}
}
