//go:build !linux

package pages

import "unsafe"

// advise does nothing.
func advise(unsafe.Pointer, uintptr) {}
