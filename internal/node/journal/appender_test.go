package journal

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
)

// server is a file server. The files that were opened before a restart stay invalid.
type server struct {
	restarts atomic.Int64
	silently atomic.Int64 // bytes of the next failing write that arrive nevertheless
}

type connection struct {
	server *server
	since  int64
	file   io.Writer
}

func (s *server) connect(file io.Writer) io.Writer { return connection{s, s.restarts.Load(), file} }

func (c connection) Write(b []byte) (int, error) {
	if c.server.restarts.Load() == c.since {
		return c.file.Write(b)
	}
	_, err := c.file.Write(b[:min(len(b), int(c.server.silently.Swap(0)))])
	return 0, errors.Join(syscall.EIO, err)
}

func TestTheJournalContinuesAfterItsServerHasRestarted(t *testing.T) {
	t.Parallel()
	cut := func(bytes int64) func(string) error {
		return func(path string) error {
			info, err := os.Stat(path)
			if err != nil {
				return err
			}
			return os.Truncate(path, info.Size()-bytes)
		}
	}
	for _, c := range []struct {
		name     string
		silently int64
		change   func(path string) error
		steps    []uint64
		torn     int
	}{
		{"nothing is lost", 0, cut(0), []uint64{1, 2, 3, 4}, 0},
		{"a part of the write has arrived", 20, cut(0), []uint64{1, 2, 3, 4}, 0},
		{"all of the write has arrived", 1 << 20, cut(0), []uint64{1, 2, 3, 4}, 0},
		{"the end of the file is lost", 0, cut(20), []uint64{1, 3, 4}, 1},
		{"the file is lost", 0, func(path string) error { return os.Truncate(path, 0) }, []uint64{3, 4}, 0},
	} {
		dir, server := t.TempDir(), &server{}
		path := filepath.Join(dir, rundir.JournalName)
		w, err := OpenThrough(dir, server.connect)
		if err != nil {
			t.Fatal(err)
		}
		w.Write(Record{T: "step", Step: 1})
		w.Write(Record{T: "step", Step: 2})
		if err := errors.Join(flushed(w), c.change(path)); err != nil {
			t.Fatal(err)
		}
		server.silently.Store(c.silently)
		server.restarts.Add(1)
		w.Write(Record{T: "step", Step: 3})
		_ = flushed(w) // the Flush within it may already have succeeded
		w.Write(Record{T: "step", Step: 4})
		if err := w.Close(); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		f, err := Read(path)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		var steps []uint64
		for _, r := range f.Records {
			if r.T == "step" {
				steps = append(steps, r.Step)
			}
		}
		if !slices.Equal(steps, c.steps) || f.Flaws != nil || len(f.Torn) != c.torn || f.Records[0].T != "open" {
			t.Errorf("%s: steps %v, flaws %v, torn lines %v", c.name, steps, f.Flaws, f.Torn)
		}
	}
}
