package rundir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Lock is held by the process that uses a run directory, since two processes would both write its journal. The system
// releases it when the process ends, even after kill -9. The file stays, because a process that removed it could remove
// the lock file of the next process.
type Lock struct {
	file          io.Closer
	stopHeartbeat func()
}

// InUseError is the error of Acquire for a directory that another process uses.
type InUseError struct {
	Dir    string
	Holder string // description of the holding process; "" if not written yet
}

func (e *InUseError) Error() string {
	by := "another process"
	if e.Holder != "" {
		by = e.Holder
	}
	return fmt.Sprintf("run directory %s is in use by %s: stop it, or choose another directory with --dir", e.Dir, by)
}

// Acquire locks a directory, which it creates as a private one if necessary. what describes this process, such
// as "node a". The error is an *InUseError if another process has the lock, or shows by its heartbeat that it has
// only lost it. Acquire rejects a directory that fails [Dir.CheckLinks].
func Acquire(dir, what string) (*Lock, error) {
	if err := files.MkdirPrivate(dir); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	if err := Dir(dir).CheckLinks(); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	path := filepath.Join(dir, LockName)
	file, err := files.Lock(path, os.O_CREATE)
	l := &Lock{file, func() {}}
	switch {
	case errors.Is(err, errors.ErrUnsupported): // the heartbeat is the only evidence
	case errors.Is(err, files.ErrLocked):
		return nil, &InUseError{dir, readHolder(path)}
	case files.IsRefusal(err):
		return nil, fmt.Errorf("run directory: %w", err)
	case err != nil:
		return nil, fmt.Errorf("run directory: lock %s: %w", path, err)
	}
	if isBeating(path) {
		_ = l.Release() // nothing was written
		return nil, &InUseError{dir, readHolder(path)}
	}
	if err := writeHolder(path, what); err != nil {
		return nil, fmt.Errorf("run directory: %w", errors.Join(err, l.Release()))
	}
	l.stopHeartbeat = startHeartbeat(path)
	_ = files.SweepDir(dir) // leftovers of killed processes only cost space
	return l, nil
}

// Share locks an existing directory for processes that use it together. Where locks work, they and a caller of Acquire exclude each other.
func Share(dir, what string) (*Lock, error) {
	if err := Dir(dir).CheckLinks(); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	path := filepath.Join(dir, LockName)
	f, err := files.OpenStoredFile(path, os.O_RDONLY|os.O_CREATE, 0o666)
	if err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	_ = f.Close() // nothing was written
	file, err := files.LockShared(path)
	if errors.Is(err, files.ErrLocked) {
		return nil, &InUseError{dir, readHolder(path)}
	}
	if readBeat(path) == "" || hasDied(readHolder(path)) { // else a holder that has lost its lock may still count
		_ = writeHolder(path, what) // only for messages; SMB rejects writes to a locked file
	}
	return &Lock{file, func() {}}, nil
}

// Release releases the lock. A second call does nothing.
func (l *Lock) Release() error {
	l.stopHeartbeat()
	return l.file.Close()
}

// Windows locks the first byte of the file against reading, so the holder is stored after it, in a fixed-length field: no
// process has to truncate the file.
const (
	holderAt  = 1
	holderLen = 255
)

func writeHolder(path, what string) error {
	f, err := files.OpenStoredFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	host, _ := os.Hostname() // "" is as good as none
	text := fmt.Sprintf("process %d on %s (%s, since %s)", os.Getpid(), host, what, time.Now().Format(time.DateTime))
	_, err = f.WriteAt(fmt.Appendf(nil, "%-*.*s\n", holderLen-1, holderLen-1, text), holderAt)
	return errors.Join(err, f.Close())
}

func readHolder(path string) string { return readField(path, holderAt, holderLen) }

// readField returns a part of a lock file, or "" if it cannot be read.
func readField(path string, at int64, length int) string {
	f, err := files.OpenStored(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	b := make([]byte, length)
	n, _ := f.ReadAt(b, at)
	return strings.TrimSpace(string(b[:n]))
}
