package cores

import (
	"fmt"
	"io/fs"
	"os"

	"github.com/dlnode/dlnode/internal/sys/proc"
)

func count() int { return countIn(os.DirFS("/sys/devices/system/cpu"), proc.AllowedCPUs()) }

// countIn returns the number of cores that some CPUs belong to, or 0 if the core of any CPU is unknown.
func countIn(sys fs.FS, cpus []int) int {
	cores := map[string]bool{}
	for _, cpu := range cpus {
		siblings, err := fs.ReadFile(sys, fmt.Sprintf("cpu%d/topology/thread_siblings_list", cpu))
		if err != nil {
			return 0
		}
		cores[string(siblings)] = true
	}
	return len(cores)
}
