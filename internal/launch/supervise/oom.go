package supervise

import (
	"io/fs"
	"path"
	"regexp"
	"strconv"
)

// oomKills tells which processes Linux has killed for lack of memory. The exit status shows only SIGKILL, but the kernel counts
// these kills for each control group, and children are in the group of their parent.
type oomKills struct {
	root      fs.FS
	explained int // the count at the start, plus the kills that were attributed to a process
}

func newOOMKills(root fs.FS) *oomKills {
	o := &oomKills{root: root}
	o.explained = o.count()
	return o
}

// mark sets OutOfMemory if a process was killed and the kernel has counted a kill that no earlier exit accounts for.
func (o *oomKills) mark(e Exit) Exit {
	if e.Killed() && o.count() > o.explained {
		o.explained++
		e.OutOfMemory = true
	}
	return e
}

var (
	groupV1  = regexp.MustCompile(`(?m)^\d+:memory:(.*)$`)
	groupV2  = regexp.MustCompile(`(?m)^0::(.*)$`)
	oomCount = regexp.MustCompile(`(?m)^oom_kill (\d+)$`)
)

// count returns the number of kills in the control group of this process, or else on the machine. It is 0 on other systems.
func (o *oomKills) count() int {
	for _, file := range []string{
		path.Join("sys/fs/cgroup/memory", o.find("proc/self/cgroup", groupV1), "memory.oom_control"),
		path.Join("sys/fs/cgroup", o.find("proc/self/cgroup", groupV2), "memory.events"),
		"proc/vmstat",
	} {
		if n, err := strconv.Atoi(o.find(file, oomCount)); err == nil {
			return n
		}
	}
	return 0
}

// find returns the first submatch of a pattern in a file, or "".
func (o *oomKills) find(file string, pattern *regexp.Regexp) string {
	text, _ := fs.ReadFile(o.root, file) // which files exist depends on the system
	if m := pattern.FindSubmatch(text); m != nil {
		return string(m[1])
	}
	return ""
}
