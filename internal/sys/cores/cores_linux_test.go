package cores

import (
	"fmt"
	"testing"
	"testing/fstest"
)

func TestHardwareThreadsOfACoreCountOnce(t *testing.T) {
	t.Parallel()
	sys := fstest.MapFS{}
	for cpu, siblings := range []string{"0,2", "1,3", "0,2", "1,3", "4"} { // the last is an efficiency core
		sys[fmt.Sprintf("cpu%d/topology/thread_siblings_list", cpu)] = &fstest.MapFile{Data: []byte(siblings + "\n")}
	}
	for _, c := range []struct {
		cpus []int
		want int
	}{{[]int{0, 1, 2, 3, 4}, 3}, {[]int{0, 2}, 1}, {[]int{0, 1}, 2}, {[]int{0, 5}, 0}, {nil, 0}} {
		if got := countIn(sys, c.cpus); got != c.want {
			t.Errorf("the CPUs %v belong to %d cores, want %d", c.cpus, got, c.want)
		}
	}
}
