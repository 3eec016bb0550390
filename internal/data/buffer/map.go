package buffer

import (
	"os"

	"github.com/dlnode/dlnode/internal/sys/paging"
)

// Map is [paging.Map], but checks the memory first on systems that read the file instead of mapping it.
func Map(f *os.File, size int) (b []byte, unmap func() error, err error) {
	return mapFile(f, size, paging.Maps)
}

func mapFile(f *os.File, size int, maps bool) (b []byte, unmap func() error, err error) {
	if !maps {
		if err := Check(int64(size)); err != nil {
			return nil, nil, err
		}
	}
	return paging.Map(f, size)
}
