// Package cgroup reads the limits that Linux's control groups, of version 2 or 1, put on this process. On other
// systems, it finds none.
//
// A limit applies to a group together with all groups below it. So the process is bound by its own group and by each
// group above that, and it shares each limit with the other processes there. The kernel's
// Documentation/admin-guide/cgroup-v2.rst describes the files:
//
//	memory.max, memory.high   limit the memory: above the first a process is killed, and above the second throttled
//	memory.min                keeps the file cache of a neighboring group from being reclaimed
//	cpuset.mems               limits the memory to that of some NUMA nodes
//	cpu.max                   limits the CPU time
//	pids.max                  limits the threads
//	cpuset.cpus               needs no reading, since the kernel applies it to the affinity of the process
//
// Swap is never counted as memory. Weights, memory.low and cpu.max.burst limit nothing in the long run.
package cgroup

import (
	"embed"
	"io/fs"
	"os"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Groups are the control groups of a process, and those above them.
type Groups struct {
	root fs.FS

	// These are the directories for each controller, innermost first.
	memory, cpu, pids []string
}

// Own returns the groups in which this process was at the first call. Their limits are read again on each use.
var Own = sync.OnceValue(func() *Groups {
	if runtime.GOOS != "linux" {
		return Find(embed.FS{}) // an empty file system
	}
	return Find(os.DirFS("/"))
})

// Find returns the groups of the process that proc/self describes in a root file system.
func Find(root fs.FS) *Groups {
	g := &Groups{root: root}
	g.memory = g.directories("memory")
	g.cpu = g.directories("cpu")
	g.pids = g.directories("pids")
	return g
}

// usualMount is where systems and containers mount version 2, or the directories of the controllers of version 1.
const usualMount = "sys/fs/cgroup"

// directories returns the visible directories of the groups that a controller may limit.
func (g *Groups) directories(controller string) (dirs []string) {
	own, version1 := g.membership(controller)
	mountPoint, mounted := g.mount(controller, version1)
	// A container may see only its own part of the hierarchy, and a process may be outside that part.
	if below, ok := strings.CutPrefix(own+"/", strings.TrimSuffix(mounted, "/")+"/"); ok {
		for dir := path.Clean(below); dir != "." && fs.ValidPath(dir); dir = path.Dir(dir) {
			dirs = append(dirs, path.Join(mountPoint, dir))
		}
	}
	return slices.Compact(append(dirs, mountPoint, usualMount))
}

// membership returns the path of the process's group in the hierarchy that has a controller.
func (g *Groups) membership(controller string) (group string, version1 bool) {
	for line := range strings.Lines(g.text("proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3) // hierarchy, controllers, path
		switch {
		case len(fields) < 3:
		case lists(fields[1], controller):
			return fields[2], true
		case fields[1] == "": // version 2 names no controllers
			group = fields[2]
		}
	}
	return group, false
}

// mountEscapes decodes the paths in mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mount returns where the hierarchy of a controller is mounted, and the path of the group that appears there.
func (g *Groups) mount(controller string, version1 bool) (mountPoint, group string) {
	mountPoint, group = usualMount, "/"
	if version1 {
		mountPoint = path.Join(usualMount, controller)
	}
	for line := range strings.Lines(g.text("proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		place := strings.Fields(before) // ID, parent, device, root, mount point, ...
		source := strings.Fields(after) // type, source, options
		if len(place) < 5 || len(source) < 3 {
			continue
		}
		matches := source[0] == "cgroup2"
		if version1 {
			matches = source[0] == "cgroup" && lists(source[2], controller)
		}
		if !matches {
			continue
		}
		mountPoint = strings.TrimPrefix(mountEscapes.Replace(place[4]), "/")
		group = mountEscapes.Replace(place[3])
		if strings.HasPrefix(mountPoint, usualMount) {
			break // any other mount is that of some container
		}
	}
	return mountPoint, group
}

// lists reports whether a comma-separated list has a name.
func lists(list, name string) bool { return slices.Contains(strings.Split(list, ","), name) }

// text returns the content of a file, or "". Which files exist depends on the kernel and the enabled controllers.
func (g *Groups) text(elements ...string) string {
	content, _ := fs.ReadFile(g.root, path.Join(elements...))
	return string(content)
}

// number returns the number in a file. ok is false if the file is missing, or says that there is no limit.
func (g *Groups) number(dir, file string) (n int64, ok bool) { return parse(g.text(dir, file)) }

// parse returns a number, unless the text means no limit: "max" in version 2, and -1 or nearly 2⁶³ in version 1.
func parse(text string) (n int64, ok bool) {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil || n < 0 || n > 1<<62 {
		return 0, false
	}
	return n, true
}

// word returns the word that follows a key in a text with one key on each line, or "".
func word(text, key string) string {
	words := strings.Fields(text)
	if i := slices.Index(words, key); i >= 0 && i+1 < len(words) {
		return words[i+1]
	}
	return ""
}

// sum adds up the numbers that follow some keys. A missing key counts as 0.
func sum(text string, keys ...string) (total int64) {
	for _, key := range keys {
		n, _ := parse(word(text, key))
		total += n
	}
	return total
}
