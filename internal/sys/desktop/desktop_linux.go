package desktop

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// GNOME has an idle timer of its own. Logind's lock "sleep" is not taken, since it would also keep the user from suspending.
var inhibitors = [][]string{
	{"systemd-inhibit", "--what=idle", "--who=dlnode", "--why=training"},
	{"gnome-session-inhibit", "--inhibit", "suspend", "--app-id", "dlnode", "--reason", "training"},
}

// lowestNice gets 1.5 % of a busy CPU, which suffices to answer other nodes. SCHED_IDLE would get a fifth of that.
const lowestNice = 19

// LowerPriority gives this process the lowest priority for good. restore undoes what would outlast the process.
func LowerPriority() (restore func() error, err error) {
	if err := lowerThreads(); err != nil {
		return nil, err
	}
	return lowerSession()
}

// lowerThreads lowers each thread. A new thread inherits the priority of its creator, so it repeats until it finds no new one.
func lowerThreads() error {
	lowered := map[int]bool{}
	for before := -1; len(lowered) > before; {
		before = len(lowered)
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, t := range threads {
			id, err := strconv.Atoi(t.Name())
			if err == nil {
				err = unix.Setpriority(unix.PRIO_PROCESS, id, lowestNice)
			}
			if err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
			lowered[id] = true
		}
	}
	return nil
}

const autogroup = "/proc/self/autogroup"

// lowerSession lowers the autogroup of this process: the kernel divides the CPUs between sessions first, whatever the priority of their
// threads. See sched(7).
func lowerSession() (restore func() error, err error) {
	text, err := os.ReadFile(autogroup)
	_, before, ok := strings.Cut(strings.TrimSpace(string(text)), " nice ")
	lowest := strconv.Itoa(lowestNice)
	if !ok || before == lowest || !ownsSession() {
		return func() error { return nil }, files.IgnoreMissing(err)
	}
	set := func(nice string) error { // the kernel allows ten changes a second
		write := func() error { return retry.Transient(os.WriteFile(autogroup, []byte(nice), 0)) }
		return retry.Briefly(100*time.Millisecond).Do(context.Background(), write)
	}
	return func() error { return set(before) }, set(lowest)
}

// ownsSession reports whether this process leads its session or runs in the foreground of a terminal. Otherwise somebody may work there.
func ownsSession() bool {
	if foreground, err := unix.IoctlGetUint32(unix.Stdin, unix.TIOCGPGRP); err == nil {
		return int(foreground) == unix.Getpgrp()
	}
	leader, err := unix.Getsid(0)
	return err == nil && leader == os.Getpid()
}

// idleTime returns the total idle time of the CPUs on which this process may run.
func idleTime() (time.Duration, error) {
	var allowed unix.CPUSet
	stat, err := os.ReadFile("/proc/stat")
	if err = errors.Join(err, unix.SchedGetaffinity(0, &allowed)); err != nil {
		return 0, err
	}
	return idleTimeIn(string(stat), allowed.IsSet)
}

func idleTimeIn(stat string, allowed func(cpu int) bool) (total time.Duration, _ error) {
	const tick = 10 * time.Millisecond // USER_HZ
	for line := range strings.Lines(stat) {
		var cpu, user, nice, system, idle, ioWait int64
		_, err := fmt.Sscanf(line, "cpu%d %d %d %d %d %d", &cpu, &user, &nice, &system, &idle, &ioWait)
		if err == nil && !strings.HasPrefix(line, "cpu ") && allowed(int(cpu)) {
			total += time.Duration(idle+ioWait) * tick
		}
	}
	if total == 0 { // as in some sandboxes
		return 0, errors.New("/proc/stat reports no idle time")
	}
	return total, nil
}
