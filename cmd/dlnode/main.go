// Command dlnode is a fault-tolerant, data-parallel trainer for reproducible deep learning on CPUs. Nodes may fail, join and
// leave during a run; the final model is bit-identical to the one that a single node trains.
// 'dlnode --help' lists the commands.
//
// This package has the commands, their flags and their output. No other package reads the
// environment or exits the process. Environment variables:
//
//	DLNODE_DATA    cache directory for downloaded datasets (default dlnode in the user's cache directory)
//	DLNODE_SECRET  cluster secret, unless --secret-file is given
//	DLNODE_CPU     kernels to use: avx512, avx2, neon or generic (default the fastest; all are bit-identical)
//	NO_COLOR       disables color on terminals
//
// Exit codes. A supervisor may restart a node that exited with 1; after 2 to 6 a restart fails
// in the same way:
//
//	0  finished, or stopped on request
//	1  transient failure, not enough memory, or a check found a difference
//	2  invalid flag, argument or job file
//	3  the data or a checkpoint is missing or corrupt
//	4  the node, checkpoint or file belongs to a different job or dataset
//	5  the run failed on all nodes: a result is not finite, or replicas differ without a majority
//	6  the other nodes found that this machine computes incorrect results
//
// A crash or a failed allocation ends the process by SIGABRT, which shells and container runtimes report as 134. A supervisor may
// restart such a node.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/job"
)

// Exit codes, see the package comment.
const (
	codeDone     = 0
	codeFailed   = 1
	codeUsage    = 2
	codeData     = 3
	codeForeign  = 4
	codeFatal    = 5
	codeExpelled = 6
)

func main() { NewMain().runProcess() }

// runProcess runs the command line of this process and exits. A crash ends the process by a signal: by default the Go runtime
// exits with 2, which here means that a restart is pointless.
func (m *Main) runProcess() {
	debug.SetTraceback("crash")
	prepareAbort(m.getenv("GOTRACEBACK") == "crash")
	os.Exit(m.Run(context.Background(), os.Args[1:]))
}

// Main is the program. Its fields replace the standard streams and the environment in tests.
type Main struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Env            []string // "KEY=value", as os.Environ gives it

	args  []string   // the command line, without the program's name
	brake brake.File // of the node that this process runs; only tests have one
}

// NewMain returns the program with the streams and the environment of this process.
func NewMain() *Main {
	return &Main{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Env: os.Environ()}
}

// Run executes a command line (without the program's name), prints its error to Stderr, and
// returns the exit code.
func (m *Main) Run(ctx context.Context, args []string) int {
	m.args = args
	root := m.newRootCommand()
	started := false
	beforeRun(root, func() error {
		started = true
		return m.prepare()
	})
	root.SetArgs(args)
	c, err := root.ExecuteContextC(ctx)
	if err == nil {
		return codeDone
	}
	if !started { // cobra rejected an argument or a flag
		err = usage("%w\nRun '%s --help' for usage.", err, c.CommandPath())
	}
	return m.fail(err)
}

// beforeRun makes a command and its subcommands call f first.
func beforeRun(c *cobra.Command, f func() error) {
	if run := c.RunE; run != nil {
		c.RunE = func(c *cobra.Command, args []string) error {
			if err := f(); err != nil {
				return err
			}
			return run(c, args)
		}
	}
	for _, sub := range c.Commands() {
		beforeRun(sub, f)
	}
}

// prepare checks the floating-point mode of the CPU, selects the kernels, and sets the garbage collector's memory limit:
// otherwise the heap may grow to twice the live size, and the system would kill the process.
func (m *Main) prepare() error {
	if m.getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memlimit.Bytes() / 10 * 9)
	}
	if m.getenv("GOGC") == "" {
		memlimit.LimitGarbage()
	}
	if err := kernel.CheckMode(); err != nil {
		return err
	}
	if name := m.getenv("DLNODE_CPU"); name != "" {
		if err := kernel.Use(name); err != nil {
			return usage("DLNODE_CPU: %w", err)
		}
	}
	return nil
}

// getenv returns the value of an environment variable, "" if it is not set. The last
// definition counts, as in the environment of a process.
func (m *Main) getenv(key string) string {
	for _, pair := range slices.Backward(m.Env) {
		if value, ok := strings.CutPrefix(pair, key+"="); ok {
			return value
		}
	}
	return ""
}

// dataEnv returns where datasets are cached. Relative paths in a job file start at the
// working directory.
func (m *Main) dataEnv() dataset.Env {
	return dataset.Env{CacheDir: m.getenv("DLNODE_DATA"), Buckets: m.openSource}
}

// exitError is an error with its exit code.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return e.err.Error() }
func (e *exitError) Unwrap() error { return e.err }

// exit gives an error an exit code, unless it is nil or has one. A lack of memory keeps the code of a transient failure: the job
// is valid, and may fit on the machine of the next start.
func exit(code int, err error) error {
	if err == nil || errors.As(err, new(*exitError)) || errors.As(err, new(*memlimit.Error)) {
		return err
	}
	return &exitError{code, err}
}

// usage returns a usage error.
func usage(format string, args ...any) error {
	return exit(codeUsage, fmt.Errorf(format, args...))
}

// printJSON prints a value as indented JSON.
func (m *Main) printJSON(v any) error {
	enc := json.NewEncoder(m.Stdout)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// fail prints an error and returns its exit code. On a terminal it starts with "error:". Elsewhere, errors in a job file start
// with file and line, for editors, and all others with the program's name.
func (m *Main) fail(err error) int {
	prefix := "dlnode: "
	if m.interactive(m.Stderr) {
		prefix = "error: "
	} else if errors.As(err, new(*job.Error)) {
		prefix = ""
	}
	if !errors.Is(err, errLeft) {
		m.printf(m.Stderr, "%s%v\n", prefix, err)
	}
	if e := (*exitError)(nil); errors.As(err, &e) {
		return e.code
	}
	return codeFailed
}
