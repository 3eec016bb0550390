//go:build unix

package proc

import (
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/dlnode/dlnode/internal/sys/interrupt"
)

// PrepareCrash makes a crash end this process by SIGABRT, without a core file of its whole state unless the user asks for one. It returns
// true for the first process of a container, which no signal can end from within, and which should call RunInPlace.
func PrepareCrash(getenv func(string) string) (needsParent bool) {
	debug.SetTraceback("crash")
	var core syscall.Rlimit
	if getenv("GOTRACEBACK") != "crash" && syscall.Getrlimit(syscall.RLIMIT_CORE, &core) == nil {
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{Max: core.Max}) // lowering a limit is always allowed
	}
	return os.Getpid() == 1
}

// ExitCode returns the argument of os.Exit for a status.
func ExitCode(status int, _ func(string) string) int { return status }

// RunInPlace runs a child that does the work of this process, and forwards signals to it.
func RunInPlace(child *exec.Cmd) error {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, append(interrupt.Signals(), syscall.SIGQUIT, syscall.SIGABRT)...)
	defer close(signals)
	defer signal.Stop(signals)
	if err := child.Start(); err != nil {
		return err
	}
	go func() {
		for s := range signals {
			_ = child.Process.Signal(s) // it fails only if the child has ended
		}
	}()
	return child.Wait()
}

// Supervise gives a child a process group of its own, so that Ctrl-C on the terminal doesn't reach it. Linux also kills it when the thread
// that has started it ends.
func Supervise(child *exec.Cmd) { child.SysProcAttr = ownGroup() }

// Ended returns the status that a shell would report for a child, and the name of the signal that ended it, if any.
func Ended(state *os.ProcessState) (status int, signal string) {
	switch s := state.Sys().(syscall.WaitStatus); {
	case !s.Signaled():
		return state.ExitCode(), ""
	case s.Signal() == syscall.SIGABRT: // macOS has another name for it
		return crashStatus, crashSignal
	default:
		return 128 + int(s.Signal()), s.Signal().String()
	}
}

// Detach gives a child a session of its own, so that it outlives this process and its terminal.
func Detach(child *exec.Cmd) { child.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

// CanPrompt reports whether a child could ask the user a question.
func CanPrompt() bool { return HasTerminal() }

// Prompting prepares a child of exec.CommandContext that shares the terminal to ask questions. The child ignores Ctrl-C,
// and can restore the terminal when its context ends.
func Prompting(child *exec.Cmd) {
	child.Args = append([]string{"sh", "-c", `trap "" INT; exec "$0" "$@"`, child.Path}, child.Args[1:]...)
	child.Path = "/bin/sh"
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) }
}

// IsGone reports whether it is certain that no process has this ID.
func IsGone(pid int) bool { return pid > 0 && syscall.Kill(pid, 0) == syscall.ESRCH }
