package cores

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

// processorInformation is SYSTEM_LOGICAL_PROCESSOR_INFORMATION.
type processorInformation struct {
	mask         uintptr
	relationship uint32
	_            [2]uint64
}

const relationProcessorCore = 0

// count returns the cores of this process's processor group, to which runtime.NumCPU is limited, too.
func count() (n int) {
	var all [1024]processorInformation // a group has at most 64 cores, each with a few caches
	size := uint32(unsafe.Sizeof(all))
	get := windows.NewLazySystemDLL("kernel32.dll").NewProc("GetLogicalProcessorInformation")
	if ok, _, _ := get.Call(uintptr(unsafe.Pointer(&all)), uintptr(unsafe.Pointer(&size))); ok == 0 {
		return 0
	}
	for _, p := range all[:uintptr(size)/unsafe.Sizeof(all[0])] {
		if p.relationship == relationProcessorCore {
			n++
		}
	}
	return n
}
