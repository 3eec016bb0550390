//go:build !unix

package supervise

import (
	"os"
	"syscall"
)

// terminateSignal is Kill: these systems have no signal that asks a process to end.
var terminateSignal = os.Kill

// ownGroup does nothing on these systems.
func ownGroup() *syscall.SysProcAttr { return nil }
