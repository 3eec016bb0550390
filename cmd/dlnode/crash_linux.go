package main

import (
	"fmt"
	"os"
	"syscall"

	"github.com/dlnode/dlnode/internal/launch/supervise"
)

// prepareAbort makes sure that SIGABRT ends the process, and that it leaves no core file with the whole state of a run unless the
// user asks for one. As the first process of a container, it runs the command in a child process and does not return.
func prepareAbort(wantsCore bool) {
	var core syscall.Rlimit
	if !wantsCore && syscall.Getrlimit(syscall.RLIMIT_CORE, &core) == nil {
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{Max: core.Max}) // lowering a limit is always allowed
	}
	if os.Getpid() != 1 {
		return
	}
	e := supervise.Init(os.Args)
	if e.Err != nil || e.Signal != "" {
		fmt.Fprintf(os.Stderr, "dlnode: the child process %v\n", e)
	}
	if e.Err == nil { // otherwise this process runs the command
		os.Exit(e.Status)
	}
}
