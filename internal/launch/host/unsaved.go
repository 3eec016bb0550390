package host

import (
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// An unsavedState is the last state of a node whose disk has rejected the checkpoint. The keeper holds it until the
// disk takes it, or a client has fetched it.
type unsavedState struct {
	snapshot *checkpoint.Snapshot
	store    string // the directory of the node's checkpoints
	keep     int    // as in checkpoint.Policy

	// checkpoint returns the files of the checkpoint. They take memory, so they are made when a client asks for them.
	checkpoint func() (*memoryFS, error)

	// These belong to the keeper's goroutine.
	failure error     // of the last attempt to save
	retryAt time.Time // of the next
}

func newUnsavedState(snapshot *checkpoint.Snapshot, store string, keep int, failure error) *unsavedState {
	u := &unsavedState{snapshot: snapshot, store: store, keep: keep, failure: failure}
	u.retryAt = time.Now().Add(time.Second)
	u.checkpoint = sync.OnceValues(func() (*memoryFS, error) {
		memory := newMemoryFS(checkpoint.OS(), memlimit.SpareFor(math.MaxInt64))
		if err := u.write(memory, 0); err != nil {
			return nil, fmt.Errorf("step %d is only in its node's memory (%v), and can't be sent from there: %v",
				snapshot.Step, failure, err)
		}
		return memory, nil
	})
	return u
}

func (u *unsavedState) describe() *Saved {
	return &Saved{Newest: u.snapshot.Transition, Step: u.snapshot.Step}
}

func (u *unsavedState) write(fsys checkpoint.FS, keep int) error {
	store, err := checkpoint.Open(fsys, u.store)
	if err != nil {
		return err
	}
	return checkpoint.WriteOne(store, keep, u.snapshot).Err // the next checkpoint prunes what this one could not
}

// save writes the checkpoint to the disk, or returns why that has failed. It spends at most a tenth of the time on
// attempts, since each fills the disk for a moment.
func (u *unsavedState) save() error {
	began := time.Now()
	if began.After(u.retryAt) {
		u.failure = u.write(checkpoint.OS(), u.keep)
		u.retryAt = began.Add(10 * time.Since(began))
	}
	return u.failure
}

// answer is like pull.Answer for a store that has the checkpoint.
func (u *unsavedState) answer(name string, r pipe.Request) ([]byte, error) {
	if name != "" && !filepath.IsLocal(name) {
		return nil, fmt.Errorf("%q is not part of a checkpoint", name)
	}
	memory, err := u.checkpoint()
	if err != nil {
		return nil, err
	}
	path := filepath.Join(u.store, filepath.FromSlash(name))
	if isListing(name) {
		names, err := memory.ReadDir(path)
		return []byte(strings.Join(names, "\n")), err
	}
	f := memory.file(path)
	switch {
	case f == nil:
		return pull.Answer(u.store, name, r.Offset, r.Length)
	case r.Length == 0:
		return strconv.AppendInt(nil, f.size, 10), nil
	}
	return io.ReadAll(io.NewSectionReader(f, r.Offset, int64(r.Length)))
}

// isListing reports whether a name of pull.Checkpoints stands for a directory.
func isListing(name string) bool { return name == "" || strings.HasSuffix(name, "/") }
