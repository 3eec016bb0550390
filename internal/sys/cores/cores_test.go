package cores

import (
	"runtime"
	"testing"
)

func TestThisMachineHasACoreForEveryFewCPUs(t *testing.T) {
	t.Parallel()
	const mostThreads = 8 // of a core
	if n, cpus := Among(CPUs()), CPUs(); cpus < runtime.NumCPU() || n > cpus || n*mostThreads < cpus {
		t.Errorf("%d cores for %d CPUs", n, cpus)
	}
}
