package rundir

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// A file server may lose a lock, and some have none. So the holder of a directory also counts in the lock file, after
// its description, and clears the count when it leaves. No clocks are compared.
const (
	beatAt  = holderAt + holderLen
	beatLen = 16

	beatEvery = time.Second
	beatWatch = 5 * beatEvery / 2 // for which the count must stand still, if its process may exist
)

// startHeartbeat counts in the lock file at path. A failed write only withholds evidence, and the next may succeed.
func startHeartbeat(path string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	_ = writeBeat(path, "0")
	go func() {
		defer close(stopped)
		for count := 1; notify.Wait(ctx, nil, beatEvery); count++ {
			_ = writeBeat(path, fmt.Sprint(count))
		}
		_ = writeBeat(path, "")
	}()
	return sync.OnceFunc(func() {
		cancel()
		notify.Wait(context.Background(), stopped, beatEvery) // the disk may hang
	})
}

// writeBeat opens the file each time, since the descriptor may have been lost with the lock.
func writeBeat(path, count string) error {
	f, err := files.OpenStoredFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(fmt.Appendf(nil, "%-*s", beatLen, count), beatAt)
	return errors.Join(err, f.Close())
}

// readBeat returns the count in a lock file, or "".
func readBeat(path string) string { return readField(path, beatAt, beatLen) }

// isBeating reports whether another holder still counts in a lock file. It may watch the file for beatWatch.
func isBeating(path string) bool {
	first := readBeat(path)
	if first == "" || hasDied(readHolder(path)) {
		return false
	}
	for began := time.Now(); time.Since(began) < beatWatch; {
		time.Sleep(beatEvery / 20)
		if count := readBeat(path); count != first {
			return count != ""
		}
	}
	return false
}

// HolderHasDied reports whether the last process that locked the directory ran on this machine, and no longer exists.
// It does not touch the lock.
func (d Dir) HolderHasDied() bool { return hasDied(readHolder(filepath.Join(string(d), LockName))) }

// hasDied reports whether a holder was a process of this machine that no longer exists.
func hasDied(holder string) bool {
	var pid int
	var host string
	if _, err := fmt.Sscanf(holder, "process %d on %s", &pid, &host); err != nil {
		return false
	}
	own, err := os.Hostname()
	return err == nil && strings.EqualFold(host, own) && proc.IsGone(pid)
}
