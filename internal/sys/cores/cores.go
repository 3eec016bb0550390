// Package cores counts the physical cores that this process may use.
package cores

import (
	"runtime"
	"sync"
)

// physical is 0 if the system doesn't say.
var physical = sync.OnceValue(count)

// groups is 0 if runtime.NumCPU has all CPUs.
var groups = sync.OnceValue(allGroups)

// CPUs returns the logical CPUs that this process may use. Unlike runtime.NumCPU, it counts all processor groups of Windows.
func CPUs() int { return max(runtime.NumCPU(), groups()) }

// UseAllGroups raises GOMAXPROCS to CPUs if the runtime knows fewer.
func UseAllGroups() {
	if n := CPUs(); n > runtime.NumCPU() {
		runtime.GOMAXPROCS(n)
	}
}

// Among returns how many compute threads suit some CPUs of this process: one for each physical core. The hardware threads of a core share
// its vector units, which one compute thread keeps busy.
func Among(cpus int) int {
	if n := physical(); n > 0 {
		return min(n, cpus)
	}
	return cpus
}

// Threads returns the default number of compute threads. Affinity, a CPU quota and GOMAXPROCS limit it.
func Threads() int { return Among(runtime.GOMAXPROCS(0)) }
