package proc

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// maxCPUs is the size of a unix.CPUSet.
const maxCPUs = 1024

// AllowedCPUs returns the CPUs that this process may use, in ascending order.
func AllowedCPUs() (all []int) {
	var set unix.CPUSet
	if unix.SchedGetaffinity(0, &set) != nil {
		return nil // more CPUs than a set has, or not permitted
	}
	for cpu := range maxCPUs {
		if set.IsSet(cpu) {
			all = append(all, cpu)
		}
	}
	return all
}

// SortByCore sorts CPUs so that those of one core are neighbors, and the cores of one package.
func SortByCore(all []int) {
	type place struct{ chip, core int }
	at := make(map[int]place, len(all))
	for _, cpu := range all {
		at[cpu] = place{topology(cpu, "physical_package_id"), topology(cpu, "core_id")}
	}
	slices.SortFunc(all, func(a, b int) int {
		return cmp.Or(cmp.Compare(at[a].chip, at[b].chip), cmp.Compare(at[a].core, at[b].core), cmp.Compare(a, b))
	})
}

// topology returns the core or package of a CPU, 0 if the system doesn't say.
func topology(cpu int, what string) int {
	b, _ := os.ReadFile(fmt.Sprintf("/sys/devices/system/cpu/cpu%d/topology/%s", cpu, what))
	n, _ := strconv.Atoi(strings.TrimSpace(string(b))) // 0 without the file, or without a number in it
	return n
}

// StartOn calls start, which starts a process, and restricts that process to cpus if there are any. The
// process inherits the restriction from the calling thread, which StartOn lifts again.
func StartOn(cpus []int, start func() error) error {
	if len(cpus) == 0 {
		return start()
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var was, set unix.CPUSet
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	if unix.SchedGetaffinity(0, &was) != nil || unix.SchedSetaffinity(0, &set) != nil {
		return start() // not permitted, or the CPUs are no longer available
	}
	defer unix.SchedSetaffinity(0, &was) // fails only if none of them is available any more
	return start()
}
