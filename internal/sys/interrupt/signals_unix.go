//go:build unix

package interrupt

import (
	"os"
	"os/signal"
	"syscall"
)

// Signals returns the signals that ask the program to stop. Batch schedulers announce a time limit with SIGUSR1 or SIGUSR2. A closing
// terminal sends SIGHUP, which is left alone if the program was started with it ignored, as nohup does.
func Signals() []os.Signal {
	all := []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2}
	if signal.Ignored(syscall.SIGHUP) {
		return all
	}
	return append(all, syscall.SIGHUP)
}
