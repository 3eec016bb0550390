//go:build unix && !solaris && !aix

package files

import (
	"errors"
	"os"
	"syscall"
)

const canLock = true

// ErrLocked is returned if another open file, of this process or another one, has the lock.
var ErrLocked = errors.New("locked by another process")

// TryLock locks a file until it is closed. It does not wait. The error is errors.ErrUnsupported if the file system has no
// locks.
func TryLock(f *os.File) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	switch {
	case errors.Is(err, syscall.EWOULDBLOCK):
		return ErrLocked
	case errors.Is(err, syscall.ENOLCK):
		return errors.ErrUnsupported
	}
	return err
}
