// Package files provides atomic file writes, bounded reads, temporary files that don't outlive a killed process for long, and file locks.
//
// How a file is opened depends on who has chosen its path:
//
//	the user, as for a job file       Open, ReadFile: follow links, and accept pipes
//	the user or the data              OpenRegular, ReadRegular: follow links, and reject pipes
//	the layout of a run or a model    Root, OpenStored, ReadStored, ReadJSON: stay in the directory, and reject pipes
package files

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Replace writes a file atomically: it appears complete or not at all, even if the machine crashes. Its permissions follow the umask.
func Replace(path string, text []byte) error {
	return replace(path, 0o666, writing(bytes.NewReader(text)))
}

// ReplaceAs is Replace with exactly the given permissions and group; -1 is the group of the process.
func ReplaceAs(path string, text []byte, mode fs.FileMode, gid int) error {
	return replace(path, 0o600, func(f *os.File) error {
		_, err := f.Write(text)
		if gid >= 0 {
			err = errors.Join(err, f.Chown(-1, gid))
		}
		return errors.Join(err, f.Chmod(mode))
	})
}

// Write is Replace for content that may be larger than memory. It creates the file's directory if necessary.
func Write(path string, content io.WriterTo) error { return WriteAs(path, content, Shared) }

// WriteAs is like Write, with the permissions [Private] or [Shared] for the file.
func WriteAs(path string, content io.WriterTo, perm fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return err
	}
	return replace(path, perm&0o666, writing(content))
}

func writing(content io.WriterTo) func(*os.File) error {
	return func(f *os.File) error {
		_, err := content.WriteTo(f)
		return err
	}
}

func replace(path string, mode fs.FileMode, fill func(*os.File) error) (err error) {
	temp, release, err := Temp(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if err = errors.Join(fill(f), f.Sync(), f.Close()); err != nil {
		return err
	}
	return Publish(temp, path)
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

// WorldReadable reports whether the permissions of a file let every user read it. It is false on Windows, where they don't control access.
func WorldReadable(info fs.FileInfo) bool { return runtime.GOOS != "windows" && info.Mode()&0o004 != 0 }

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

// SyncDir makes a rename in dir durable, where possible. Some file systems cannot sync directories, so a renamed entry may be lost
// there after a power failure.
func SyncDir(dir string) error { return syncDir(dir) }
