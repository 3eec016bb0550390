package supervise

import (
	"os"
	"os/exec"

	"github.com/dlnode/dlnode/internal/sys/proc"
)

// Init runs this program again as a child process with the given command line, and returns how it ended. Exit.Status is what a shell
// would report: 128 plus the number of the signal, if one ended the child. See [proc.PrepareCrash] for the processes that need it.
func Init(argv []string) Exit {
	program, err := os.Executable()
	if err != nil {
		return Exit{Err: err}
	}
	kills := newOOMKills(os.DirFS("/"))
	child := &exec.Cmd{Path: program, Args: argv, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	switch err := proc.RunInPlace(child); {
	case child.Process == nil:
		return Exit{Err: err}
	case child.ProcessState == nil:
		return Exit{Status: 1}
	}
	status, signal := proc.Ended(child.ProcessState)
	return kills.mark(Exit{Status: status, Signal: signal})
}
