package files

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"runtime"

	"github.com/gofrs/flock"
)

// ErrLocked means that another process, or another Lock call in this one, holds the lock.
var ErrLocked = errors.New("locked by another process")

// advisoryLocks is true on systems with flock(2) or LockFileEx. Other locks would be released
// when any descriptor of the file is closed.
const advisoryLocks = runtime.GOOS != "solaris" && runtime.GOOS != "illumos" && runtime.GOOS != "aix"

// Lock takes an exclusive lock on the file at path without waiting. flag is 0 or os.O_CREATE. Closing the result releases the
// lock, as does the end of the process; closing it again, or after an error, does nothing.
//
// The error is ErrLocked if the lock is held, and matches errors.ErrUnsupported if the file system has no locks. On a network
// file system, a lock may exclude only the processes of the same host.
func Lock(path string, flag int) (io.Closer, error) {
	if err := prepareLockFile(path); err != nil {
		return io.NopCloser(nil), err
	}
	l := flock.New(path, flock.SetFlag(os.O_RDWR|flag), flock.SetPermissions(0o666))
	return l, lockError(l.TryLock())
}

// LockShared is like LockTemp, but any number of shared locks can be held at once, and the file may be read-only.
func LockShared(path string) (io.Closer, error) {
	if !advisoryLocks {
		return io.NopCloser(nil), errors.ErrUnsupported
	}
	if err := prepareLockFile(path); err != nil {
		return io.NopCloser(nil), err
	}
	l := flock.New(path, flock.SetFlag(os.O_RDONLY))
	return l, lockError(l.TryRLock())
}

// awaitLock creates a file if necessary, and waits for an exclusive lock on it. On a file system without locks, it
// locks nothing.
func awaitLock(path string) (io.Closer, error) {
	if err := checkLockFile(path); err != nil {
		return nil, err
	}
	l := flock.New(path, flock.SetFlag(os.O_RDWR|os.O_CREATE), flock.SetPermissions(0o666))
	err := WhileBusy(l.Lock) // the previous holder may be removing the file
	if err = lockError(true, err); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return nil, err
	}
	return l, nil
}

// prepareLockFile is like checkLockFile, but first replaces a link as [Root.OpenFile] does.
func prepareLockFile(path string) error {
	root, name := rootOf(path)
	if err := root.detach(name, 0); err != nil {
		return root.failed(name, err)
	}
	return checkLockFile(path)
}

// checkLockFile rejects a link, through which a lock would create or lock another file, and a pipe.
func checkLockFile(path string) error {
	root, name := rootOf(path)
	_, _, err := root.locateRegular(name, true)
	return root.refused(name, err)
}

// lockError translates the result of an attempt to lock a file.
func lockError(locked bool, err error) error {
	switch {
	case err != nil && !errors.As(err, new(*fs.PathError)): // the file was opened; file systems reject locks with many different codes
		err = errors.ErrUnsupported
	case err == nil && !locked:
		err = ErrLocked
	}
	return err
}

// LockTemp is Lock for an existing temporary file, which the lock marks as in use. It needs advisory locks, and returns
// errors.ErrUnsupported on systems without them.
func LockTemp(path string) (io.Closer, error) {
	if !advisoryLocks {
		return io.NopCloser(nil), errors.ErrUnsupported
	}
	return Lock(path, 0)
}
