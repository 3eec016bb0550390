// Package files provides atomic file writes, bounded reads, temporary files that don't outlive a killed process for long, and file locks.
package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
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
	_, err = content.WriteTo(f)
	if gid >= 0 {
		err = errors.Join(err, f.Chown(-1, gid))
	}
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err != nil {
		return err
	}
	return Rename(temp, path)
}

// Exists reports whether a file or directory can be found at a path.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// IsPattern reports whether a path has wildcards, and is not the name of an existing file.
func IsPattern(path string) bool {
	_, err := os.Stat(path)
	return strings.ContainsAny(path, "*?[") && (errors.Is(err, fs.ErrNotExist) || isInvalidName(err))
}

// IgnoreMissing returns err, or nil if the file does not exist, since another process may have removed it.
func IgnoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// WithoutPath strips the path from an error, for a message that names the file already.
func WithoutPath(err error) error {
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		return at.Err
	}
	return err
}

// ReadFile reads a file of at most limit bytes. Every error is an [*fs.PathError], except for a file that is too large.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		err = fmt.Errorf("the file has more than %d bytes", limit)
	}
	return b, err
}

// SyncDir makes a rename in dir durable, where possible. Some file systems cannot sync directories, so a renamed entry may be lost
// there after a power failure.
func SyncDir(dir string) error { return syncDir(dir) }
