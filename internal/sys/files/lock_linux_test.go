package files

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Older releases call flock(2) directly.
func TestLockAndFlockExcludeEachOther(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a")
	lock, err := Lock(path, os.O_CREATE)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	flock := func() error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }
	if err := flock(); !errors.Is(err, syscall.EWOULDBLOCK) {
		t.Errorf("flock of a locked file: %v", err)
	}
	if err := errors.Join(lock.Close(), lock.Close(), flock()); err != nil {
		t.Fatal(err)
	}
	lock, err = LockTemp(path)
	if !errors.Is(err, ErrLocked) || lock.Close() != nil {
		t.Errorf("LockTemp after flock: %v", err)
	}
}
