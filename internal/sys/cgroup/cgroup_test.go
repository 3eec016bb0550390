package cgroup

import (
	"maps"
	"math"
	"strings"
	"testing"
	"testing/fstest"
)

// A tree has the contents of files by their paths. A path that starts with @ is below sys/fs/cgroup.
type tree map[string]string

// groups returns the groups of a process in /outer/inner that uses 10240 bytes, unless the tree says otherwise.
func (t tree) groups() *Groups {
	all := tree{
		"proc/self/cgroup":    "0::/outer/inner\n",
		"proc/self/mountinfo": "35 24 0:30 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n",
		"proc/self/status":    "Name:\tdlnode\nRssAnon:\t      10 kB\nMems_allowed_list:\t0,2-3\n",
	}
	maps.Copy(all, t)
	root := fstest.MapFS{}
	for name, text := range all {
		root[strings.Replace(name, "@", usualMount+"/", 1)] = &fstest.MapFile{Data: []byte(text + "\n")}
	}
	return Find(root)
}

func TestMemoryIsWhatEveryLevelLeaves(t *testing.T) {
	t.Parallel()
	const node = "Node 0 MemTotal: 100 kB\nNode 0 MemFree: 20 kB\nNode 0 Inactive(file): 30 kB"
	for name, c := range map[string]struct {
		files  tree
		want   int64
		source string
	}{
		"no limit": {tree{"@outer/inner/memory.max": "max", "@outer/memory.high": "max"}, math.MaxInt64, ""},
		"own group": {
			tree{"@outer/inner/memory.max": "500000", "@outer/memory.max": "600000"}, 500000, "inner/memory.max",
		},
		"outer throttle": {
			tree{"@outer/inner/memory.max": "500000", "@outer/memory.high": "400000"}, 400000, "outer/memory.high",
		},
		"neighbors fill the larger limit": {tree{
			"@outer/inner/memory.max": "500000",
			"@outer/memory.max":       "800000",
			"@outer/memory.current":   "710240",
			"@outer/memory.stat":      "anon 710240",
		}, 100000, "outer/memory.max"},
		"caches are free, but a tmpfs is not": {tree{
			"@outer/memory.max":     "800000",
			"@outer/memory.current": "710240",
			"@outer/memory.stat": "file 600000\nshmem 200000\n" +
				"active_file 100000\ninactive_file 300000\nslab_reclaimable 100000",
		}, 600000, "outer/memory.max"},
		"only a neighbor's cache is protected": {tree{
			"@outer/memory.max":           "800000",
			"@outer/memory.current":       "710240",
			"@outer/memory.stat":          "inactive_file 600000",
			"@outer/db/memory.min":        "300000",
			"@outer/db/memory.current":    "500000",
			"@outer/db/memory.stat":       "inactive_file 400000",
			"@outer/inner/memory.min":     "300000",
			"@outer/inner/memory.current": "210240",
			"@outer/inner/memory.stat":    "inactive_file 200000",
		}, 500000, "outer/memory.max"},
		"usage without its parts": {
			tree{"@outer/memory.max": "800000", "@outer/memory.current": "790000"}, 800000, "outer/memory.max",
		},
		"container with a namespace": {
			tree{"proc/self/cgroup": "0::/", "@memory.max": "300000"}, 300000, "cgroup/memory.max",
		},
		"container without a namespace": {tree{
			"proc/self/mountinfo": "35 24 0:30 /outer /sys/fs/cgroup ro - cgroup2 cgroup rw",
			"@memory.max":         "300000",
			"@inner/memory.max":   "200000",
		}, 200000, "cgroup/inner/memory.max"},
		"outside the namespace": {
			tree{"proc/self/cgroup": "0::/../inner", "@inner/memory.max": "200000"}, math.MaxInt64, "",
		},
		"mounted elsewhere": {tree{
			"proc/self/mountinfo":            `35 24 0:30 / /mnt/my\040groups rw - cgroup2 none rw`,
			"mnt/my groups/outer/memory.max": "200000",
		}, 200000, "/mnt/my groups/outer/memory.max"},
		"version 1": {tree{
			"proc/self/cgroup":                  "garbage\n4:hugetlb,memory:/a/b\n0::/",
			"@memory/a/b/memory.limit_in_bytes": "9223372036854771712",
			"@memory/a/memory.limit_in_bytes":   "800000",
			"@memory/a/memory.usage_in_bytes":   "710240",
			"@memory/a/memory.stat":             "inactive_file 1\ntotal_inactive_file 400000",
		}, 500000, "a/memory.limit_in_bytes"},
		"version 1 below a hidden group": {tree{
			"proc/self/cgroup":              "4:memory:/",
			"@memory/memory.limit_in_bytes": "9223372036854771712",
			"@memory/memory.stat":           "hierarchical_memory_limit 300000",
		}, 300000, "memory.stat"},
		"some NUMA nodes": {tree{
			"sys/devices/system/node/has_memory":    "0-3",
			"sys/devices/system/node/node0/meminfo": node,
			"sys/devices/system/node/node1/meminfo": node,
			"sys/devices/system/node/node2/meminfo": node,
			"sys/devices/system/node/node3/meminfo": node,
		}, 160 << 10, "NUMA nodes 0,2-3"},
		"all NUMA nodes": {
			tree{"sys/devices/system/node/has_memory": "0,2-3", "sys/devices/system/node/node0/meminfo": node},
			math.MaxInt64, "",
		},
	} {
		lowest := MemoryLimit{Bytes: math.MaxInt64}
		for _, l := range c.files.groups().MemoryLimits() {
			if l.Bytes-l.Others < lowest.Bytes-lowest.Others {
				lowest = l
			}
		}
		if lowest.Bytes-lowest.Others != c.want || !strings.HasSuffix(lowest.Source, c.source) {
			t.Errorf("%s: got %+v, want %d bytes left by %s", name, lowest, c.want, c.source)
		}
	}
}

func TestCPUsAreWhatEveryLevelAllows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		files tree
		want  int
	}{
		"no limit":    {tree{"@outer/cpu.max": "max 100000", "@outer/pids.max": "max"}, math.MaxInt32},
		"outer quota": {tree{"@outer/inner/cpu.max": "800000 100000", "@outer/cpu.max": "125000 50000"}, 3},
		"a fraction":  {tree{"@outer/inner/cpu.max": "20000 100000"}, 1},
		"few threads": {tree{"@outer/pids.max": "64", "@outer/pids.current": "40"}, 12},
		"no threads":  {tree{"@outer/pids.max": "8", "@outer/pids.current": "9"}, 1},
		"version 1": {tree{
			"proc/self/cgroup":                   "5:cpuset:/\n3:cpu,cpuacct:/a/b",
			"proc/self/mountinfo":                "7 6 0:33 / /sys/fs/cgroup/cpu,cpuacct rw - cgroup x rw,cpu,cpuacct",
			"@cpu,cpuacct/a/b/cpu.cfs_quota_us":  "-1",
			"@cpu,cpuacct/a/b/cpu.cfs_period_us": "100000",
			"@cpu,cpuacct/a/cpu.cfs_quota_us":    "400000",
			"@cpu,cpuacct/a/cpu.cfs_period_us":   "100000",
		}, 4},
	} {
		if got := c.files.groups().CPUs(); got != c.want {
			t.Errorf("%s: got %d CPUs, want %d", name, got, c.want)
		}
	}
}
