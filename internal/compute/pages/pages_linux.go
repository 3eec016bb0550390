package pages

import (
	"syscall"
	"unsafe"
)

// advise requests huge pages. It ignores the error of a system that doesn't provide them.
func advise(p unsafe.Pointer, n uintptr) {
	if b := whole(p, n); b != nil {
		_ = syscall.Madvise(b, syscall.MADV_HUGEPAGE)
	}
}
