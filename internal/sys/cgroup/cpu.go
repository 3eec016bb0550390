package cgroup

import (
	"math"
	"strings"
)

// CPUs returns how many threads can compute at once within the limits of all groups: at least 1, and math.MaxInt32
// without a limit. A fraction of a CPU counts as a whole one.
func (g *Groups) CPUs() int {
	cpus := int64(math.MaxInt32)
	for _, dir := range g.cpu {
		if quota, period, ok := g.quota(dir); ok {
			cpus = min(cpus, (quota+period-1)/period)
		}
	}
	for _, dir := range g.pids {
		if most, ok := g.number(dir, "pids.max"); ok {
			// Go crashes if it cannot start a thread, and it needs further ones for system calls.
			used, _ := g.number(dir, "pids.current")
			cpus = min(cpus, (most-used)/2)
		}
	}
	return int(max(1, cpus))
}

// quota returns the CPU time that a group may use in each period, in microseconds.
func (g *Groups) quota(dir string) (quota, period int64, ok bool) {
	quotaText, periodText, version2 := strings.Cut(g.text(dir, "cpu.max"), " ")
	if !version2 {
		quotaText = g.text(dir, "cpu.cfs_quota_us")
		periodText = g.text(dir, "cpu.cfs_period_us")
	}
	quota, ok = parse(quotaText)
	period, _ = parse(periodText)
	return quota, period, ok && period > 0
}
