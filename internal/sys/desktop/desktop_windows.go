package desktop

import (
	"context"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	kernel32                = windows.NewLazySystemDLL("kernel32.dll")
	setThreadExecutionState = kernel32.NewProc("SetThreadExecutionState")
	getSystemTimes          = kernel32.NewProc("GetSystemTimes")
)

// StayAwake prevents idle sleep until ctx ends. The display may still turn off, and the user may still suspend the computer.
func StayAwake(ctx context.Context) error {
	const continuous, systemRequired = 0x80000000, 1
	runtime.LockOSThread() // the request belongs to a thread
	defer runtime.UnlockOSThread()
	if err := setExecutionState(continuous | systemRequired); err != nil {
		return err
	}
	<-ctx.Done()
	return setExecutionState(continuous)
}

func setExecutionState(flags uintptr) error {
	if previous, _, err := setThreadExecutionState.Call(flags); previous == 0 {
		return os.NewSyscallError(setThreadExecutionState.Name, err)
	}
	return nil
}

// LowerPriority gives this process the lowest priority, until restore is called.
//
// It avoids the background mode of Windows, which also trims the working set.
func LowerPriority() (restore func() error, err error) {
	set := func(class uint32) error { return windows.SetPriorityClass(windows.CurrentProcess(), class) }
	return func() error { return set(windows.NORMAL_PRIORITY_CLASS) }, set(windows.IDLE_PRIORITY_CLASS)
}

// idleTime returns the total idle time of the CPUs.
func idleTime() (time.Duration, error) {
	var idle int64 // a FILETIME
	if ok, _, err := getSystemTimes.Call(uintptr(unsafe.Pointer(&idle)), 0, 0); ok == 0 {
		return 0, os.NewSyscallError(getSystemTimes.Name, err)
	}
	return time.Duration(idle) * 100 * time.Nanosecond, nil
}
