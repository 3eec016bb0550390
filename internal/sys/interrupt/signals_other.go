//go:build !unix

package interrupt

import (
	"os"
	"syscall"
)

// systemSignals returns the signals that ask the program to stop. On Windows, Go reports Ctrl-C and Ctrl-Break as
// os.Interrupt. It reports a closing console, a logoff and a shutdown as SIGTERM, and the system ends the process about
// 5 s later.
func systemSignals() []os.Signal { return []os.Signal{os.Interrupt, syscall.SIGTERM} }

func leaveToParent() { discard(os.Interrupt) }
