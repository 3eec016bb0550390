package cores

import (
	"time"

	"golang.org/x/sys/windows"
)

// CPUTime returns the CPU time of this process since it started, user and system.
func CPUTime() time.Duration {
	var created, exited, kernel, user, zero windows.Filetime
	if err := windows.GetProcessTimes(windows.CurrentProcess(), &created, &exited, &kernel, &user); err != nil {
		return 0 // can't fail for this process
	}
	return time.Duration(kernel.Nanoseconds() + user.Nanoseconds() - 2*zero.Nanoseconds()) // the method takes them for dates
}
