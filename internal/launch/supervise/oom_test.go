package supervise

import (
	"fmt"
	"testing"
	"testing/fstest"
)

func TestEachKillForMemoryIsAttributedOnce(t *testing.T) {
	for file, groups := range map[string]string{
		"sys/fs/cgroup/memory/a/b/memory.oom_control": "5:cpu:/\n4:memory:/a/b\n0::/\n",
		"sys/fs/cgroup/a/b/memory.events":             "0::/a/b\n",
		"proc/vmstat":                                 "0::/\n",
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, "proc/vmstat": {Data: []byte("oom_kill 99\n")}}
		count := func(n int) {
			root[file] = &fstest.MapFile{Data: fmt.Appendf(nil, "oom_kill_disable 0\noom_kill %d\n", n)}
		}
		count(3)
		o := newOOMKills(root)
		before := o.mark(killed)
		count(4)
		got := [...]bool{before.OutOfMemory, o.mark(Exit{Status: 1}).OutOfMemory, o.mark(killed).OutOfMemory, o.mark(killed).OutOfMemory}
		if got != [...]bool{false, false, true, false} {
			t.Errorf("%s: %v", file, got)
		}
	}
}
