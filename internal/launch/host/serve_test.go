//go:build unix

package host

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/files"
)

func newSession(t *testing.T, keeper string) *session {
	s := &server{sessions: map[string]*session{}, Config: Config{
		Dir: Dir(t.TempDir()), Keeper: func(Dir) *exec.Cmd { return exec.Command("sh", "-c", keeper) },
	}}
	return s.session(DirName("1", "a"))
}

// order gives orders of the run 1, and returns the report.
func order(t *testing.T, s *session, o Orders) Report {
	t.Helper()
	o.ID = "1"
	r, err := s.poll(t.Context(), Poll{ID: o.ID, Orders: &o})
	must(t, err)
	return r
}

// saveCheckpoint writes a checkpoint, and returns its path.
func saveCheckpoint(t *testing.T, d Dir, version uint64) string {
	store, err := checkpoint.Open(checkpoint.OS(), d.run().Checkpoints())
	must(t, err)
	saved, err := store.Save(&checkpoint.Snapshot{Transition: version, Step: version, Meta: []byte("{}"), Job: []byte("{}")})
	must(t, err)
	return saved.Path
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
	if err != nil || got.Phase != Failed || !strings.HasSuffix(got.Error, ": out of memory") {
		t.Errorf("got %+v and the error %v", got, err)
	}
}

func TestAStopPrevailsUntilTheRunIsResumed(t *testing.T) {
	s := newSession(t, "true")
	if r := order(t, s, Orders{Stop: true}); !r.Absent {
		t.Error("a stop has created the directory")
	}
	for _, o := range []Orders{{Settings: Settings{Threads: 3}}, {Stop: true}, {Hold: true, Attempt: "2"}} {
		order(t, s, o)
	}
	if o, err := s.Dir.orders(); err != nil || !o.Stop || o.Hold || o.Threads != 3 || o.Attempt != "2" {
		t.Errorf("got the orders %+v and the error %v", o, err)
	}
	must(t, files.WriteJSON(s.Dir.stateFile(), State{Phase: Stopped}))
	r := order(t, s, Orders{Resumes: 1})
	if o, err := s.Dir.orders(); err != nil || o.Stop || r.Phase != "" {
		t.Errorf("got the orders %+v, the phase %q and the error %v", o, r.Phase, err)
	}
}

func TestARemovalSparesOtherRunsAndLaterCheckpoints(t *testing.T) {
	s := newSession(t, "true")
	order(t, s, Orders{})
	path := saveCheckpoint(t, s.Dir, 20)
	if _, err := s.poll(t.Context(), Poll{ID: "2", Orders: &Orders{ID: "2"}}); !IsForeign(err) {
		t.Errorf("the orders of another run: got the error %v", err)
	}
	for i, r := range []Removal{{ID: "2", UpTo: 20}, {ID: "1", UpTo: 19}, {ID: "1", UpTo: 20}, {ID: "1"}} {
		if gone, err := s.remove(t.Context(), r); gone != (i >= 2) || files.Exists(path) == gone {
			t.Errorf("%+v: got %t and the error %v", r, gone, err)
		}
	}
	if order(t, s, Orders{}); files.Exists(string(s.Dir)) {
		t.Error("a late poll has created the directory again")
	}
}

func TestACheckpointMayBePrunedWhileItIsCopied(t *testing.T) {
	s := newSession(t, "true")
	defer s.copied.close()
	path := saveCheckpoint(t, s.Dir, 20)
	_, err := CopyCheckpoint(t.Context(), s.answer, t.TempDir(), [32]byte{}, 20, func(Transfer) { must(t, os.RemoveAll(path)) })
	must(t, err)
}
