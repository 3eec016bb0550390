//go:build unix && !solaris && !aix

package files

import (
	"errors"
	"os"
	"syscall"
)

// TryLock locks a file until it is closed. It does not wait. The error is errors.ErrUnsupported if the file system has no
// locks. New code should use LockTemp, which takes the same lock.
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
