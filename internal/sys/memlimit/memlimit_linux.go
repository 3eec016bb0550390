// Package memlimit finds out how much memory this process may use.
package memlimit

import (
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Bytes returns how many bytes the process may use: the minimum of physical memory, its cgroup limits and its resource limits (ulimit).
func Bytes() int64 {
	limit := uint64(math.MaxInt64)
	var machine syscall.Sysinfo_t
	if syscall.Sysinfo(&machine) == nil {
		limit = uint64(machine.Totalram) * uint64(machine.Unit)
	}
	groups, _ := os.ReadFile("/proc/self/cgroup") // without it, the container's root cgroup is used
	for _, file := range groupLimits(string(groups)) {
		text, err := os.ReadFile(file) // which groups have the file depends on the system
		if n, bad := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && bad == nil {
			limit = min(limit, n)
		}
	}
	for _, resource := range []int{syscall.RLIMIT_DATA, syscall.RLIMIT_AS} {
		var r syscall.Rlimit
		if syscall.Getrlimit(resource, &r) == nil {
			limit = min(limit, r.Cur)
		}
	}
	return int64(limit)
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
