// Package pages allocates long vectors, like make, and asks the operating system to back them with huge pages. Each step reads all
// of these vectors, and with 4 KiB pages much of its time goes into TLB misses.
//
// On a system without huge pages, only the speed differs.
package pages

import (
	"unsafe"

	"github.com/dlnode/dlnode/internal/sys/paging"
)

// Make returns n zeros.
func Make[T byte | uint16 | uint32 | float32 | float64](n int) []T {
	x := make([]T, n)
	if b := whole(unsafe.Pointer(unsafe.SliceData(x)), uintptr(n)*unsafe.Sizeof(x[0])); b != nil {
		paging.UseHugePages(b)
		paging.Discard(b) // until they are written: the runtime has touched all pages if any had been in use before
	}
	return x
}

// Release returns the memory of x to the operating system, as far as it consists of whole pages. The values of x are undefined afterwards,
// but x remains usable.
func Release[T float32 | float64](x []T) {
	paging.Discard(unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), len(x)*int(unsafe.Sizeof(x[0]))))
}

// Float32s is Make for the most common type.
func Float32s(n int) []float32 { return Make[float32](n) }

// BytesOf returns the memory of x, 4 bytes for each element, in the byte order of the machine.
func BytesOf(x []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), 4*len(x))
}

// Overlap reports whether two vectors share memory.
func Overlap(x, y []float32) bool {
	if len(x) == 0 || len(y) == 0 {
		return false
	}
	a, b := uintptr(unsafe.Pointer(&x[0])), uintptr(unsafe.Pointer(&y[0]))
	return a < b+4*uintptr(len(y)) && b < a+4*uintptr(len(x))
}

// large is the size of a huge page on amd64, and on arm64 with 4 KiB base pages.
const large = 2 << 20

// whole returns the huge pages that lie completely within n bytes at p, or nil if they are too few to be worth a system call.
func whole(p unsafe.Pointer, n uintptr) []byte {
	const worth = 2 * large
	before := -uintptr(p) & (large - 1)
	if n < before+worth {
		return nil
	}
	return unsafe.Slice((*byte)(unsafe.Add(p, before)), (n-before)&^(large-1))
}
