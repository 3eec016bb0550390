package proc

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// CgroupRoot is the mount point of control groups.
const CgroupRoot = "/sys/fs/cgroup"

// CgroupV2 reports whether control groups are of version 2. In version 1 each controller has a tree of its own,
// CgroupRoot/NAME.
func CgroupV2() bool {
	_, err := os.Stat(filepath.Join(CgroupRoot, "cgroup.controllers"))
	return err == nil
}

// LimitCPU limits the processes of a group to a share of one CPU, together, in each period. Share 0 removes the limit.
func LimitCPU(group string, share float64, period time.Duration) error {
	every := strconv.FormatInt(period.Microseconds(), 10)
	quota := strconv.FormatInt(int64(share*float64(period.Microseconds())), 10)
	if CgroupV2() {
		if share == 0 {
			quota = "max"
		}
		return WriteFile(group, "cpu.max", quota+" "+every)
	}
	if share == 0 {
		quota = "-1"
	}
	return errors.Join(WriteFile(group, "cpu.cfs_period_us", every), WriteFile(group, "cpu.cfs_quota_us", quota))
}

// WriteFile writes a value into a file of a control group.
func WriteFile(dir, file, value string) error {
	return os.WriteFile(filepath.Join(dir, file), []byte(value), 0o644)
}
