// Package cores counts the physical cores that this process may use, and measures its CPU time.
package cores

import (
	"runtime"
	"sync"
)

// physical returns the number of physical cores, or 0 if the system doesn't say.
var physical = sync.OnceValue(count)

// groups returns the CPUs of all processor groups of Windows, or 0 if runtime.NumCPU already counts all CPUs.
var groups = sync.OnceValue(allGroups)

// CPUs returns the logical CPUs that this process may use. Unlike runtime.NumCPU, it counts all processor groups of Windows.
func CPUs() int { return max(runtime.NumCPU(), groups()) }

// UseAllGroups raises GOMAXPROCS to CPUs if the runtime knows fewer.
func UseAllGroups() {
	if n := CPUs(); n > runtime.NumCPU() {
		runtime.GOMAXPROCS(n)
	}
}

// Among returns the number of compute threads for the given number of logical CPUs: one for each physical core. The
// hardware threads of a core share its vector units, which one compute thread keeps busy.
func Among(cpus int) int {
	if n := physical(); n > 0 {
		return min(n, cpus)
	}
	return cpus
}

// Threads returns the default number of compute threads. Affinity, a CPU quota and GOMAXPROCS limit it.
func Threads() int { return Among(runtime.GOMAXPROCS(0)) }
