// Package brake delays the end of a training run by up to 15 s, so that a test can finish acting on the run.
//
// A test that kills a node and waits for it to rejoin races with the run: on a fast or a busy machine, the last step comes first. So the
// test applies a brake before it starts the nodes, and releases it once it has seen the expected event. From a given step on, braked
// nodes slow down. They do not stop, since a node can only join between two steps. A test that finishes in time never notices the brake.
//
// Only test builds have a brake.
package brake

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Variable is the environment variable that names the File of a process.
const Variable = "DLNODE_BRAKE"

const (
	grace    = 15 * time.Second // see Apply
	maxDelay = time.Second      // per step; far below the other nodes' progress timeout
	poll     = 5 * time.Millisecond
)

// File is the path of a file that exists while the brake is applied.
type File string

// setting is the content of a File.
type setting struct {
	Dir   string // absolute
	Step  uint64
	Delay time.Duration
	Halt  uint64 // the step after which the nodes wait for the release; 0 if there is none
}

// Apply brakes the nodes that start afterwards with a run directory below dir, once they have completed step from. They
// then take 15 s to reach step to, at most a second for each step, and keep that pace afterwards.
func (f File) Apply(dir string, from, to uint64) error {
	if from >= to {
		return fmt.Errorf("brake: there is no step between %d and %d", from, to)
	}
	return f.set(setting{Dir: dir, Step: from, Delay: min(maxDelay, grace/time.Duration(to-from))})
}

// Slow is like Apply, but makes every computation of the run longer by the given time.
func (f File) Slow(dir string, by time.Duration) error { return f.set(setting{Dir: dir, Delay: by}) }

// Halt is like Apply, but each step takes a second, and the nodes do not pass step to before the release. The run then
// cannot end first, however slow the test is.
func (f File) Halt(dir string, from, to uint64) error {
	return f.set(setting{Dir: dir, Step: from, Delay: maxDelay, Halt: to})
}

func (f File) set(s setting) (err error) {
	if s.Dir, err = filepath.Abs(s.Dir); err != nil {
		return err
	}
	return files.WriteJSON(string(f), s)
}

// Release returns all nodes to full speed. The brake need not be applied.
func (f File) Release() error { return files.IgnoreMissing(os.Remove(string(f))) }

// Wait delays the step that follows the completed ones, at most until ctx ends.
type Wait func(ctx context.Context, completed uint64)

// For returns the Wait of the node with a run directory, or nil if that node is not braked.
func (f File) For(dir string) (Wait, error) {
	if f == "" {
		return nil, nil
	}
	s, err := files.ReadJSON[setting](string(f))
	if err != nil {
		return nil, files.IgnoreMissing(err)
	}
	if below, err := isBelow(dir, s.Dir); !below {
		return nil, err
	}
	return func(ctx context.Context, completed uint64) {
		if completed < s.Step {
			return
		}
		halted := s.Halt > 0 && completed >= s.Halt
		end := time.Now().Add(s.Delay)
		delayed := func() bool { return halted || time.Now().Before(end) }
		for f.applied() && ctx.Err() == nil && delayed() {
			time.Sleep(max(poll, s.Delay/1000))
		}
	}, nil
}

func (f File) applied() bool {
	_, err := os.Stat(string(f))
	return err == nil
}

// isBelow reports whether a path is in an absolute directory.
func isBelow(path, dir string) (bool, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return false, err
	}
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel), err
}
