package outbox

import (
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/dlnode/dlnode/checkpoint"
)

// A large file of an offer gets a second file with its XXH64 in hexadecimal. The reader can verify that ten times as
// fast as the SHA-256 in the manifest, and a hundred times on a processor without SHA instructions. It is only a
// shortcut: the manifest decides if it is missing or wrong. So it is neither synced nor copied to other machines.
const (
	checksumSuffix   = ".xxh64"
	leastChecksummed = 1 << 20 // bytes
)

// checksumming is a file system that writes these checksums.
type checksumming struct{ checkpoint.FS }

// Create implements checkpoint.FS.
func (c checksumming) Create(path string) (checkpoint.File, error) {
	f, err := c.FS.Create(path)
	if err != nil {
		return nil, err
	}
	return &checksummedFile{File: f, fs: c.FS, path: path, hash: xxhash.New()}, nil
}

type checksummedFile struct {
	checkpoint.File
	fs   checkpoint.FS
	path string
	hash *xxhash.Digest
	size int64
}

func (f *checksummedFile) Write(b []byte) (int, error) {
	n, err := f.File.Write(b)
	f.hash.Write(b[:n])
	f.size += int64(n)
	return n, err
}

func (f *checksummedFile) Close() error {
	if err := f.File.Close(); err != nil || f.size < leastChecksummed {
		return err
	}
	beside, err := f.fs.Create(f.path + checksumSuffix)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(beside, "%016x", f.hash.Sum64())
	return errors.Join(err, beside.Close())
}
