//go:build unix

package journal

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// A disk that doesn't respond, here a pipe without a reader, delays neither Write nor Close.
func TestWriterOnADiskThatDoesNotRespond(t *testing.T) {
	longtest.OnlyOrRaced(t)
	if testing.Short() {
		t.Skip("takes seconds")
	}
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, rundir.JournalName)
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Skip(err)
	}
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close() // wakes the writer up
	if _, err := pipe.Write(make([]byte, 64<<10)); err != nil {
		t.Fatal(err)
	}
	j, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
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
	go func() {
		b := make([]byte, 1<<20)
		for n := 1; n > 0; n, _ = pipe.Read(b) {
		}
	}()
	<-j.done
}
