package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// cgroup is a control group of the cpu controller, of version 1 or 2.
type cgroup struct {
	dir string
	v2  bool
}

const cgroupRoot = "/sys/fs/cgroup"

// newCgroup creates a group at the top of the hierarchy. It has the weight of a thread with this process' nice value, so that
// nice works as it does without groups.
func newCgroup(name string) (*cgroup, error) {
	g := &cgroup{dir: filepath.Join(cgroupRoot, "cpu", name)}
	if _, err := os.Stat(filepath.Join(cgroupRoot, "cgroup.controllers")); err == nil {
		g.dir, g.v2 = filepath.Join(cgroupRoot, name), true
		if err := os.WriteFile(filepath.Join(cgroupRoot, "cgroup.subtree_control"), []byte("+cpu"), 0); err != nil {
			return nil, fmt.Errorf("enabling the cpu controller: %w", err)
		}
	}
	priority, err := unix.Getpriority(unix.PRIO_PROCESS, 0)
	if err != nil {
		return nil, err
	}
	nice := 20 - priority
	if err := os.Mkdir(g.dir, 0o755); err != nil {
		return nil, err
	}
	if g.v2 {
		err = g.write("cpu.weight.nice", nice)
	} else {
		err = g.write("cpu.shares", int(1024*math.Pow(1.25, float64(-nice))))
	}
	if err != nil {
		return nil, errors.Join(err, g.remove())
	}
	return g, nil
}

// limit gives the group a share of one CPU in each period.
func (g *cgroup) limit(share float64, period time.Duration) error {
	quota := int(math.Round(share * float64(period.Microseconds())))
	if g.v2 {
		return g.write("cpu.max", strconv.Itoa(quota)+" "+strconv.FormatInt(period.Microseconds(), 10))
	}
	return errors.Join(g.write("cpu.cfs_period_us", period.Microseconds()), g.write("cpu.cfs_quota_us", quota))
}

func (g *cgroup) write(file string, value any) error {
	return os.WriteFile(filepath.Join(g.dir, file), fmt.Append(nil, value), 0)
}

// command returns the command that runs argv in the group.
func (g *cgroup) command(argv []string) []string {
	return append([]string{"sh", "-c", `echo $$ > "$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs")}, argv...)
}

func (g *cgroup) remove() error { return os.Remove(g.dir) }
