//go:build unix

package paging

import (
	"fmt"
	"os"
	"syscall"
)

// Maps says that [Map] does not read the file.
const Maps = true

// Map memory-maps a file of size bytes. The kernel loads pages on demand and may evict them under memory pressure.
func Map(f *os.File, size int) (b []byte, unmap func() error, err error) {
	if b, err = syscall.Mmap(int(f.Fd()), 0, size, syscall.PROT_READ, syscall.MAP_PRIVATE); err != nil {
		return nil, nil, fmt.Errorf("map %s: %w", f.Name(), err)
	}
	return b, func() error { return syscall.Munmap(b) }, nil
}
