package rundir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestADirectoryStaysInUseWhenItsLockIsLost(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	holder, err := Acquire(dir, "node a")
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.file.Close(); err != nil { // as when the file server restarts
		t.Fatal(err)
	}
	_, err = Acquire(dir, "node b")
	if used, ok := errors.AsType[*InUseError](err); !ok || !strings.Contains(used.Holder, "(node a, ") {
		t.Errorf("while the holder lives: %v", err)
	}
	if err := holder.Release(); err != nil {
		t.Fatal(err)
	}
	next, err := Acquire(dir, "node b")
	if err != nil {
		t.Fatalf("after its release: %v", err)
	}
	if err := next.Release(); err != nil {
		t.Fatal(err)
	}
}

func TestADirectoryIsFreeWhenItsHolderNoLongerCounts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, LockName)
	if err := errors.Join(os.WriteFile(path, nil, 0o666), writeHolder(path, "node a"), writeBeat(path, "7")); err != nil {
		t.Fatal(err)
	}
	l, err := Acquire(dir, "node b")
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Release(); err != nil {
		t.Fatal(err)
	}
}
