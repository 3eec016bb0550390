//go:build unix

package interrupt

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// systemSignals returns the signals that ask the program to stop. Batch schedulers announce a time limit with
// SIGUSR1 or SIGUSR2. A closing terminal sends SIGHUP, which is left alone if it is ignored, as under nohup.
func systemSignals() []os.Signal {
	all := []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2}
	if signal.Ignored(syscall.SIGHUP) {
		return all
	}
	return append(all, syscall.SIGHUP)
}

func leaveToParent() {
	signal.Ignore(os.Interrupt, syscall.SIGHUP)
	if group, err := unix.Getpgid(os.Getppid()); err == nil {
		_ = unix.Setpgid(0, group) // it fails only if the parent has another session, and so another terminal
	}
}
