package proc

import (
	"io/fs"
	"path"
	"regexp"
	"strconv"
)

var (
	groupV1  = regexp.MustCompile(`(?m)^\d+:memory:(.*)$`)
	groupV2  = regexp.MustCompile(`(?m)^0::(.*)$`)
	oomCount = regexp.MustCompile(`(?m)^oom_kill (\d+)$`)
)

// OOMKills returns the number of kills for lack of memory in the control group of this process, or else on the machine.
// It is 0 on other systems.
func OOMKills(root fs.FS) int {
	for _, file := range []string{
		path.Join("sys/fs/cgroup/memory", find(root, "proc/self/cgroup", groupV1), "memory.oom_control"),
		path.Join("sys/fs/cgroup", find(root, "proc/self/cgroup", groupV2), "memory.events"),
		"proc/vmstat",
	} {
		if n, err := strconv.Atoi(find(root, file, oomCount)); err == nil {
			return n
		}
	}
	return 0
}

// find returns the first submatch of a pattern in a file, or "".
func find(root fs.FS, file string, pattern *regexp.Regexp) string {
	text, _ := fs.ReadFile(root, file) // which files exist depends on the system
	if m := pattern.FindSubmatch(text); m != nil {
		return string(m[1])
	}
	return ""
}
