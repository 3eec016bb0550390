package rig

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// attributes keep a terminal's Ctrl-C from a process, and make it die with this program.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// Counter returns the number that follows a label in a file of /proc/PID, after skipping some: Counter("status", "VmRSS:", 0).
func (p *Process) Counter(file, label string, skip int) (float64, error) {
	return readNumber(fmt.Sprintf("/proc/%d/%s", p.PID(), file), label, skip)
}

// CPUTime returns the CPU time that the threads of a running process have used.
func (p *Process) CPUTime() (sum time.Duration, err error) {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", p.PID()))
	for _, thread := range threads {
		nanos, err := p.Counter("task/"+thread.Name()+"/schedstat", "", 0)
		if err != nil {
			return 0, err
		}
		sum += time.Duration(nanos)
	}
	return sum, err
}

func readNumber(path, label string, skip int) (float64, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), label)
	fields := strings.Fields(rest)
	if skip >= len(fields) {
		return 0, fmt.Errorf("%s has no number after %q", path, label)
	}
	return strconv.ParseFloat(fields[skip], 64)
}
