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

func TestSweepRemovesOnlyWhatReplaceLeaves(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{".a.12.part", ".a.gz.12.part", ".a.part", ".b.12.part", "a"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := Sweep(filepath.Join(dir, "a")); err != nil {
		t.Fatal(err)
	}
	var left []string
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		left = append(left, e.Name())
	}
	if want := []string{".a.gz.12.part", ".a.part", ".b.12.part", "a"}; err != nil || advisoryLocks && !slices.Equal(left, want) {
		t.Errorf("%v are left (%v), want %v", left, err, want)
	}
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
