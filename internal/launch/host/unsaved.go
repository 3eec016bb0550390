package host

import (
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// An unsavedState is the last state of a node whose disk has rejected the checkpoint. The keeper holds it until the
// disk takes it, or a client has fetched it.
type unsavedState struct {
	runner.Unsaved
	mu     sync.Mutex
	memory *memoryFS // has the files of the checkpoint; nil until a client asks for them
}

// files returns the files of the checkpoint. If the memory does not suffice, the next call tries again.
func (u *unsavedState) files(spare int64) (*memoryFS, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.memory == nil {
		memory, unpruned := newMemoryFS(checkpoint.OS(), spare), u.Unsaved
		unpruned.Keep = 0
		if _, _, err := unpruned.Write(memory); err != nil {
			return nil, fmt.Errorf("step %d is only in its node's memory, and can't be sent from there: %v",
				u.Snapshot.Step, err)
		}
		u.memory = memory
	}
	return u.memory, nil
}

// answer is like pull.Answer for a store that has the checkpoint.
func (u *unsavedState) answer(name string, r pipe.Request) ([]byte, error) {
	if name != "" && !filepath.IsLocal(name) {
		return nil, fmt.Errorf("%q is not part of a checkpoint", name)
	}
	memory, err := u.files(memlimit.SpareFor(math.MaxInt64))
	if err != nil {
		return nil, err
	}
	path := filepath.Join(u.Store, filepath.FromSlash(name))
	if isListing(name) {
		names, err := memory.ReadDir(path)
		return []byte(strings.Join(names, "\n")), err
	}
	f := memory.file(path)
	switch {
	case f == nil:
		return pull.Answer(u.Store, name, r.Offset, r.Length)
	case r.Length == 0:
		return strconv.AppendInt(nil, f.size, 10), nil
	}
	return io.ReadAll(io.NewSectionReader(f, r.Offset, int64(r.Length)))
}

// isListing reports whether a name of pull.Checkpoints stands for a directory.
func isListing(name string) bool { return name == "" || strings.HasSuffix(name, "/") }
