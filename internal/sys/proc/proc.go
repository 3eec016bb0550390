// Package proc starts child processes, assigns them CPUs, and tells how they ended. It also lets a crash be told from an exit with status
// 2, which by default is the status of both.
package proc

import "syscall"

// Terminate asks a process to end. On Windows, sending it fails with errors.ErrUnsupported.
const Terminate = syscall.SIGTERM

// What Ended returns for a crash, on every system.
const (
	crashStatus = 128 + int(syscall.SIGABRT)
	crashSignal = "aborted"
)
