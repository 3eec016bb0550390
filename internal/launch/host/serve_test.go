//go:build unix

package host

import (
	"context"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

func newSession(t *testing.T, keeper string) *session {
	s := &server{sessions: map[string]*session{}, Config: Config{
		Dir: Dir(t.TempDir()), Child: func(Dir) *exec.Cmd { return exec.Command("sh", "-c", keeper) },
		Log: slog.New(slog.DiscardHandler),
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
	for range 1 + guardRestarts {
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

func TestAGuardRestartsItsNodeABoundedNumberOfTimes(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	s := newSession(t, "echo out of memory >&2; kill -9 $$")
	must(t, os.Mkdir(string(s.Dir), 0o700))
	must(t, s.Dir.writeOrders(&Orders{ID: "1", Attempt: "now"}))
	must(t, Guard(t.Context(), s.Config))
	r, err := s.poll(t.Context(), Poll{ID: "1"})
	must(t, err)
	restarts := strings.Count(string(r.Lines), "restarts from its last checkpoint")
	if r.Phase != Failed || !strings.HasSuffix(r.Error, ": out of memory") || restarts != supervise.DefaultRestarts {
		t.Errorf("after %d restarts, got %+v", restarts, r.State)
	}
}

func TestAGuardNamesAProgramThatDoesNotStart(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	s := newSession(t, "")
	s.Child = func(d Dir) *exec.Cmd { return exec.Command(d.path("deleted")) }
	must(t, os.Mkdir(string(s.Dir), 0o700))
	must(t, s.Dir.writeOrders(&Orders{ID: "1"}))
	must(t, Guard(t.Context(), s.Config))
	if r, err := s.poll(t.Context(), Poll{ID: "1"}); r.Phase != Failed || !strings.Contains(r.Error, "deleted") {
		t.Errorf("got %+v and the error %v", r.State, err)
	}
}

func TestAGuardAnnouncesNoRestartOfANodeThatStaysDown(t *testing.T) {
	t.Parallel()
	for _, o := range []Orders{{ID: "1", Hold: true}, {ID: "1", Stop: true}} {
		s := newSession(t, "")
		script := "kill -9 $$"
		s.Child = func(Dir) *exec.Cmd { // only the first process dies
			defer func() { script = "true" }()
			return exec.Command("sh", "-c", script)
		}
		must(t, os.Mkdir(string(s.Dir), 0o700))
		must(t, s.Dir.writeOrders(&o))
		must(t, Guard(t.Context(), s.Config))
		if r, err := s.poll(t.Context(), Poll{ID: "1"}); err != nil || strings.Contains(string(r.Lines), "restarts") {
			t.Errorf("with Stop %t: got the lines %s and the error %v", o.Stop, r.Lines, err)
		}
	}
}

func TestAKeeperHoldsItsLastEventsWhileTheDiskFails(t *testing.T) {
	t.Parallel()
	k := &keeper{Config: newSession(t, "").Config, probes: agent.NewHealth()}
	must(t, os.MkdirAll(k.Dir.linesFile(), 0o700))              // can't be written
	must(t, os.Symlink(k.Dir.ordersFile(), k.Dir.ordersFile())) // can't be read
	k.warn("the last event")
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		k.linger(t.Context())
	}()
	for lingers := false; !lingers; {
		select {
		case <-ended:
			t.Fatal("the keeper has ended")
		case <-time.After(time.Millisecond):
			v, err := k.view(noLines)
			must(t, err)
			lingers = v.Lingers != ""
		}
	}
	must(t, os.Remove(k.Dir.linesFile()))
	<-ended
	if text, err := os.ReadFile(k.Dir.linesFile()); !strings.Contains(string(text), "the last event") {
		t.Errorf("got %q and the error %v", text, err)
	}
}

func TestTheOldStateOfADeadKeeperIsNoSilence(t *testing.T) {
	t.Parallel()
	s := newSession(t, "")
	old := State{Phase: Running, Heard: time.Now().Add(-time.Hour)}
	must(t, os.Mkdir(string(s.Dir), 0o700))
	must(t, s.Dir.writeOrders(&Orders{ID: "1"}))
	must(t, files.WriteJSON(s.Dir.stateFile(), old))
	lock, err := s.Dir.lock(t.Context()) // as the next keeper does before it writes its state
	must(t, err)
	defer lock.Close()
	for _, want := range []bool{false, true} {
		if r, err := s.poll(t.Context(), Poll{ID: "1"}); err != nil || r.Silent != want {
			t.Errorf("got Silent %t and the error %v, want %t", r.Silent, err, want)
		}
		s.heardAt = s.heardAt.Add(-time.Minute / 2) // leaves the client time to name it within a minute
	}
	frozen := observation{keeperView: keeperView{State: old}, listens: true}
	if got := new(session).silence(frozen); got < time.Hour {
		t.Errorf("a frozen keeper is silent for %s", got)
	}
}

// The checkpoint has a shared base, which stays on the disk, and a state of several pages.
func TestACheckpointIsFetchedFromMemory(t *testing.T) {
	t.Parallel()
	snapshot := &checkpoint.Snapshot{
		Meta: []byte("{}"), Job: []byte("{}"), Frozen: map[string]bool{"w": true}, SharedBase: true,
		Model: []checkpoint.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{1}}},
		State: []checkpoint.Tensor{{Name: "m", Shape: []int{pageBytes}, Data: make([]float32, pageBytes)}},
	}
	store, err := checkpoint.Open(checkpoint.OS(), t.TempDir())
	must(t, err)
	must(t, store.KeepStart(snapshot))
	snapshot.Transition = 20
	for i := range pageBytes {
		snapshot.State[0].Data[i] = float32(i)
	}
	unsaved := &unsavedState{Unsaved: runner.Unsaved{Snapshot: snapshot, Store: store.Dir(), Keep: 1}}
	if _, err := unsaved.files(pageBytes); err == nil || !strings.Contains(err.Error(), errNoMemory.Error()) {
		t.Errorf("without memory: got the error %v", err)
	}
	peer := func(_ context.Context, r pipe.Request) ([]byte, error) {
		_, name := pull.Of(r.Name)
		return unsaved.answer(name, r)
	}
	fetched, err := checkpoint.Open(checkpoint.OS(), t.TempDir())
	must(t, err)
	_, err = CheckpointCopy{From: peer, To: fetched, Show: func(Transfer) {}}.Newest(t.Context(), 1, 20)
	must(t, err)
	got, err := fetched.LoadVersion([32]byte{}, 20)
	must(t, err)
	if checkpoint.Digest(got) != checkpoint.Digest(snapshot) || files.Exists(store.Path([32]byte{}, 20)) {
		t.Error("the state differs, or was written to the disk")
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

func TestAStopThatCannotBeStoredOutlivesItsKeeper(t *testing.T) {
	t.Parallel()
	s := newSession(t, "true")
	order(t, s, Orders{})
	killed := &keeper{Config: s.Config}
	killed.orders.Store(&Orders{ID: "1"})
	must(t, killed.tellToLeave(true))

	must(t, Keep(t.Context(), s.Config))
	if r := order(t, s, Orders{}); r.Phase != Stopped || !strings.Contains(r.Lost, "died during a stop") {
		t.Errorf("the next keeper has ended with %+v", r.State)
	}
	order(t, s, Orders{Resumes: 1})
	if o, err := s.Dir.orders(); err != nil || o.Stop {
		t.Errorf("the resumed run has the orders %+v and the error %v", o, err)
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

func TestAnAttachedClientDoesNotUndoARemoval(t *testing.T) {
	s := newSession(t, "true")
	order(t, s, Orders{})
	other := &session{Config: s.Config, abortSeed: func() {}}
	_, err := other.remove(t.Context(), Removal{ID: "1", UpTo: math.MaxUint64})
	must(t, err)
	if r := order(t, s, Orders{}); r.Phase != Failed || files.Exists(string(s.Dir)) {
		t.Errorf("got %+v", r)
	}
}

func TestChangesOutliveTheirClient(t *testing.T) {
	s := newSession(t, "true")
	order(t, s, Orders{})
	dead, cancel := context.WithCancel(t.Context())
	cancel()
	runNode := func() { // it leaves on Hold
		lock, err := s.Dir.lock(t.Context())
		must(t, err)
		go func() {
			defer lock.Close()
			for range time.Tick(pollInterval) {
				if o, err := s.Dir.orders(); err != nil || o == nil || o.Hold {
					return
				}
			}
		}()
	}
	runNode()
	must(t, s.store(dead, Orders{ID: "1", Settings: Settings{Threads: 2}}))
	runNode()
	if _, err := s.remove(dead, Removal{ID: "1", UpTo: math.MaxUint64}); err != nil || files.Exists(string(s.Dir)) {
		t.Errorf("the directory is left: %v", err)
	}
}

func TestACopyReplacesWhatEarlierCopiesHaveLeft(t *testing.T) {
	s, dir := newSession(t, "true"), t.TempDir()
	defer s.copied.close()
	store, err := checkpoint.Open(checkpoint.OS(), s.Dir.run().Checkpoints())
	must(t, err)
	_, err = store.Save(&checkpoint.Snapshot{
		Transition: 20, Meta: []byte("{}"), Job: []byte("{}"), Frozen: map[string]bool{"w": true}, SharedBase: true,
		Model: []checkpoint.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{1}}},
	})
	must(t, err)
	must(t, os.CopyFS(dir, os.DirFS(store.Dir())))
	bases, err := filepath.Glob(filepath.Join(dir, "base-*", "*.safetensors"))
	must(t, err)
	base, err := os.ReadFile(bases[0])
	must(t, err)
	base[len(base)-1]++
	must(t, os.WriteFile(bases[0], base, 0o600))
	partial := filepath.Join(dir, filepath.Dir(checkpoint.Name([32]byte{}, 10)), partialPrefix+"10")
	must(t, os.MkdirAll(partial, 0o700))
	if _, err := CopyCheckpoint(t.Context(), s.answer, dir, [32]byte{}, 20, func(Transfer) {}); err != nil || files.Exists(partial) {
		t.Errorf("the partial copy is left, or: %v", err)
	}
}

// A file server may lose a lock, and a socket answers only on its own machine, so each sign of life must suffice.
func TestAnySignOfLifeProtectsARun(t *testing.T) {
	signs := map[string]func(*keeper) (end func()){
		"lock": func(k *keeper) func() {
			lock, err := k.Dir.lock(t.Context())
			must(t, err)
			return func() { must(t, lock.Close()) }
		},
		"socket": func(k *keeper) func() {
			stop, err := k.listen()
			must(t, err)
			return stop
		},
		"progress": func(k *keeper) func() {
			ctx, cancel := context.WithCancel(t.Context())
			var saving sync.WaitGroup
			saving.Go(func() {
				for notify.Wait(ctx, nil, time.Millisecond) {
					k.update(func(*State) {})
				}
			})
			return func() { cancel(); saving.Wait() }
		},
	}
	// Each use of the directory reports whether it has respected the node, which saves step 20 when it is told to leave.
	uses := map[string]func(*session) bool{
		"poll": func(s *session) bool {
			r := order(t, s, Orders{})
			return r.Active && r.Phase == Running && s.exited == nil
		},
		"list": func(s *session) bool {
			all, err := s.parent.list(t.Context(), "")
			return err == nil && len(all) == 1 && all[0].Active
		},
		"second keeper": func(s *session) bool {
			started := false
			must(t, (&keeper{Config: s.Config}).whilePending(t.Context(), func(*Orders, State) error {
				started = true
				return nil
			}))
			return !started
		},
		"removal": func(s *session) bool {
			gone, err := s.remove(t.Context(), Removal{ID: "1", UpTo: 10})
			return err == nil && !gone
		},
		"take-over": func(s *session) bool {
			heir := &session{Config: Config{Dir: Dir(s.parent.path(DirName("1", "b")))}, parent: s.parent}
			must(t, heir.takeOver(t.Context(), TakeOver{ID: "1", From: "a"}))
			return files.Exists(heir.Dir.run().Checkpoints())
		},
	}
	var cases sync.WaitGroup
	for sign, give := range signs {
		for use, respects := range uses {
			s := newSession(t, "true")
			if len(s.Dir.socket()) > 100 {
				t.Skip("the temporary directory has too long a name for a socket")
			}
			o := &Orders{ID: "1"}
			must(t, os.Mkdir(string(s.Dir), 0o700))
			must(t, s.Dir.writeOrders(o))
			k := &keeper{Config: s.Config, probes: agent.NewHealth()}
			k.orders.Store(o)
			end := give(k)
			must(t, k.commit(func(s *State) { s.Phase = Running }))
			ctx, done := context.WithCancel(t.Context())
			cases.Go(func() {
				defer end()
				k.follow(ctx, func() { saveCheckpoint(t, s.Dir, 20) })
			})
			cases.Go(func() {
				defer done()
				if !respects(s) {
					t.Errorf("a %s disregards the %s", use, sign)
				}
			})
		}
	}
	cases.Wait()
}
