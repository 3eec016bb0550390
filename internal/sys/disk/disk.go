// Package disk recognizes the errors of a full or failing disk, which differ between operating systems.
package disk

import (
	"errors"
	"slices"
	"syscall"
)

// IsFull reports whether a write has failed for lack of space, also because of a quota or a limit on the size of files.
func IsFull(err error) bool {
	return slices.ContainsFunc(fullErrors(), func(full error) bool { return errors.Is(err, full) })
}

// NeedsSpace is like [IsFull], but only for the failures that removing other files can end.
func NeedsSpace(err error) bool { return IsFull(err) && !errors.Is(err, syscall.EFBIG) }

// IsTransient reports whether a file operation has failed for a reason that may pass by itself, such as the restart of
// a file server.
func IsTransient(err error) bool {
	return slices.ContainsFunc(transientErrors(), func(transient error) bool { return errors.Is(err, transient) })
}
