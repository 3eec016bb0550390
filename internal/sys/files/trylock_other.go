//go:build !unix || solaris || aix

package files

import (
	"errors"
	"os"
)

// TryLock fails: this system has no such locks.
func TryLock(*os.File) error { return errors.ErrUnsupported }
