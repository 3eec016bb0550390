// Package disk recognizes the errors of a full disk, which differ between operating systems.
package disk

import (
	"errors"
	"slices"
)

// IsFull reports whether a write has failed for lack of space, also because of a quota or a limit on the size of files.
func IsFull(err error) bool {
	return slices.ContainsFunc(fullErrors(), func(full error) bool { return errors.Is(err, full) })
}
