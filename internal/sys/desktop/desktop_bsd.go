//go:build unix && !linux

package desktop

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
)

var inhibitors = [][]string{{"caffeinate", "-i"}}

// LowerPriority gives this process the lowest priority for good. restore undoes what would outlast the process.
//
// It avoids the background policy of macOS, which keeps a process off the performance cores even while they are idle.
func LowerPriority() (restore func() error, err error) {
	const lowestNice = 20
	return func() error { return nil }, syscall.Setpriority(syscall.PRIO_PROCESS, 0, lowestNice)
}

// meter measures the load with ps, since macOS has no system call for idle time.
type meter struct{}

// freeCPUs returns the number of CPUs that no other program has used recently.
func (meter) freeCPUs() (float64, error) {
	ps := exec.Command("/bin/ps", "-A", "-o", "pid=", "-o", "pcpu=")
	ps.Env = []string{"LC_ALL=C"} // for the decimal point
	out, err := ps.Output()
	if err != nil {
		return 0, fmt.Errorf("ps: %w", err)
	}
	free := float64(runtime.NumCPU())
	for line := range strings.Lines(string(out)) {
		pid, percent := 0, 0.0
		if _, err := fmt.Sscan(line, &pid, &percent); err != nil {
			return 0, fmt.Errorf("ps printed %q: %w", line, err)
		}
		if pid != os.Getpid() && pid != ps.Process.Pid {
			free -= percent / 100
		}
	}
	return free, nil
}
