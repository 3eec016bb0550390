// Package files provides atomic file writes and file locks.
package files

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Replace writes a file atomically: it appears complete or not at all, even if the machine crashes. A process that is killed
// during the write leaves a temporary file, which Sweep removes.
func Replace(path string, text []byte) error {
	f, lock, err := create(path)
	if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
		failed.Path = path // the name of the temporary file means nothing to users
	}
	if err != nil {
		return err
	}
	defer lock.Close() // after the rename
	if _, err = f.Write(text); errors.Is(err, fs.ErrPermission) && lock.Close() == nil {
		_, err = f.WriteAt(text, 0) // SMB makes locks mandatory for other descriptors: see flock(2)
	}
	if err = errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		err = errors.Join(err, ignoreMissing(os.Remove(f.Name())))
	}
	return err
}

// create creates a temporary file for path and locks it, so that Sweep sees that it is in use.
func create(path string) (*os.File, io.Closer, error) {
	for {
		f, err := os.CreateTemp(filepath.Dir(path), prefix(path)+"*"+suffix)
		if err != nil {
			return nil, nil, err
		}
		lock, err := LockTemp(f.Name())
		if err == nil {
			_, err = os.Lstat(f.Name())
		}
		if !errors.Is(err, ErrLocked) && !errors.Is(err, fs.ErrNotExist) {
			return f, lock, nil // if the file cannot be locked, Sweep cannot lock and remove it either
		}
		_, _ = f.Close(), lock.Close() // a Sweep got to the file before it was locked
	}
}

// Temporary files are named .NAME.DIGITS.part.
func prefix(path string) string { return "." + filepath.Base(path) + "." }

const suffix = ".part"

// Sweep removes the temporary files of a path that no process is writing. Without locks, it removes none.
func Sweep(path string) error {
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return ignoreMissing(err)
	}
	for _, d := range entries {
		rest, ours := strings.CutPrefix(d.Name(), prefix(path))
		digits, part := strings.CutSuffix(rest, suffix)
		if !ours || !part || digits == "" || strings.Trim(digits, "0123456789") != "" {
			continue
		}
		if err := removeUnlocked(filepath.Join(filepath.Dir(path), d.Name())); ignoreMissing(err) != nil {
			return fmt.Errorf("removing an abandoned file: %w", err)
		}
	}
	return nil
}

func removeUnlocked(path string) error {
	lock, err := LockTemp(path)
	if err == nil {
		err = os.Remove(path)
	} else if errors.Is(err, ErrLocked) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, lock.Close())
}

// ignoreMissing returns err, or nil if a file is missing: another process may have removed it.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
