package archive

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"

	"github.com/dlnode/dlnode/internal/data/parallel"
)

// Digest returns the SHA-256 of an archive file or, for a directory, of the names, sizes and digests of all its files.
func (s *Source) Digest(ctx context.Context) ([sha256.Size]byte, error) {
	if s.dir {
		return s.digestDir(ctx)
	}
	return digestFile(ctx, s.file, s.path, maxBuffer)
}

const maxBuffer = 64 << 10

// digestFile returns the digest of a file of about size bytes. The buffer is sized to fit: for a small file, allocating a
// full-size buffer would take longer than reading it.
func digestFile(ctx context.Context, f *os.File, name string, size int64) (sum [sha256.Size]byte, err error) {
	h, buffer := sha256.New(), make([]byte, min(size+1, maxBuffer))
	if _, err = io.CopyBuffer(h, Interruptible(ctx, io.NewSectionReader(f, 0, 1<<62)), buffer); err != nil {
		return sum, fmt.Errorf("%s: %w", name, err)
	}
	h.Sum(sum[:0])
	return sum, nil
}

func (s *Source) digestDir(ctx context.Context) (sum [sha256.Size]byte, err error) {
	files, err := s.listDir(ctx)
	if err != nil {
		return sum, err
	}
	h := sha256.New()
	err = parallel.Ordered(ctx, len(files.Members), func(i int) ([sha256.Size]byte, error) {
		m := files.Members[i]
		f, err := os.Open(files.at(m))
		if err != nil {
			return [sha256.Size]byte{}, err
		}
		defer f.Close() // only read from
		return digestFile(ctx, f, files.at(m), m.Size)
	}, func(i int, sum [sha256.Size]byte) error {
		_, err := fmt.Fprintf(h, "%q %d %x\n", files.Members[i].Name, files.Members[i].Size, sum)
		return err
	})
	if s.Tidy {
		fmt.Fprintf(h, "directories %q\nlinks %q\n", files.Dirs, files.Links)
	}
	return [sha256.Size]byte(h.Sum(nil)), err
}
