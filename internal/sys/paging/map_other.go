//go:build !unix

package paging

import "os"

// Map reads a file of size bytes into memory. unmap is nil.
func Map(f *os.File, size int) (b []byte, unmap func() error, err error) {
	b = make([]byte, size)
	_, err = f.ReadAt(b, 0)
	return b, nil, err
}
