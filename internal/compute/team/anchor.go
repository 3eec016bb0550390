package team

import (
	"runtime"
	"time"
)

// TimeSlice is the time after which Go's scheduler preempts a goroutine.
const TimeSlice = 10 * time.Millisecond

// An Anchor keeps a goroutine on its thread, which the operating system tends to keep on its CPU.
//
// If a CPU is idle, a preempted goroutine often continues there. It loses its caches, and the host of a virtual machine
// may wake that CPU on a busy core. An anchored goroutine pays with a switch of threads whenever it blocks or yields.
//
// The zero value is released. All calls must come from the same goroutine.
type Anchor struct{ isHeld bool }

// Hold keeps the calling goroutine on its current thread until Release. Further calls have no effect.
func (a *Anchor) Hold() {
	if !a.isHeld {
		runtime.LockOSThread()
		a.isHeld = true
	}
}

// Release ends the effect of Hold, if any.
func (a *Anchor) Release() {
	if a.isHeld {
		runtime.UnlockOSThread()
		a.isHeld = false
	}
}
