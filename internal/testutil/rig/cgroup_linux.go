package rig

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Cgroup is a control group, of version 1 or 2, for CPU time and memory.
type Cgroup struct {
	cpu, memory string // directories; in version 2 they are the same
}

const cgroupRoot = "/sys/fs/cgroup"

// NewCgroup creates a group without limits, which needs root. It has the weight of a thread with this process' nice value, so
// that nice works as it does without groups.
func NewCgroup() (*Cgroup, error) {
	name := newName()
	g := &Cgroup{filepath.Join(cgroupRoot, "cpu", name), filepath.Join(ownMemoryGroup(), name)}
	if files.Exists(filepath.Join(cgroupRoot, "cgroup.controllers")) {
		g.cpu, g.memory = filepath.Join(cgroupRoot, name), filepath.Join(cgroupRoot, name)
		if err := write(cgroupRoot, "cgroup.subtree_control", "+cpu +memory"); err != nil {
			return nil, fmt.Errorf("enabling the controllers of cgroups: %w", err)
		}
	}
	priority, err := syscall.Getpriority(syscall.PRIO_PROCESS, 0)
	for _, dir := range g.dirs() {
		removeStale(filepath.Dir(dir), os.Remove)
		err = errors.Join(err, os.Mkdir(dir, 0o755))
	}
	if err == nil {
		err = g.SetNice(20 - priority)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("creating a cgroup: %w", err), g.Close())
	}
	return g, nil
}

// ownMemoryGroup returns the directory of this process' memory group in version 1. Its limit also holds for groups below it.
func ownMemoryGroup() string {
	root := filepath.Join(cgroupRoot, "memory")
	text, _ := os.ReadFile("/proc/self/cgroup") // without it, the root is used
	m := regexp.MustCompile(`:memory:(.*)`).FindStringSubmatch(string(text))
	if m == nil || !files.Exists(root+m[1]) { // a container may not see its own path
		return root
	}
	return root + m[1]
}

func (g *Cgroup) v2() bool       { return g.cpu == g.memory }
func (g *Cgroup) dirs() []string { return slices.Compact([]string{g.cpu, g.memory}) }

// Exec returns the command that runs a program, given as further arguments, in the group. It must precede Network.Exec, which
// hides the cgroups.
func (g *Cgroup) Exec() []string {
	return []string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && echo $$ >"$1/cgroup.procs" && shift && exec "$@"`, g.cpu, g.memory}
}

// Add moves a running process into the group. Its later children start there.
func (g *Cgroup) Add(pid int) (err error) {
	for _, dir := range g.dirs() {
		err = errors.Join(err, write(dir, "cgroup.procs", pid))
	}
	return err
}

// SetNice gives the group the weight of a thread with a nice value, from -20 to 19.
func (g *Cgroup) SetNice(nice int) error {
	if g.v2() {
		return write(g.cpu, "cpu.weight.nice", nice)
	}
	return write(g.cpu, "cpu.shares", int(1024*math.Pow(1.25, float64(-nice))))
}

// LimitCPU limits the group to a share of one CPU in each period. Share 0 removes the limit.
func (g *Cgroup) LimitCPU(share float64, period time.Duration) error {
	quota := g.limit(int64(math.Round(share * float64(period.Microseconds()))))
	if g.v2() {
		return write(g.cpu, "cpu.max", fmt.Sprint(quota, " ", period.Microseconds()))
	}
	return errors.Join(write(g.cpu, "cpu.cfs_period_us", period.Microseconds()), write(g.cpu, "cpu.cfs_quota_us", quota))
}

// LimitMemory limits the group's memory, page cache included. 0 removes the limit.
func (g *Cgroup) LimitMemory(bytes int64) error {
	if !g.v2() {
		return write(g.memory, "memory.limit_in_bytes", g.limit(bytes))
	}
	if err := write(g.memory, "memory.swap.max", 0); err != nil && files.Exists(filepath.Join(g.memory, "memory.swap.max")) {
		return err
	}
	return write(g.memory, "memory.max", g.limit(bytes))
}

// limit formats a limit, of which 0 is none.
func (g *Cgroup) limit(n int64) string {
	switch {
	case n > 0:
		return fmt.Sprint(n)
	case g.v2():
		return "max"
	}
	return "-1"
}

// Memory returns the bytes that the group uses.
func (g *Cgroup) Memory() (int64, error) { return g.read("memory.usage_in_bytes", "memory.current") }

// PeakMemory returns the largest value of Memory so far.
func (g *Cgroup) PeakMemory() (int64, error) {
	return g.read("memory.max_usage_in_bytes", "memory.peak")
}

func (g *Cgroup) read(file, fileV2 string) (int64, error) {
	if g.v2() {
		file = fileV2
	}
	n, err := readNumber(filepath.Join(g.memory, file), "", 0)
	return int64(n), err
}

// threads returns the IDs of the group's threads.
func (g *Cgroup) threads() (ids []int, err error) {
	list := "tasks"
	if g.v2() {
		list = "cgroup.threads"
	}
	text, err := os.ReadFile(filepath.Join(g.cpu, list))
	for word := range strings.FieldsSeq(string(text)) {
		if id, err := strconv.Atoi(word); err == nil && id > 0 { // 0 is a thread of another PID namespace
			ids = append(ids, id)
		}
	}
	return ids, err
}

// CPUTime returns the time for which the group's present threads have run.
func (g *Cgroup) CPUTime() (sum time.Duration, err error) {
	ids, err := g.threads()
	for _, id := range ids {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", id)) // the thread may have ended
		var ran time.Duration
		if _, err := fmt.Sscan(string(text), &ran); err == nil {
			sum += ran
		}
	}
	return sum, err
}

// Kill ends all processes of the group, also those that have left their parents, and waits until they are gone.
func (g *Cgroup) Kill() error {
	for began := time.Now(); time.Since(began) < Timeout; time.Sleep(10 * time.Millisecond) {
		ids, err := g.threads()
		if err != nil || len(ids) == 0 {
			return err
		}
		for _, id := range ids {
			_ = syscall.Kill(id, syscall.SIGKILL) // it may have ended
		}
	}
	return errors.New("the processes of a cgroup do not end after SIGKILL")
}

// Close removes the group, whose processes must have ended.
func (g *Cgroup) Close() (err error) {
	for _, dir := range g.dirs() {
		if failed := os.Remove(dir); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

// write writes a setting of the kernel.
func write(dir, file string, value any) error {
	return os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, value), 0o644)
}
