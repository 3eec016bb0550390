//go:build !unix

package files

import (
	"errors"
	"fmt"
	"time"
)

// CheckPrivate always fails, since access lists decide who may read a file.
func CheckPrivate(path string) error {
	return fmt.Errorf("file modes do not restrict access to %s on this system", path)
}

// CheckPersonal accepts a file in the user's configuration directory or in the temporary directory. Both are in the
// user's profile, which others cannot read.
func CheckPersonal(string) error { return nil }

// Arrived always fails, since an archive can choose all times of a file on this system.
func Arrived(string) (time.Time, error) { return time.Time{}, errors.ErrUnsupported }
