package chaos

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// machine is what a node runs on. The zero value is this computer as it is. Its faults last until heal is called.
type machine struct {
	place rig.Place
	group *rig.Cgroup // limits CPU time and memory; nil if there are no cgroups
	disk  string      // small file system for checkpoints; "" if none can be mounted

	gateway *gateway // nil unless the job is a Log
}

// withClock returns the command that runs a program with an offset of its clocks.
func withClock(seconds float64) []string {
	by := strconv.Itoa(int(seconds))
	return []string{"unshare", "--time", "--monotonic", by, "--boottime", by}
}

// starve limits a process to a share of a CPU.
func (m machine) starve(p *rig.Process, share float64) (heal func() error, err error) {
	const period = 100 * time.Millisecond
	if m.group == nil {
		return starveBySignals(p, share), nil
	}
	return func() error { return m.group.LimitCPU(0, period) }, m.group.LimitCPU(share, period)
}

// starveBySignals stops a process for a part of each beat.
func starveBySignals(p *rig.Process, share float64) (heal func() error) {
	const beat = float64(50 * time.Millisecond)
	stop, failed := make(chan struct{}), make(chan error)
	go func() {
		for err := error(nil); ; {
			err = errors.Join(err, p.Signal(syscall.SIGSTOP))
			time.Sleep(time.Duration((1 - share) * beat))
			err = errors.Join(err, p.Signal(syscall.SIGCONT))
			select {
			case <-time.After(time.Duration(share * beat)):
			case <-stop:
				failed <- err
				return
			}
		}
	}()
	return func() error {
		close(stop)
		return <-failed
	}
}

// headroom is the memory in bytes that a node gets before it runs out of memory.
const headroom = 4 << 20

// exhaust limits the memory to little more than a process uses, and starts another one in its cgroup that allocates without
// end. oom_score_adj makes the kernel kill the former.
func (m machine) exhaust(p *rig.Process) (heal func() error, err error) {
	used, err := m.group.Memory()
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", p.PID()), []byte("1000"), 0o644); err != nil {
		return nil, err
	}
	if err := m.group.LimitMemory(used + headroom); err != nil {
		return nil, err
	}
	eater, err := rig.Command{Name: "tail", Argv: append(m.group.Exec(), "tail", "/dev/zero"), Log: os.DevNull, Stdout: io.Discard}.Start()
	if err != nil {
		return nil, errors.Join(err, m.group.LimitMemory(0))
	}
	return func() error { return errors.Join(eater.Close(), m.group.LimitMemory(0)) }, nil
}

// fill fills the disk.
func (m machine) fill() (heal func() error, err error) {
	path := filepath.Join(m.disk, "full")
	heal = func() error { return os.Remove(path) }
	if err := os.WriteFile(path, make([]byte, diskBytes+1), 0o644); !errors.Is(err, syscall.ENOSPC) {
		return nil, errors.Join(fmt.Errorf("filling a disk: %w", err), heal())
	}
	return heal, nil
}
