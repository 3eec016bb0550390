// Package cachefs has the file operations of the dataset cache, which several processes share without locks: temporary files,
// durable writes and content hashes.
package cachefs

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/dataset/archive"
)

// TempPattern returns the pattern for the temporary files and directories of name: .NAME.RANDOM.part.
func TempPattern(name string) string { return "." + name + ".*.part" }

// StaleAfter is the age at which a temporary file is stale. It is far longer than any download takes.
const StaleAfter = 24 * time.Hour

// Sweep removes the stale temporary entries that killed processes left in a directory. remove is os.Remove, or os.RemoveAll
// where the caller creates temporary directories.
func Sweep(above string, remove func(path string) error) (failed error) {
	entries, err := os.ReadDir(above)
	if IgnoreMissing(err) != nil {
		return err
	}
	for _, d := range entries {
		if !strings.HasPrefix(d.Name(), ".") || !strings.HasSuffix(d.Name(), ".part") {
			continue
		}
		at := filepath.Join(above, d.Name())
		last, err := lastWritten(at)
		if err == nil && time.Since(last) > StaleAfter {
			err = remove(at)
		}
		failed = errors.Join(failed, IgnoreMissing(err)) // another process may remove it, too
	}
	return failed
}

// lastWritten returns the latest modification time at or below a path.
func lastWritten(dir string) (last time.Time, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
		return err
	})
	return last, err
}

// IgnoreMissing returns err, or nil if the file does not exist, since another process may have removed it.
func IgnoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ReadFile reads a file of at most limit bytes. Every error is an [*fs.PathError], except for a file that is too large.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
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

// SyncDir makes a rename in dir durable, where possible. Windows and some network file systems cannot sync directories, so a
// renamed entry may be lost there after a power failure.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// Digest returns the hash of a file or directory that cache keys are derived from.
func Digest(ctx context.Context, path string) (sum [sha256.Size]byte, err error) {
	src, err := archive.Open(path)
	if err != nil {
		return sum, err
	}
	sum, err = src.Digest(ctx)
	return sum, errors.Join(err, src.Close())
}
