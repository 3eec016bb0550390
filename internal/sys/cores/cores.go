// Package cores counts the physical cores that this process may use, and measures its CPU time.
package cores

import (
	"runtime"
	"sync"

	"github.com/dlnode/dlnode/internal/sys/cgroup"
)

// physical returns the number of physical cores, or 0 if the system doesn't say.
var physical = sync.OnceValue(count)

// groups returns the CPUs of all processor groups of Windows, or 0 if runtime.NumCPU already counts all CPUs.
var groups = sync.OnceValue(allGroups)

// quota returns the CPUs that the control groups of Linux allow.
var quota = sync.OnceValue(func() int { return cgroup.Own().CPUs() })

// CPUs returns the logical CPUs that this process may use. Unlike runtime.NumCPU, it counts all processor groups of
// Windows, and it obeys the quotas of all control groups above the process.
func CPUs() int { return min(max(runtime.NumCPU(), groups()), quota()) }

// FitRuntime sets GOMAXPROCS to CPUs where the runtime's default misses a processor group or an outer quota.
func FitRuntime() {
	const leastProcs = 2 // as in the runtime's default for a quota
	if n := CPUs(); n > runtime.NumCPU() {
		runtime.GOMAXPROCS(n)
	} else if n = max(quota(), leastProcs); n < runtime.GOMAXPROCS(0) {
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
func Threads() int { return Among(min(runtime.GOMAXPROCS(0), quota())) }
