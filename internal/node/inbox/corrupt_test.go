package inbox

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A corruption changes all files of a store that match a pattern.
type corruption struct {
	name, files string
	change      func(path string) error
	want        string // in the error, if they are the writer's files
}

var corruptions = []corruption{
	{"missing programs", "*.program", os.Remove, "is missing"},
	{"truncated programs", "*.program", truncateTo(7), "does not match its hash"},
	{"extended blocks", "*.block", extend, "its list of programs is invalid"},
	{"truncated blocks", "*.block", truncateTo(7), "it is not a block"},
	{"empty blocks", "*.block", truncateTo(0), "it is not a block"},
}

func truncateTo(size int64) func(string) error {
	return func(path string) error { return os.Truncate(path, size) }
}

func extend(path string) error {
	data, err := os.ReadFile(path)
	return errors.Join(err, os.WriteFile(path, append(data, 0xff), 0o600))
}

func (c corruption) apply(t *testing.T, s *Store) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(s.dir, c.files))
	for _, path := range paths {
		err = errors.Join(err, c.change(path))
	}
	if err != nil || paths == nil {
		t.Fatalf("cannot corrupt %v: %v", paths, err)
	}
}

// feedWithProgram returns a store with a feed, and the number of batches up to the first program.
func feedWithProgram(t *testing.T) (writer *Store, count int) {
	t.Helper()
	writer, _ = writeTensorFeed(t)
	for ; ; count++ {
		b, err := writer.Batch(uint64(count), layout)
		if err != nil {
			t.Fatal(err)
		}
		if b.Program != "" {
			return writer, count + 1
		}
	}
}

// copyOf returns a store with copies of the first batches of the writer.
func copyOf(t *testing.T, writer *Store, count int) *Store {
	t.Helper()
	m := Mirror{Store: NewStore(t.TempDir())}
	for number := range uint64(count) {
		if _, err := m.CopyNext(t.Context(), serve(writer).Answer, number); err != nil {
			t.Fatal(err)
		}
	}
	return m.Store
}

// send keeps copying the blocks that a store lacks from the writer, as the command does with one host.
func send(t *testing.T, writer, to *Store) {
	var running sync.WaitGroup
	running.Go(func() {
		for m := (Mirror{Store: to}); t.Context().Err() == nil; {
			if _, err := m.CopyNext(t.Context(), serve(writer).Answer, 0); err != nil { // the command retries too
				notify.Wait(t.Context(), nil, longestAwait)
			}
		}
	})
	t.Cleanup(running.Wait)
}

// consume returns the first error of a node that needs the first batches.
func consume(t *testing.T, in *Inbox, count int) error {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for number := range uint64(count) {
		if _, err := in.Batch(ctx, number); err != nil {
			return err
		}
	}
	return nil
}

func TestACorruptCopyIsReplacedFromAnIntactHostOrFromTheWriter(t *testing.T) {
	t.Parallel()
	for _, c := range corruptions {
		for _, origin := range []string{"host", "writer"} {
			t.Run(c.name+" from the "+origin, func(t *testing.T) {
				t.Parallel()
				writer, count := feedWithProgram(t)
				own, first, second := NewStore(t.TempDir()), copyOf(t, writer, count), copyOf(t, writer, count)
				c.apply(t, first)
				if origin == "writer" { // all hosts have lost power
					own = copyOf(t, writer, count)
					c.apply(t, own)
					c.apply(t, second)
					send(t, writer, second)
				}
				if err := consume(t, open(t, own, serve(first).Answer, serve(second).Answer), count); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

func TestACorruptFeedGivesAnErrorOnEachMachine(t *testing.T) {
	t.Parallel()
	for _, c := range corruptions {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			writer, count := feedWithProgram(t)
			c.apply(t, writer)
			receiver := NewStore(t.TempDir())
			send(t, writer, receiver)
			other := open(t, NewStore(t.TempDir()), serve(receiver).Answer)
			for _, in := range []*Inbox{other, open(t, receiver), open(t, writer)} {
				err := consume(t, in, count)
				if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), writer.dir) {
					t.Errorf("got the error %v, want %q for a block of the writer", err, c.want)
				}
			}
		})
	}
}
