package proc

import (
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestAProcessStaysOnItsCPUs starts a process on one CPU, and checks the CPUs of the process and of its
// parent.
func TestAProcessStaysOnItsCPUs(t *testing.T) {
	t.Parallel()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := AllowedCPUs()
	if len(before) < 2 {
		t.Skip("needs two CPUs")
	}
	mine := before[len(before)-1]
	cmd := exec.Command("sed", "-n", "s/^Cpus_allowed_list:[[:space:]]*//p", "/proc/self/status")
	var out strings.Builder
	cmd.Stdout = &out
	if err := StartOn([]int{mine}, cmd.Start); err != nil {
		t.Fatal(err)
	}
	if after := AllowedCPUs(); !slices.Equal(after, before) {
		t.Errorf("the parent may run on %v, on %v before", after, before)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	if got := strings.TrimSpace(out.String()); got != strconv.Itoa(mine) {
		t.Errorf("the process may run on %q, want %d", got, mine)
	}
}

func TestCPUsOfACoreAreNeighbours(t *testing.T) {
	t.Parallel()
	all := AllowedCPUs()
	sorted := slices.Clone(all)
	SortByCore(sorted)
	seen := map[[2]int]int{} // index of the last CPU of a core
	for i, cpu := range sorted {
		core := [2]int{topology(cpu, "physical_package_id"), topology(cpu, "core_id")}
		if last, ok := seen[core]; ok && last != i-1 {
			t.Errorf("CPUs of core %v are apart: %v", core, sorted)
		}
		seen[core] = i
	}
	if slices.Sort(sorted); !slices.Equal(sorted, all) {
		t.Errorf("%v are not %v in another order", sorted, all)
	}
}
