// Package arrays reads n-dimensional arrays from IDX files, the format of MNIST, and from NumPy's .npy and .npz files. It does not
// trust headers: memory use is bounded by the data that a file really contains.
package arrays

import (
	"errors"
	"io"
	"slices"

	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// readExactly reads n bytes. The buffer grows fourfold from 1 MiB, so that a wrong n costs
// little memory.
func readExactly(r io.Reader, n int64) ([]byte, error) {
	buf := make([]byte, 0, min(n, 1<<20))
	for int64(len(buf)) < n {
		if len(buf) == cap(buf) {
			buf = slices.Grow(buf, int(min(n-int64(len(buf)), 3*int64(len(buf)))))
		}
		room := buf[len(buf):min(int64(cap(buf)), n)]
		m, err := io.ReadFull(r, room)
		buf = buf[:len(buf)+m]
		if err != nil {
			return buf, truncated(err)
		}
	}
	return buf, nil
}

// checkMemory returns an error if readExactly would exhaust the memory with some data of n bytes.
func checkMemory(n int64, what, remedy string) error {
	need := n + n/4 // the buffer is copied when it grows
	if err := memlimit.Check(need, need); err != nil {
		err.What, err.Remedy = "loading "+what, remedy
		return err
	}
	return nil
}

// errTruncated replaces io.EOF and io.ErrUnexpectedEOF in messages.
var errTruncated = errors.New("the file is truncated")

func truncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errTruncated
	}
	return err
}

// countingReader counts the bytes that were read.
type countingReader struct {
	r io.Reader
	n int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}
