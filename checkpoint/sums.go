package checkpoint

import (
	"crypto/sha256"
	"io"
	"sync"
)

// largePart is the size in bytes above which hashing a file takes longer than starting a goroutine.
const largePart = 1 << 20

// sumParts returns the manifest entries of a snapshot's files. It hashes large files concurrently.
func sumParts(to discard, ps []part) []FileSum {
	sums := make([]FileSum, len(ps))
	var others sync.WaitGroup
	for i, p := range ps {
		hash := func() {
			var err error
			if sums[i], err = writePart(to, p); err != nil {
				panic("checkpoint: hash a snapshot: " + err.Error())
			}
		}
		if last := i == len(ps)-1; last || p.size < largePart {
			hash()
		} else {
			others.Go(hash)
		}
	}
	others.Wait()
	return sums
}

// The buffers between a goroutine that produces a large file and the goroutine that hashes it.
const (
	pipeBuffers     = 8
	pipeBufferBytes = 256 << 10
)

// hashWrites returns the SHA-256 of what write writes, which is about size bytes. It hashes a large file on another goroutine, so that
// decoding, reading and writing add no time.
func hashWrites(size int64, write func(io.Writer) error) (Hash, error) {
	h := sha256.New()
	if size < 4*pipeBuffers*pipeBufferBytes {
		err := write(h)
		return Hash(h.Sum(nil)), err
	}
	p := &hashPipe{full: make(chan []byte, pipeBuffers), free: make(chan []byte, pipeBuffers)}
	for range pipeBuffers {
		p.free <- make([]byte, 0, pipeBufferBytes)
	}
	var hashing sync.WaitGroup
	hashing.Go(func() {
		for b := range p.full {
			h.Write(b)
			p.free <- b[:0]
		}
	})
	p.filling = <-p.free
	err := write(p)
	p.full <- p.filling
	close(p.full)
	hashing.Wait()
	return Hash(h.Sum(nil)), err
}

// hashPipe is a writer that copies to free buffers, and passes them on when they are full.
type hashPipe struct {
	full, free chan []byte
	filling    []byte
}

func (p *hashPipe) Write(b []byte) (int, error) {
	for rest := b; len(rest) > 0; {
		n := min(len(rest), cap(p.filling)-len(p.filling))
		p.filling, rest = append(p.filling, rest[:n]...), rest[n:]
		if len(p.filling) == cap(p.filling) {
			p.full <- p.filling
			p.filling = <-p.free
		}
	}
	return len(b), nil
}
