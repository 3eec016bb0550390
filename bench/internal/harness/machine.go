package harness

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// foreignCPUTime returns the CPU time that this computer has spent on anything but this process and its ended children. Time that
// the hypervisor took counts too.
func foreignCPUTime() (time.Duration, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	var user, nice, system, idle, wait, irq, softirq, stolen time.Duration // in hundredths of a second
	if _, err := fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &wait, &irq, &softirq, &stolen); err != nil {
		return 0, fmt.Errorf("reading /proc/stat: %w", err)
	}
	var self, children unix.Rusage
	if err := errors.Join(unix.Getrusage(unix.RUSAGE_SELF, &self), unix.Getrusage(unix.RUSAGE_CHILDREN, &children)); err != nil {
		return 0, err
	}
	own := time.Duration(self.Utime.Nano() + self.Stime.Nano() + children.Utime.Nano() + children.Stime.Nano())
	return (user+nice+system+irq+softirq+stolen)*10*time.Millisecond - own, nil
}

// watchLoad calls measure, and says on which machine, how long that took, and how much other processes disturbed it.
func watchLoad(measure func() error) error {
	started := time.Now()
	before, err := foreignCPUTime()
	if err != nil {
		return err
	}
	if err := measure(); err != nil {
		return err
	}
	after, err := foreignCPUTime()
	if err != nil {
		return err
	}
	took := time.Since(started)
	Progress("Measured on %s (%s, %s) in %.0f s, while other processes used %.2f CPUs.",
		started.Format(time.DateOnly), processor(), runtime.Version(), took.Seconds(), max(0, float64(after-before)/float64(took)))
	return nil
}

// processor returns the name of the CPU, or else its architecture.
func processor() string {
	info, err := os.ReadFile("/proc/cpuinfo")
	if err != nil {
		return runtime.GOARCH
	}
	_, after, _ := strings.Cut(string(info), "model name")
	name, _, _ := strings.Cut(after, "\n")
	return cmp.Or(strings.Trim(name, " \t:"), runtime.GOARCH)
}
