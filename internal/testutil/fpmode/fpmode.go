//go:build amd64 || arm64

// Package fpmode runs tests in non-default modes of the floating-point unit. A foreign library may leave a thread in such a mode, which
// changes results.
package fpmode

import "runtime"

// Flushed runs f on a thread that treats subnormal numbers as zero.
func Flushed(f func()) { under(flush, f) }

// RoundedDown runs f on a thread that rounds towards minus infinity.
func RoundedDown(f func()) { under(down, f) }

// under runs f with bits of the control register set.
func under(bits uint64, f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	was := control()
	defer setControl(was)
	setControl(was | bits)
	f()
}

// control returns the floating-point control register of this thread: MXCSR on amd64, FPCR on arm64.
//
//go:noescape
func control() uint64

//go:noescape
func setControl(bits uint64)
