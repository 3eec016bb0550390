package memlimit

import (
	"slices"
	"testing"
)

func TestLimitsOfAllGroupsAboveCount(t *testing.T) {
	const one, two = "/sys/fs/cgroup/memory", "/sys/fs/cgroup"
	always := []string{two + "/memory.max", one + "/memory.limit_in_bytes"}
	for groups, want := range map[string][]string{
		"":                  nil,
		"0::/\n":            nil,
		"0::/slurm/job_7\n": {two + "/slurm/job_7/memory.max", two + "/slurm/memory.max"},
		"5:cpu,cpuacct:/a\n4:hugetlb,memory:/b/c\n0::/\n": {one + "/b/c/memory.limit_in_bytes", one + "/b/memory.limit_in_bytes"},
		"4:memory:/../x\ngarbage\n":                       {one + "/x/memory.limit_in_bytes"},
	} {
		if got := groupLimits(groups); !slices.Equal(got, append(slices.Clone(always), want...)) {
			t.Errorf("%q: %q", groups, got)
		}
	}
}

func TestCheckNamesNeedAndLimit(t *testing.T) {
	if err := Check(1<<20, 1<<20); err != nil {
		t.Error(err)
	}
	if err := Check(1<<60, 0); err == nil || err.Need != 1<<60 || err.Limit != residentLimit().bytes || err.Of == "" {
		t.Errorf("an exabyte: %+v", err)
	}
}
