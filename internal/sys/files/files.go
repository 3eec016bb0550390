// Package files provides atomic file writes, temporary files that don't outlive a killed process for long, and file locks.
package files

import (
	"errors"
	"io/fs"
	"os"
)

// Replace writes a file atomically: it appears complete or not at all, even if the machine crashes.
func Replace(path string, text []byte) (err error) {
	temp, release, err := Temp(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(temp, path)
}

// ignoreMissing returns err, or nil if a file is missing: another process may have removed it.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
