package memlimit

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"strings"
	"syscall"

	"github.com/dlnode/dlnode/internal/sys/cgroup"
)

// residentLimit returns the minimum of physical memory and of what the cgroups of the process leave to it.
func residentLimit() limit {
	l := limit{bytes: math.MaxInt64}
	var machine syscall.Sysinfo_t
	if syscall.Sysinfo(&machine) == nil {
		l = limit{int64(machine.Totalram) * int64(machine.Unit), "the memory of this machine"}
	}
	for _, group := range cgroup.Own().MemoryLimits() {
		l = l.orLower(leftBy(group))
	}
	return l
}

// leftBy returns the part of a cgroup's limit that other programs do not use.
func leftBy(group cgroup.MemoryLimit) limit {
	const worthNaming = 10e6 // bytes
	l := limit{max(1, group.Bytes-group.Others), "set by " + group.Source}
	if group.Others >= worthNaming {
		l.of = fmt.Sprintf("since other programs use %.2f of the %.2f GB %s",
			float64(group.Others)/1e9, float64(group.Bytes)/1e9, l.of)
	}
	return l
}

// available returns the memory that the machine can provide without swapping.
func available() int64 {
	return procBytes("/proc/meminfo", "MemAvailable:", math.MaxInt64)
}

// Peak returns the most memory that the process has used so far, or 0 if that is unknown.
func Peak() int64 { return procBytes("/proc/self/status", "VmHWM:", 0) }

// procBytes returns a size in a file of the proc file system, or fallback.
func procBytes(file, field string, fallback int64) int64 {
	text, _ := os.ReadFile(file) // without it, the field is missing
	_, rest, _ := strings.Cut(string(text), field)
	var kibibytes int64
	if _, err := fmt.Sscan(rest, &kibibytes); err != nil {
		return fallback
	}
	return kibibytes << 10
}

// addressLimit returns the resource limit of the process's address space.
func addressLimit() limit {
	return resourceLimit(syscall.RLIMIT_AS, "set by ulimit -v").orLower(resourceLimit(syscall.RLIMIT_DATA, "set by ulimit -d"))
}

func resourceLimit(resource int, of string) limit {
	var r syscall.Rlimit
	if syscall.Getrlimit(resource, &r) != nil {
		return limit{bytes: math.MaxInt64}
	}
	return limit{int64(min(r.Cur, math.MaxInt64)), of}
}

// addressSpace returns the bytes that count against addressLimit and that Go can't use for further objects: its reservations, the code, and
// the objects that exist. It returns 0 if that is unknown.
func addressSpace() int64 {
	text, _ := os.ReadFile("/proc/self/statm")
	var all, data, skip int64 // pages
	if _, err := fmt.Sscan(string(text), &all, &skip, &skip, &skip, &skip, &data); err != nil {
		return 0
	}
	if resourceLimit(syscall.RLIMIT_AS, "").bytes > addressLimit().bytes {
		all = data
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return all*int64(os.Getpagesize()) - int64(m.HeapIdle)
}
