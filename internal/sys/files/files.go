// Package files writes files that are never seen in part, and locks them.
package files

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Replace writes a file, which appears whole or not at all, also if the machine fails meanwhile. A process that is killed on
// the way leaves a temporary file, which Sweep removes.
func Replace(path string, text []byte) error {
	f, err := create(path)
	if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
		failed.Path = path // nobody knows the temporary file
	}
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	err = errors.Join(err, f.Chmod(0o644), f.Sync())
	if !canLock { // Windows renames no open file; elsewhere, it stays locked until it has its name
		err = errors.Join(err, f.Close())
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if canLock {
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		err = errors.Join(err, ignoreMissing(os.Remove(f.Name())))
	}
	return err
}

// create makes a temporary file for a path and locks it, so that Sweep sees that somebody writes it.
func create(path string) (*os.File, error) {
	for {
		f, err := os.CreateTemp(filepath.Dir(path), prefix(path)+"*"+suffix)
		if err != nil {
			return nil, err
		}
		if err = TryLock(f); err == nil {
			_, err = os.Lstat(f.Name())
		} else if !errors.Is(err, ErrLocked) {
			return f, nil // nobody can lock files here, so nobody sweeps
		}
		if err == nil {
			return f, nil
		}
		if err = errors.Join(err, f.Close()); !errors.Is(err, ErrLocked) && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		} // else a Sweep took it before it was locked
	}
}

// Temporary files are called .NAME.DIGITS.part.
func prefix(path string) string { return "." + filepath.Base(path) + "." }

const suffix = ".part"

// Sweep removes the temporary files of a path that no process writes any more. Without locks, it removes none.
func Sweep(path string) error {
	if !canLock {
		return nil
	}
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
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	err = TryLock(f)
	if err == nil {
		err = os.Remove(path)
	} else if errors.Is(err, ErrLocked) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, f.Close())
}

// ignoreMissing returns err, and nil if a file is missing: another process may have removed it.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
