package memlimit

import (
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// available returns the memory that the machine can provide without swapping: the free pages, of which macOS keeps few, and the file cache.
func available() (bytes int64) {
	for _, name := range []string{"vm.page_free_count", "vm.page_pageable_external_count"} {
		pages, err := unix.SysctlUint32(name)
		if err != nil {
			return math.MaxInt64 // there is no such bound
		}
		bytes += int64(pages) * int64(os.Getpagesize())
	}
	return bytes
}
