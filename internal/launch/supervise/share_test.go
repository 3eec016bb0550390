package supervise

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/proc"
)

func TestProcessesShareTheCPUsAndTheMemory(t *testing.T) {
	t.Parallel()
	n := Processors()
	for _, c := range []struct{ processes, threads, want int }{
		{1, 1, n},
		{n, 1, 1},
		{2 * n, 1, 1},
		{2 * n, 3, 3},
		{0, 0, n},
	} {
		memory := sharedMemory() / int64(max(1, c.processes)) // in a cgroup, each measurement gives another number
		want := []string{fmt.Sprint("GOMAXPROCS=", c.want), fmt.Sprint("GOMEMLIMIT=", memory)}
		if got := Share(c.processes, c.threads); !slices.Equal(got, want) {
			t.Errorf("%d processes with %d threads on %d CPUs: %q, want %q", c.processes, c.threads, n, got, want)
		}
	}
}

func TestTheUsersGOMAXPROCSIsKeptAndDoesNotCount(t *testing.T) {
	before := runtime.GOMAXPROCS(0)
	defer runtime.GOMAXPROCS(before)
	runtime.GOMAXPROCS(before + 3)
	if n := Processors(); n > runtime.NumCPU() || runtime.GOMAXPROCS(0) != before+3 {
		t.Errorf("%d of %d processors, GOMAXPROCS is %d", n, runtime.NumCPU(), runtime.GOMAXPROCS(0))
	}
}

func TestEachProcessGetsItsCPUs(t *testing.T) {
	t.Parallel()
	all := proc.AllowedCPUs()
	n := len(all)
	if n < 2 {
		t.Skip("needs two CPUs")
	}
	for threads := 1; threads <= n; threads++ {
		if n%threads != 0 {
			continue
		}
		var got []int
		for i := range n / threads {
			cpus := CPUs(i, n/threads, threads)
			if alone := threads == n; alone != (cpus == nil) || !alone && len(cpus) != threads {
				t.Errorf("process %d of %d with %d threads on %v: %v", i, n/threads, threads, all, cpus)
			}
			got = append(got, cpus...)
		}
		if slices.Sort(got); threads < n && !slices.Equal(got, all) {
			t.Errorf("%d processes with %d threads: %v, want each of %v once", n/threads, threads, got, all)
		}
	}
	for _, c := range []struct {
		i, processes, threads int
		why                   string
	}{
		{0, n + 1, 1, "there are too few CPUs"}, {0, n, 2, "there are too few CPUs"}, {0, 1, 1, "there is only one process"},
		{n, n, 1, "it is not one of the first"}, {-1, n, 1, "it is not one of the first"},
	} {
		if cpus := CPUs(c.i, c.processes, c.threads); cpus != nil {
			t.Errorf("process %d of %d with %d threads on %v: %v, though %s", c.i, c.processes, c.threads, all, cpus, c.why)
		}
	}
	if cpus := CPUs(n-1, n, 0); len(cpus) != 1 {
		t.Errorf("0 threads count as one: %v", cpus)
	}
}
