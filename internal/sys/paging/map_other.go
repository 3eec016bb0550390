//go:build !unix

package paging

import "os"

// Maps says that [Map] does not read the file.
const Maps = false

// Map reads a file of size bytes into memory. unmap is nil.
func Map(f *os.File, size int) (b []byte, unmap func() error, err error) {
	b = make([]byte, size)
	_, err = f.ReadAt(b, 0)
	return b, nil, err
}
