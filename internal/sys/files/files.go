// Package files provides atomic file writes, temporary files that don't outlive a killed process for long, and file locks.
package files

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Replace writes a file atomically: it appears complete or not at all, even if the machine crashes.
func Replace(path string, text []byte) error { return ReplaceAs(path, text, 0o644, -1) }

// ReplaceAs is Replace with the given permissions and group; -1 is the group of the process.
func ReplaceAs(path string, text []byte, mode fs.FileMode, gid int) error {
	return replace(path, bytes.NewReader(text), mode, gid)
}

// Write is Replace for content that may be larger than memory. It creates the file's directory if necessary.
func Write(path string, content io.WriterTo) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return replace(path, content, 0o644, -1)
}

func replace(path string, content io.WriterTo, mode fs.FileMode, gid int) (err error) {
	temp, release, err := Temp(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if _, err = content.WriteTo(f); gid >= 0 {
		err = errors.Join(err, f.Chown(-1, gid))
	}
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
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
