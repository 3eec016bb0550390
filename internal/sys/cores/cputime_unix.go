//go:build unix

package cores

import (
	"syscall"
	"time"
)

// CPUTime returns the CPU time of this process since it started, user and system.
func CPUTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0 // can't fail for this process
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
