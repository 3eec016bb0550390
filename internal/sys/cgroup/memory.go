package cgroup

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// A MemoryLimit bounds the memory of this process together with that of others.
type MemoryLimit struct {
	Bytes  int64
	Others int64  // the bytes that other processes use, and that the kernel cannot reclaim
	Source string // what sets the limit, for messages
}

// MemoryLimits returns the limits of all groups, in no particular order.
func (g *Groups) MemoryLimits() (limits []MemoryLimit) {
	for _, dir := range g.memory {
		if l, ok := g.memoryLimit(dir); ok {
			l.Others = g.usedByOthers(dir)
			limits = append(limits, l)
		}
	}
	if l, ok := g.nodesLimit(); ok {
		limits = append(limits, l)
	}
	return limits
}

// memoryLimit returns the lowest limit of one group.
func (g *Groups) memoryLimit(dir string) (lowest MemoryLimit, found bool) {
	consider := func(file, text string) {
		if n, ok := parse(text); ok && (!found || n < lowest.Bytes) {
			lowest = MemoryLimit{Bytes: n, Source: "the cgroup in /" + path.Join(dir, file)}
			found = true
		}
	}
	for _, file := range []string{"memory.max", "memory.high"} {
		consider(file, g.text(dir, file))
	}
	if text := g.text(dir, "memory.limit_in_bytes"); text != "" {
		consider("memory.limit_in_bytes", text)
		// Version 1 also reports the limits of the groups that a container cannot see.
		consider("memory.stat", word(g.text(dir, "memory.stat"), "hierarchical_memory_limit"))
	}
	return lowest, found
}

// usedByOthers returns the memory of a group that is neither this process's nor reclaimable.
func (g *Groups) usedByOthers(dir string) int64 {
	used, cache := g.usage(dir)
	return max(0, used-cache+g.protectedCache(dir)-g.ownBytes())
}

// usage returns the memory of a group and of those below it, and the part of it that is only a cache of files. The
// files of a tmpfs are not in that part.
func (g *Groups) usage(dir string) (used, cache int64) {
	stat := g.text(dir, "memory.stat")
	if stat == "" {
		return 0, 0 // a full cache must not pass for used memory
	}
	if used, ok := g.number(dir, "memory.current"); ok {
		return used, sum(stat, "active_file", "inactive_file", "slab_reclaimable")
	}
	used, _ = g.number(dir, "memory.usage_in_bytes")
	kernel, _ := g.number(dir, "memory.kmem.usage_in_bytes") // mostly the reclaimable cache of directories
	return used, sum(stat, "total_active_file", "total_inactive_file") + kernel
}

// protectedCache returns the file cache that memory.min protects in the children of a group, except in the child that
// has this process.
func (g *Groups) protectedCache(dir string) (protected int64) {
	entries, _ := fs.ReadDir(g.root, dir) // without a listing, no protection is known
	for _, entry := range entries {
		child := path.Join(dir, entry.Name())
		if !entry.IsDir() || slices.Contains(g.memory, child) {
			continue
		}
		if least, _ := g.number(child, "memory.min"); least > 0 {
			used, cache := g.usage(child)
			protected += max(0, min(least, used)-(used-cache))
		}
	}
	return protected
}

// ownBytes returns the anonymous memory of this process.
func (g *Groups) ownBytes() int64 { return sum(g.text("proc/self/status"), "RssAnon:") << 10 }

// nodesLimit returns the memory of the NUMA nodes to which a cpuset confines the process, unless these are all nodes.
func (g *Groups) nodesLimit() (l MemoryLimit, ok bool) {
	const nodes = "sys/devices/system/node"
	all := strings.TrimSpace(g.text(nodes, "has_memory"))
	if !strings.ContainsAny(all, ",-") {
		return l, false
	}
	allowed := word(g.text("proc/self/status"), "Mems_allowed_list:")
	if allowed == all {
		return l, false
	}
	var free int64
	for span := range strings.SplitSeq(allowed, ",") {
		var first, last int
		if n, _ := fmt.Sscanf(span, "%d-%d", &first, &last); n == 0 { // a single node has no end
			return l, false
		}
		for node := first; node <= max(first, last); node++ {
			info := g.text(nodes, fmt.Sprint("node", node), "meminfo")
			l.Bytes += sum(info, "MemTotal:") << 10
			free += sum(info, "MemFree:", "Active(file):", "Inactive(file):", "SReclaimable:") << 10
		}
	}
	l.Others = max(0, l.Bytes-free-g.ownBytes())
	l.Source = "a cpuset with the NUMA nodes " + allowed
	return l, l.Bytes > 0
}
