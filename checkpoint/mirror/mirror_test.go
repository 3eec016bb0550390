package mirror_test

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

func require(t testing.TB, got, want []uint64) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("the service has versions %v, want %v", got, want)
	}
}

func none(checkpoint.Run) bool { return false }

// After each request of an upload, at which the process may die, a reader finds only whole checkpoints, and another process
// completes the upload.
func TestADeadUploadLeavesNothingHalf(t *testing.T) {
	t.Parallel()
	step := 1
	if testing.Short() {
		step = 5
	}
	for _, plain := range []bool{false, true} {
		for n := 0; ; n += step {
			s, local := newService(), disk(t)
			s.plain = plain
			m, _ := open(t, s.client())
			save(t, local, 1, 2)
			m.Offer(local, run, 1)
			if err := m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			m, _ = open(t, s.client())
			m.Offer(local, run, 2)
			if err := m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			require(t, versionsOf(t, s), []uint64{1, 2})
			save(t, local, 3)

			dying := s.client()
			m, _ = open(t, dying)
			dying.left = n
			s.changes = func(s *service) {
				s.mu.Unlock()
				defer s.mu.Lock()
				versionsOf(t, s)
			}
			m.Offer(local, run, 3)
			died := m.Close(closed()) != nil
			s.changes = nil
			if got := versionsOf(t, s); !slices.Contains(got, 2) {
				t.Fatalf("after %d requests: versions %v", n, got)
			}
			m, _ = open(t, s.client())
			m.Offer(local, run, 3)
			if err := m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			require(t, versionsOf(t, s), []uint64{2, 3})
			if !died && dying.left > 0 {
				break // the upload was over before it could die
			}
		}
	}
}

func TestHalfAnHourWithoutTheServiceLosesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, local := newService(), disk(t)
		c := s.client()
		m, log := open(t, c)
		start := time.Now()
		c.fail = func() error {
			if time.Since(start) < 30*time.Minute {
				return errors.New("connection refused")
			}
			return nil
		}
		for v := uint64(1); v <= 40; v++ { // one a minute
			save(t, local, v)
			m.Offer(local, run, v)
			if _, err := local.Prune(run, v, 1); err != nil {
				t.Fatal(err)
			}
			if kept, _ := local.Versions(run); len(kept) > 3 {
				t.Fatalf("the disk has %v, want the newest, the one that waits and the one that is copied", kept)
			}
			time.Sleep(time.Minute)
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		require(t, versionsOf(t, s), []uint64{39, 40})
		for _, want := range []string{"connection refused", "uploads have resumed"} {
			if n := strings.Count(log.String(), want); n != 1 {
				t.Errorf("%q is logged %d times:\n%s", want, n, log)
			}
		}
	})
}

func TestTheNextStartCopiesWhatTheLastCouldNot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, local := newService(), disk(t)
		c := s.client()
		m, _ := open(t, c)
		c.fail = func() error { return errors.New("connection refused") }
		save(t, local, 7)
		m.Offer(local, run, 7)
		err := m.Close(closed())
		if left := (*mirror.LeftError)(nil); !errors.As(err, &left) || !strings.Contains(err.Error(), "/run/checkpoints/5401020300000000/000000000007") {
			t.Fatalf("%v, want a LeftError with the path", err)
		}
		m, _ = open(t, s.client())
		if _, err := m.Restore(t.Context(), local, run, none); err != nil {
			t.Fatal(err)
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		require(t, versionsOf(t, s), []uint64{7})
	})
}

func TestAnEmptyDiskGetsTheNewestValidCheckpoint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, local := newService(), disk(t)
		m, _ := open(t, s.client())
		for _, v := range []uint64{0, 5, 6} { // 0 is the starting state of a fork
			save(t, local, v)
			m.Offer(local, run, v)
			synctest.Wait()
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		require(t, versionsOf(t, s), []uint64{0, 5, 6})
		corrupt := checkpoint.Name(run, 6) + "/model.safetensors"
		o := s.objects[corrupt]
		o.content[len(o.content)-1] ^= 1

		c, fresh := s.client(), disk(t)
		c.cut = 50 // connections break all the time: that is not corruption
		m, _ = open(t, c)
		skipped, err := m.Restore(t.Context(), fresh, run, none)
		if err != nil || len(skipped) != 1 || !strings.HasSuffix(skipped[0].Path, checkpoint.Name(run, 6)) || !strings.HasPrefix(skipped[0].Reason, "model.safetensors: digest mismatch") {
			t.Fatal(skipped, err)
		}
		if got, _ := fresh.Versions(run); !slices.Equal(got, []uint64{0, 5}) {
			t.Fatalf("the disk has %v, want 0 and 5", got)
		}
		save(t, fresh, 6) // training comes there again
		m.Offer(fresh, run, 6)
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		require(t, versionsOf(t, s), []uint64{0, 5, 6})
	})
}

func TestManyWritersOfOneRunAreHarmless(t *testing.T) {
	t.Parallel()
	for _, plain := range []bool{false, true} {
		s := newService()
		s.plain = plain
		var all sync.WaitGroup
		for range 6 {
			all.Go(func() {
				local := disk(t)
				m, log := open(t, s.client())
				for v := uint64(1); v <= 20; v++ {
					save(t, local, v)
					m.Offer(local, run, v)
				}
				if err := m.Close(t.Context()); err != nil || strings.Contains(log.String(), "ERROR") {
					t.Errorf("%v\n%s", err, log)
				}
			})
		}
		all.Wait()
		if got := versionsOf(t, s); !slices.Contains(got, 20) || len(got) > 2 {
			t.Errorf("versions %v, want 20 and at most one more", got)
		}
	}
}

func TestAnotherStateOfTheSameVersionIsReportedAndChangesNothing(t *testing.T) {
	t.Parallel()
	s, local, wrong := newService(), disk(t), disk(t)
	m, _ := open(t, s.client())
	save(t, local, 4)
	m.Offer(local, run, 4)
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	before := fmt.Sprint(s.objects)
	other := snapshot(4)
	other.Model[0].Data[1]++
	if _, err := wrong.Save(other); err != nil {
		t.Fatal(err)
	}
	m, log := open(t, s.client())
	m.Offer(wrong, run, 4)
	if err := m.Close(t.Context()); !errors.As(err, new(*mirror.LeftError)) || !errors.Is(err, checkpoint.ErrConflict) {
		t.Errorf("%v, want a LeftError with the conflict", err)
	}
	if !strings.Contains(log.String(), checkpoint.ErrConflict.Error()) || fmt.Sprint(s.objects) != before {
		t.Errorf("the log:\n%s", log)
	}
}

func TestLeftoversGoAfterADayAndForeignObjectsStay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, local := newService(), disk(t)
		dead, _, _ := strings.Cut(checkpoint.Name(run, 1), "/")
		half, foreign := dead+"/000000000001/model.safetensors", dead+"/000000000001/notes.txt"
		for _, name := range []string{half, foreign} {
			s.objects[name] = object{content: []byte("x"), modified: time.Now()}
		}
		sendOne(t, s, local, 2)
		if _, there := s.objects[half]; !there {
			t.Error("what may be an upload in progress was removed")
		}
		time.Sleep(25 * time.Hour)
		sendOne(t, s, local, 3)
		if _, there := s.objects[half]; there {
			t.Error("after a day the leftover is still there")
		}
		if _, there := s.objects[foreign]; !there {
			t.Error("an object of somebody else was removed")
		}
	})
}

func sendOne(t *testing.T, s *service, local *checkpoint.Store, version uint64) {
	t.Helper()
	m, _ := open(t, s.client())
	save(t, local, version)
	m.Offer(local, run, version)
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func TestPermanentErrorsAreReportedAtTheStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newService().client()
		c.fail = func() error { return fmt.Errorf("access denied: %w", fs.ErrPermission) }
		start := time.Now()
		_, err := mirror.Open(t.Context(), mirror.Config{Objects: c})
		if !errors.Is(err, fs.ErrPermission) || time.Since(start) > 0 {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		c.fail = func() error { return fmt.Errorf("no such bucket: %w", fs.ErrInvalid) }
		if _, err := mirror.Open(t.Context(), mirror.Config{Objects: c, MayBeAway: true}); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("%v, want that of the bucket", err)
		}
		c.fail = func() error { return errors.New("connection refused") }
		if _, err = mirror.Open(t.Context(), mirror.Config{Objects: c}); err == nil || time.Since(start) > time.Minute {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		m, err := mirror.Open(t.Context(), mirror.Config{Objects: c, MayBeAway: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// A node with a run on its disk starts and trains with rejected credentials, and waits at the end until they are renewed.
func TestRejectedCredentialsAreNamedUntilTheyAreRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, local, log := newService(), disk(t), &testlog.Text{}
		c, start := s.client(), time.Now()
		c.fail = func() error {
			if time.Since(start) < 18*time.Minute {
				return fmt.Errorf("the key has expired: %w", fs.ErrPermission)
			}
			return nil
		}
		save(t, local, 7)
		m, err := mirror.Open(t.Context(), mirror.Config{Objects: c, MayBeAway: true, Log: slog.New(slog.NewTextHandler(log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Restore(t.Context(), local, run, none); err != nil {
			t.Fatal(err)
		}
		if err := m.Trouble(); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("the trouble is %v", err)
		}
		if err := m.Close(t.Context()); err != nil || m.Trouble() != nil {
			t.Error(err, m.Trouble())
		}
		require(t, versionsOf(t, s), []uint64{7})
		waits := 0
		for l := range strings.Lines(log.String()) {
			if strings.Contains(l, "waiting for the last checkpoint to be uploaded") && strings.Contains(l, "the key has expired") {
				waits++
			}
		}
		if waits != 4 { // after 5 seconds, and then every 5 minutes
			t.Errorf("the cause of waiting is named %d times, want 4:\n%s", waits, log)
		}
	})
}

func TestASilentServiceIsANamedWaitWithALimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, log := newService().client(), &testlog.Text{}
		cfg := mirror.Config{Objects: c, Log: slog.New(slog.NewTextHandler(log, nil))}
		store, failed, err := cfg.Store(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour) // the limit does not run between two reads
		c.silent = true
		for i, call := range []struct {
			name  string
			limit time.Duration
			do    func() error
		}{
			{"Open", 20 * time.Second, func() error { _, err := mirror.Open(t.Context(), cfg); return err }},
			{"Store", 20 * time.Second, func() error { _, _, err := cfg.Store(t.Context()); return err }},
			{"a later read", 2 * time.Minute, func() error { _, err := store.List(); return errors.Join(failed(), err) }},
		} {
			start := time.Now()
			err := call.do()
			if took := time.Since(start); err == nil || !strings.Contains(err.Error(), "mem://service has not answered") || took != call.limit {
				t.Errorf("%s: %v after %v, want silence after %v", call.name, err, took, call.limit)
			}
			if strings.Count(log.String(), "waiting for mem://service") != i+1 {
				t.Errorf("%s has not logged its wait once:\n%s", call.name, log)
			}
		}
	})
}

func TestAServiceThatFallsSilentIsNamedWithinAMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, local := newService().client(), disk(t)
		m, log := open(t, c)
		save(t, local, 1, 2)

		c.delay = 15 * time.Second
		m.Offer(local, run, 1)
		time.Sleep(time.Hour)
		synctest.Wait() // orders the upload before the change of the client
		if strings.Contains(log.String(), "failing") {
			t.Errorf("a slow service counts as silent:\n%s", log)
		}

		c.silent = true
		m.Offer(local, run, 2)
		time.Sleep(time.Minute)
		if m.Trouble() == nil || strings.Count(log.String(), "mem://service has not answered") != 1 {
			t.Errorf("the trouble is %v, and the log is:\n%s", m.Trouble(), log)
		}
		if err := m.Close(closed()); err == nil {
			t.Error("the last checkpoint counts as uploaded")
		}
	})
}

func TestTheLimitAllowsASlowServiceAndHidesNoCause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newService().client()
		c.delay = 8 * time.Second
		m, _ := open(t, c)
		if err := m.Close(t.Context()); err != nil {
			t.Error(err)
		}
		cause := errors.New("TLS handshake timeout")
		c.fail = func() error { return cause } // the second probe is in progress at the limit
		if _, err := mirror.Open(t.Context(), mirror.Config{Objects: c}); !errors.Is(err, cause) {
			t.Errorf("got %v, want %v", err, cause)
		}
	})
}
