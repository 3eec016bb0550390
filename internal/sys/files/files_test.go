package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Writers and sweepers of one file don't disturb each other.
func TestNoWriterLosesItsFileToASweep(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a")
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 50 {
				if err := errors.Join(Sweep(path), Replace(path, []byte("text"))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
		t.Errorf("the directory has %v, %v, want a", left, err)
	}
}

func TestOnlyAbandonedTemporaryFilesAreRemoved(t *testing.T) {
	if !advisoryLocks {
		t.Skip("no locks on this system")
	}
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	live, release, err := Temp(in("a"))
	if err != nil {
		t.Fatal(err)
	}
	// 1 and 2 are of killed processes. 3 and 4 have no lock file, as those of earlier releases, and 4 is old.
	err = errors.Join(os.Mkdir(live, 0o700), os.Mkdir(in(".a.1.part"), 0o700))
	for _, name := range strings.Fields(".a.1.part/x .a.1.part.lock .a.2.part.lock .a.3.part .a.4.part .a.part .a.gz.5.part .a.gz.5.part.lock") {
		err = errors.Join(err, os.WriteFile(in(name), nil, 0o600))
	}
	old := time.Now().Add(-2 * staleAfter)
	if err := errors.Join(err, os.Chtimes(in(".a.4.part"), old, old), os.Chtimes(live, old, old)); err != nil {
		t.Fatal(err)
	}
	expect := func(err error, want ...string) {
		t.Helper()
		left, _ := fs.Glob(os.DirFS(dir), "*")
		if slices.Sort(want); err != nil || !slices.Equal(left, want) {
			t.Errorf("%v are left (%v), want %v", left, err, want)
		}
	}
	name := filepath.Base(live)
	expect(Replace(in("a"), nil), "a", ".a.3.part", ".a.part", ".a.gz.5.part", ".a.gz.5.part.lock", name, name+lockSuffix)
	expect(SweepDir(dir), "a", ".a.3.part", ".a.part", name, name+lockSuffix)
	expect(release(), "a", ".a.3.part", ".a.part")
}

func TestAFileIsReplacedOrStays(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a")
	for _, text := range []string{"one", "two"} {
		if err := Replace(path, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Errorf("%q, %v, want %q", got, err, text)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "b"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Replace(filepath.Join(dir, "b"), nil); err == nil {
		t.Error("a directory was replaced")
	}
	missing := filepath.Join(dir, "c", "d")
	if err := Replace(missing, nil); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), missing+":") {
		t.Errorf("without its directory: %v, want %s in it", err, missing)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
		t.Errorf("the directory has %v, %v, want a and b", left, err)
	}
}

func TestAFreeLockOfAnotherHostProvesNothing(t *testing.T) {
	dir := t.TempDir()
	own, foreign := filepath.Join(dir, ".a."+hostTag()+"1.part.lock"), filepath.Join(dir, ".a.0123abcd-1.part.lock")
	err := errors.Join(os.WriteFile(own, nil, 0o600), os.WriteFile(foreign, nil, 0o600), SweepDir(dir))
	if err != nil || Exists(own) == advisoryLocks || !Exists(foreign) {
		t.Errorf("this host's file exists: %v, the other's: %v (%v)", Exists(own), Exists(foreign), err)
	}
}

func TestCreateKeepsAnExistingFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a")
	first, second := Create(path, []byte("one")), Create(path, []byte("two"))
	if text, err := os.ReadFile(path); first != nil || !errors.Is(second, fs.ErrExist) || string(text) != "one" {
		t.Errorf("got %q, %v after %v and %v", text, err, first, second)
	}
}
