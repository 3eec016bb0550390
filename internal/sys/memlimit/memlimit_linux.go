package memlimit

import (
	"fmt"
	"math"
	"os"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// residentLimit returns the minimum of physical memory and the cgroup limits of the process.
func residentLimit() limit {
	l := limit{bytes: math.MaxInt64}
	var machine syscall.Sysinfo_t
	if syscall.Sysinfo(&machine) == nil {
		l = limit{int64(machine.Totalram) * int64(machine.Unit), "the memory of this machine"}
	}
	groups, _ := os.ReadFile("/proc/self/cgroup") // without it, the container's root cgroup is used
	for _, file := range groupLimits(string(groups)) {
		text, err := os.ReadFile(file) // which groups have the file depends on the system
		if n, bad := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && bad == nil {
			l = l.orLower(limit{n, "set by the cgroup in " + file})
		}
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

// groupLimits returns the files that may have the memory limits of the control groups in /proc/self/cgroup and of those
// above them. In a container, the path of its own group may be visible only on the host.
func groupLimits(groups string) (files []string) {
	const root = "/sys/fs/cgroup"
	files = []string{root + "/memory.max", root + "/memory/memory.limit_in_bytes"}
	for line := range strings.Lines(groups) {
		part := strings.SplitN(strings.TrimSpace(line), ":", 3) // hierarchy, controllers, path; version 2 names no controllers
		if len(part) < 3 {
			continue
		}
		top, file := root, "memory.max"
		if slices.Contains(strings.Split(part[1], ","), "memory") {
			top, file = root+"/memory", "memory.limit_in_bytes"
		} else if part[1] != "" {
			continue
		}
		for dir := path.Clean("/" + part[2]); dir != "/"; dir = path.Dir(dir) {
			files = append(files, path.Join(top, dir, file))
		}
	}
	return files
}
