package cores

import (
	"runtime"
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

var kernel32 = windows.NewLazySystemDLL("kernel32.dll")

// spansGroupsSince is the build of Windows Server 2022. Before it and Windows 11, all threads of a process ran in one processor group.
const spansGroupsSince = 20348

// allGroups returns the CPUs of all processor groups, or 0 if this process is limited to one group or to a part of it.
func allGroups() int {
	var process, system uintptr
	ok, _, _ := kernel32.NewProc("GetProcessAffinityMask").Call(uintptr(windows.CurrentProcess()), uintptr(unsafe.Pointer(&process)), uintptr(unsafe.Pointer(&system)))
	if ok == 0 || process != system || windows.RtlGetVersion().BuildNumber < spansGroupsSince {
		return 0
	}
	return int(windows.GetActiveProcessorCount(windows.ALL_PROCESSOR_GROUPS))
}

// count returns the cores of all CPUs. The system describes only this process's processor group; the others are taken to be alike.
func count() (n int) {
	var all [1024]processorInformation // a group has at most 64 cores, each with a few caches
	size := uint32(unsafe.Sizeof(all))
	get := kernel32.NewProc("GetLogicalProcessorInformation")
	if ok, _, _ := get.Call(uintptr(unsafe.Pointer(&all)), uintptr(unsafe.Pointer(&size))); ok == 0 {
		return 0
	}
	for _, p := range all[:uintptr(size)/unsafe.Sizeof(all[0])] {
		if p.relationship == relationProcessorCore {
			n++
		}
	}
	return n * CPUs() / runtime.NumCPU()
}
