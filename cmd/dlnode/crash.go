package main

import (
	"context"
	"fmt"
	"os"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// runProcess runs the command line of this process and exits. A crash must not end with status 2, the default of the Go runtime, which
// here means that a restart is pointless. Where the process can't prevent that by itself, a child process runs the command.
func (m *Main) runProcess() {
	needsParent := proc.PrepareCrash(m.getenv)
	if needsParent && len(os.Args) > 1 { // only the first process can tell that it was started by a double click, which cobra explains
		e := supervise.Init(os.Args)
		if e.Err != nil || e.Signal != "" {
			fmt.Fprintf(os.Stderr, "dlnode: the child process %v\n", e)
		}
		if e.Err == nil { // otherwise this process runs the command
			os.Exit(e.Status)
		}
	}
	status := m.Run(context.Background(), os.Args[1:])
	os.Exit(proc.ExitCode(status, m.getenv))
}
