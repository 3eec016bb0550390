package checkpoint

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"path/filepath"
	"strings"
)

// Name returns the path of a checkpoint relative to its store: RUN/VERSION, with a forward slash on all systems.
func Name(fingerprint [32]byte, version uint64) string {
	return runName(fingerprint) + "/" + versionName(version)
}

// ManifestName is the name of the file that describes the other files of a checkpoint. Write it last when copying a checkpoint.
const ManifestName = manifestFile

// Find returns the checkpoint with the given run fingerprint and state version, after reading its manifest. Err is set if the
// checkpoint is corrupt or missing.
func (s *Store) Find(fingerprint [32]byte, version uint64) Entry {
	return s.entry(s.Path(fingerprint, version), version)
}

// Path returns the directory of the checkpoint with the given run fingerprint and state version.
func (s *Store) Path(fingerprint [32]byte, version uint64) string {
	return join(s.runDir(fingerprint), versionName(version))
}

// OpenFile opens a file of a checkpoint for reading. If its content does not match the manifest, the reader returns an error in place
// of the last bytes, so a corrupt file is never read to the end.
func (s *Store) OpenFile(e Entry, f FileSum) (io.ReadCloser, error) {
	r, err := s.openSized(e.Path, f)
	if err != nil {
		return nil, err
	}
	return &checkedReader{ReadCloser: r, path: e.Path, want: f, left: f.Size, hash: sha256.New()}, nil
}

// checkedReader verifies the digest of a file before it returns the last bytes.
type checkedReader struct {
	io.ReadCloser
	path string
	want FileSum
	left int64
	hash hash.Hash
}

func (r *checkedReader) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b)
	r.hash.Write(b[:n])
	if r.left -= int64(n); r.left > 0 || n == 0 {
		return n, err
	}
	if got := Hash(r.hash.Sum(nil)); r.left < 0 || got != r.want.SHA256 {
		return 0, &Damage{Path: r.path, File: r.want.Name, Reason: wrongDigest(got, r.want.SHA256)}
	}
	return n, err
}

// --- paths ---

// A store may be at a URL such as s3://bucket/prefix if its FS supports that. path/filepath would collapse the double slash.

func isAddress(path string) bool { return strings.Contains(path, "://") }

func join(dir, name string) string {
	if isAddress(dir) {
		return fmt.Sprintf("%s/%s", strings.TrimSuffix(dir, "/"), name)
	}
	return filepath.Join(dir, name)
}

func clean(path string) string {
	if isAddress(path) {
		return strings.TrimSuffix(path, "/")
	}
	return filepath.Clean(path)
}

// parentOf returns the directory that contains another.
func parentOf(dir string) string {
	if dir = clean(dir); isAddress(dir) {
		return dir[:strings.LastIndex(dir, "/")]
	}
	return filepath.Join(dir, "..")
}
