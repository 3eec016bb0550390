//go:build unix

package journal

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// hungDisk completes no write until resume is closed.
type hungDisk struct {
	smallDisk
	resume chan struct{}
}

func (d *hungDisk) Write(b []byte) (int, error) {
	<-d.resume
	return len(b), nil
}

func TestADiskThatDoesNotRespondDelaysNeitherWriteNorClose(t *testing.T) {
	longtest.OnlyOrRaced(t)
	if testing.Short() {
		t.Skip("takes seconds")
	}
	t.Parallel()
	d := &hungDisk{resume: make(chan struct{})}
	j := startOn(t, d)
	j.closeLimit = 100 * time.Millisecond
	for range 2 * maxRecords { // a Write that blocked would never return
		j.Write(Record{T: "step"})
	}
	if err := j.Flush(); err != errStuck {
		t.Errorf("after %d records: %v", 2*maxRecords, err)
	}
	started := time.Now()
	if err := j.Close(); err == nil || time.Since(started) < j.closeLimit {
		t.Errorf("closed after %v: %v", time.Since(started), err)
	}
	close(d.resume)
	<-j.done
}

func TestALinkOrAPipeIsNeverWritten(t *testing.T) {
	t.Parallel()
	victim := filepath.Join(t.TempDir(), "victim")
	kinds := map[string]func(path string) error{
		"link": func(path string) error { return os.Symlink(victim, path) },
		"pipe": func(path string) error { return syscall.Mkfifo(path, 0o600) },
	}
	for kind, create := range kinds {
		dir := t.TempDir()
		path, server := filepath.Join(dir, rundir.JournalName), &server{}
		w, err := OpenThrough(dir, server.connect)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(flushed(w), os.Remove(path), create(path)); err != nil {
			t.Fatal(err)
		}
		server.restarts.Add(1)
		w.Write(Record{T: "epoch"})
		if err := flushed(w); err == nil {
			t.Fatal("the write has not failed")
		}
		_, opened := Open(dir)
		_, appended := AppendLines(path, []byte("{}\n"))
		for i, err := range []error{w.Close(), opened, appended} {
			if err == nil || !strings.Contains(err.Error(), path) {
				t.Errorf("%s, call %d: %v", kind, i, err)
			}
		}
	}
	if _, err := os.Lstat(victim); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the target of the link: %v", err)
	}
}
