package supervise

import (
	"os"
	"syscall"

	"github.com/dlnode/dlnode/internal/launch/interrupt"
)

// ForwardInterrupts calls Interrupt at each Ctrl-C, SIGTERM and SIGHUP of this process, until stop is
// called.
func (s *Supervisor) ForwardInterrupts() (stop func()) {
	return interrupt.Watch(func(os.Signal) { s.Interrupt() }, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
}
