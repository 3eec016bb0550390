package archive

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"runtime"

	"golang.org/x/sync/errgroup"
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
	files, err := s.listDir()
	if err != nil {
		return sum, err
	}
	lines := make([]string, len(files.Members), len(files.Members)+2)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i, m := range files.Members {
		g.Go(func() error {
			f, err := os.Open(files.at(m))
			if err != nil {
				return err
			}
			defer f.Close() // only read from
			sum, err := digestFile(ctx, f, files.at(m), m.Size)
			lines[i] = fmt.Sprintf("%q %d %s\n", m.Name, m.Size, hex.EncodeToString(sum[:]))
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return sum, err
	}
	if s.Tidy {
		lines = append(lines, fmt.Sprintf("directories %q\n", files.Dirs), fmt.Sprintf("links %q\n", files.Links))
	}
	h := sha256.New()
	for _, line := range lines {
		io.WriteString(h, line) // hash.Hash: never returns an error
	}
	h.Sum(sum[:0])
	return sum, nil
}
