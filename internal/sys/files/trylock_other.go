//go:build !unix || solaris || aix

package files

import (
	"errors"
	"os"
)

const canLock = false

// ErrLocked is returned if another open file, of this process or another one, has the lock.
var ErrLocked = errors.New("locked by another process")

// TryLock fails: this system has no such locks.
func TryLock(*os.File) error { return errors.ErrUnsupported }
