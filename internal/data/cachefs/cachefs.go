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
	"syscall"

	"github.com/dlnode/dlnode/dataset/archive"
)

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
