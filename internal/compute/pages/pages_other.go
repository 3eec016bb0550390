//go:build !linux

package pages

import "unsafe"

// advise does nothing.
func advise(unsafe.Pointer, uintptr) {}

// Release does nothing. On Linux, it returns the memory of x to the operating system.
func Release[T float32 | float64](x []T) {}
