package clock

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	kernel32  = windows.NewLazySystemDLL("kernel32.dll")
	counter   = kernel32.NewProc("QueryPerformanceCounter")
	frequency = query(kernel32.NewProc("QueryPerformanceFrequency")) // ticks per second
	first     = query(counter)
)

// query calls one of the two functions, which cannot fail since Windows XP. Unlike p.Call, it does not allocate.
func query(p *windows.LazyProc) (value int64) {
	_, _, _ = syscall.SyscallN(p.Addr(), uintptr(unsafe.Pointer(&value)))
	return value
}

func elapsed() time.Duration {
	ticks := query(counter) - first
	seconds, rest := ticks/frequency, ticks%frequency // all ticks times 10⁹ would overflow
	return time.Duration(seconds)*time.Second + time.Duration(rest)*time.Second/time.Duration(frequency)
}
