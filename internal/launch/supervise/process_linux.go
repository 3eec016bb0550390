package supervise

import "syscall"

const terminateSignal = syscall.SIGTERM

// ownGroup puts a node into a process group of its own, so that Ctrl-C on the terminal doesn't reach
// it, and makes the kernel kill it when the thread that has started it ends.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
