package supervise

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// Init runs this program again as a child process with the given command line, forwards signals to it, and returns how it ended.
// Exit.Status is what a shell would report: 128 plus the number of the signal, if one ended the child.
//
// It is for the first process of a container. No signal can end that process from within, so the Go runtime ends a crash with
// status 2 there.
func Init(argv []string) Exit {
	program, err := os.Executable()
	if err != nil {
		return Exit{Err: err}
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGABRT, syscall.SIGTERM)
	defer close(signals)
	defer signal.Stop(signals)
	kills := newOOMKills(os.DirFS("/"))
	child := &exec.Cmd{Path: program, Args: argv, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	if err := child.Start(); err != nil {
		return Exit{Err: err}
	}
	go func() {
		for s := range signals {
			_ = child.Process.Signal(s) // it fails only if the child has ended
		}
	}()
	if err := child.Wait(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		return Exit{Status: 1}
	}
	e := kills.mark(exitOf(child.ProcessState))
	if status := child.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		e.Status = 128 + int(status.Signal())
	}
	return e
}
