package source

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
)

// Versions records the state in which files and directories were read. A key says what was hashed at which absolute path, and its value
// is the digest. Unlike a cache key, a value depends on no setting of a job.
type Versions map[string]string

func (v Versions) add(what, path string, digest [sha256.Size]byte) error {
	path, err := filepath.Abs(path)
	if err == nil {
		v[what+" "+path] = hex.EncodeToString(digest[:])
	}
	return err
}

// Digest returns and records the hash of a file or directory that cache keys are derived from.
func (v Versions) Digest(ctx context.Context, path string) (sum [sha256.Size]byte, err error) {
	src, err := archive.Open(path)
	if err != nil {
		return sum, err
	}
	src.Exclude = artifactsIn(path, numerics.Newest)
	sum, err = src.Digest(ctx)
	return sum, errors.Join(err, src.Close(), v.add("content of", path, sum))
}

// ChangedSince reports whether something that both have recorded differs.
func (v Versions) ChangedSince(old Versions) bool {
	for key, was := range old {
		if is, ok := v[key]; ok && is != was {
			return true
		}
	}
	return false
}
