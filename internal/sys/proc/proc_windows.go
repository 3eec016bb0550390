package proc

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/dlnode/dlnode/internal/sys/interrupt"
)

// On Windows, the Go runtime ends a panic or a failed allocation with code 2 whatever its settings, so only a parent can report another
// status. That parent sets childVariable. The child then replaces a deliberate 2, and Ended translates both codes.
const (
	childVariable  = "DLNODE_CHILD"
	runtimeCode    = 2
	deliberateCode = 256 + runtimeCode
)

// PrepareCrash returns true if no parent translates the exit code of this process, which should then call RunInPlace.
func PrepareCrash(getenv func(string) string) (needsParent bool) {
	debug.SetTraceback("all")
	return getenv(childVariable) == ""
}

// ExitCode returns the argument of os.Exit for a status.
func ExitCode(status int, getenv func(string) string) int {
	if status == runtimeCode && getenv(childVariable) != "" {
		return deliberateCode
	}
	return status
}

// RunInPlace runs a child that does the work of this process, and that is killed with it. The events of the console reach both, and this
// process leaves them to the child.
func RunInPlace(child *exec.Cmd) error {
	if err := killChildrenAtExit(); err != nil {
		return fmt.Errorf("job object: %w", err)
	}
	const last = 0x100 // the lowest level for applications: at a shutdown, the child is asked first and can save its work
	if err := windows.SetProcessShutdownParameters(last, 0); err != nil {
		return fmt.Errorf("shutdown order: %w", err)
	}
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, interrupt.Signals()...)
	defer signal.Stop(ignored)
	child.Env = append(child.Environ(), childVariable+"=1")
	return child.Run()
}

// killChildrenAtExit puts this process into a job object, which its children inherit. The only handle stays open until the process ends.
func killChildrenAtExit() error {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return err
	}
	if _, err := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&killOnClose)), uint32(unsafe.Sizeof(killOnClose))); err != nil {
		return err
	}
	return windows.AssignProcessToJobObject(job, windows.CurrentProcess())
}

// killOnClose is passed by its address as an integer, so it must not be on a stack, which may move.
var killOnClose = windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{
	BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{LimitFlags: windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE},
}

// Supervise gives a child a process group of its own, so that Ctrl-C on the console doesn't reach it.
func Supervise(child *exec.Cmd) {
	child.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
	child.Env = append(child.Environ(), childVariable+"=1")
}

// Ended returns the status of a child of RunInPlace or Supervise. It reports a crash as Unix does.
func Ended(state *os.ProcessState) (status int, signal string) {
	switch state.ExitCode() {
	case runtimeCode:
		return crashStatus, crashSignal
	case deliberateCode:
		return runtimeCode, ""
	}
	return state.ExitCode(), ""
}

// Detach gives a child a process group of its own, so that Ctrl-C doesn't reach it.
func Detach(child *exec.Cmd) {
	child.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
}

// CanPrompt reports whether a child could ask the user a question.
func CanPrompt() bool {
	var mode uint32
	return windows.GetConsoleMode(windows.Stdin, &mode) == nil
}

// Prompting prepares a child that shares the console to ask questions. A new process group ignores Ctrl-C.
func Prompting(child *exec.Cmd) { Detach(child) }

// IsGone reports whether it is certain that no process has this ID.
func IsGone(pid int) bool {
	process, err := windows.OpenProcess(windows.SYNCHRONIZE, false, uint32(pid))
	if err != nil {
		return pid > 0 && err == windows.ERROR_INVALID_PARAMETER
	}
	defer windows.CloseHandle(process)
	event, err := windows.WaitForSingleObject(process, 0) // a handle of its parent keeps the ID of an ended process
	return err == nil && event == windows.WAIT_OBJECT_0
}
