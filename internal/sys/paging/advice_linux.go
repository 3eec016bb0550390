package paging

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// UseHugePages requests huge pages for b, which starts at a page boundary.
func UseHugePages(b []byte) { _ = unix.Madvise(b, unix.MADV_HUGEPAGE) }

// Discard returns the whole pages within b to the system. Each byte then either keeps its value or is zero.
func Discard(b []byte) {
	page := uintptr(os.Getpagesize())
	if before := -uintptr(unsafe.Pointer(unsafe.SliceData(b))) & (page - 1); uintptr(len(b)) >= before+page {
		_ = unix.Madvise(b[before:][:(uintptr(len(b))-before)&^(page-1)], unix.MADV_DONTNEED)
	}
}

// ReadsAtRandom disables read-ahead for a file.
func ReadsAtRandom(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) }

// WillNeed asks the system to start reading n bytes at off.
func WillNeed(f *os.File, off, n int64) { _ = unix.Fadvise(int(f.Fd()), off, n, unix.FADV_WILLNEED) }
