package pages

import (
	"syscall"
	"unsafe"
)

// advise requests huge pages for new zeros, and returns their memory until they are written: the runtime has touched all of it if any part
// had been in use before. Errors affect only speed and memory use.
func advise(p unsafe.Pointer, n uintptr) {
	if b := whole(p, n); b != nil {
		_ = syscall.Madvise(b, syscall.MADV_HUGEPAGE)
		_ = syscall.Madvise(b, syscall.MADV_DONTNEED)
	}
}

// Release returns the memory of x to the operating system, as far as it consists of whole pages. The values of x are undefined afterwards,
// but x remains usable.
func Release[T float32 | float64](x []T) {
	b := unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), len(x)*int(unsafe.Sizeof(x[0])))
	page := uintptr(syscall.Getpagesize())
	if before := -uintptr(unsafe.Pointer(unsafe.SliceData(b))) & (page - 1); uintptr(len(b)) >= before+page {
		_ = syscall.Madvise(b[before:][:(uintptr(len(b))-before)&^(page-1)], syscall.MADV_DONTNEED) // after an error the memory stays in use
	}
}
