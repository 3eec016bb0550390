package pack

import (
	"os"

	"golang.org/x/sys/unix"
)

// adviseRandom disables kernel read-ahead for a file, if the file system supports it.
func adviseRandom(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) }

// willNeed asks the kernel to start reading n bytes at off.
func willNeed(f *os.File, off, n int64) {
	_ = unix.Fadvise(int(f.Fd()), off, n, unix.FADV_WILLNEED) // errors surface on the actual read
}
