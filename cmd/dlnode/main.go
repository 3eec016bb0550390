// Command dlnode is a fault-tolerant, data-parallel trainer for reproducible deep learning on CPUs. Nodes may fail, join and
// leave during a run; the final model is bit-identical to the one that a single node trains.
// 'dlnode --help' lists the commands.
//
// This package has the commands, their flags and their output. Each command is a type in a file cmd_NAME.go, whose fields are its
// flags; it embeds [Main] for the streams and the environment. No other package exits the process or reads the following variables.
// Libraries read only those of outside conventions, such as HF_* in package hub and AWS_* for buckets.
//
//	DLNODE_DATA          cache directory for downloaded datasets (default dlnode in the user's cache directory)
//	DLNODE_SECRET        cluster secret, unless --secret-file is given
//	DLNODE_CPU           kernels to use: avx512, avx2, neon or generic (default the fastest; all are bit-identical)
//	DLNODE_TRUSTED_DIRS  directories to whose files a model or a run may link, separated as in PATH
//	DLNODE_CLIENT        set by the Python package, and not meant for users; see client.go
//	NO_COLOR             disables color on terminals
//	SLURM_*              the tasks, CPUs and memory of a Slurm job, for train and run
//
// Three tables describe all commands: help_examples.go has their examples, help_flags.go groups their flags, and
// completion.go has the values of flags. The help, the manual pages and docs/reference/commands.md are generated from
// the same commands; 'go test ./cmd/dlnode -run CommandReference -update' rewrites that page.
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
// A crash or a failed allocation ends the process by SIGABRT, which shells and container runtimes report as 134. On Windows, the exit
// code is 134. A supervisor may restart such a node.
package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/internal/testutil/brake"
)

func main() { NewMain(os.Stdin, os.Stdout, os.Stderr, os.Environ()).runProcess() }

// Main is the process: its standard streams and its environment.
type Main struct {
	stdin          io.Reader
	stdout, stderr *printer
	meter          *progressMeter // on stderr
	env            []string       // "KEY=value", as os.Environ gives it

	args            []string   // the command line, without the program's name
	severalRuns     []string   // the directories for which noteOtherRuns has printed its remark
	background      bool       // see withBackground
	restorePriority func()     // nil unless it was lowered; may be called again
	brake           brake.File // of the node that this process runs; only tests have one
	noCurves        bool       // set by --events, and by tests, whose runs take less time than drawing their curves

	client   *client      // nil unless the Python package has started the command
	lifeline *lifeline    // nil without programFlags
	stream   *eventStream // receives stdout and stderr; nil unless train or launch has --events
}

// NewMain returns the program with the given streams and environment.
func NewMain(stdin io.Reader, stdout, stderr io.Writer, env []string) *Main {
	m := &Main{stdin: stdin, env: env, meter: &progressMeter{}}
	m.stdout, m.stderr = m.newPrinter(stdout), m.newPrinter(stderr)
	m.meter.out = m.stderr
	return m
}

// takesPaths matches the usage line of a command that takes any number of paths.
var takesPaths = regexp.MustCompile(` (FILE|PATH|RUN)\.\.\.$`)

// Run executes a command line (without the program's name), prints its error, and
// returns the exit code.
func (m *Main) Run(ctx context.Context, args []string) int {
	m.args = args
	root := newRootCommand(m)
	started := false
	eachCommand(root, func(c *cobra.Command) {
		run := c.RunE
		c.RunE = func(c *cobra.Command, args []string) error {
			started = true
			m.serveClient(c.Flags())
			if err := m.prepare(); err != nil {
				return err
			}
			if takesPaths.MatchString(c.Use) {
				args = shell.Local().Expand(args)
			}
			return run(c, args)
		}
	})
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) { // a shell asks for completions
		if err := addCompletion(root); err != nil {
			return m.fail(err)
		}
	}
	root.SetArgs(args)
	c, err := root.ExecuteContextC(ctx)
	m.meter.end()
	m.stdout.flush()
	defer m.stderr.flush()
	if err = cmp.Or(err, m.stdout.failure()); err == nil {
		return codeDone
	}
	if !started { // cobra rejected an argument or a flag
		m.client = m.newClient(c.Flags())
		err = usage("%w\nRun '%s --help' for usage.", err, c.CommandPath())
	}
	if i := slices.IndexFunc(args, dispatch.IsDispatched); i >= 0 && codeOf(err) == codeData {
		err = fmt.Errorf("%w\nThe run in %s is on other machines.\n%s\n%s", err, args[i],
			advice.To("To see how far it is", advice.Dlnode("status", args[i])),
			advice.To("To copy what it has saved", advice.Dlnode("fetch", args[i])))
	}
	return m.fail(err)
}

// prepare checks the floating-point mode of the CPU, selects the kernels, and sets the garbage collector's memory limit:
// otherwise the heap may grow to twice the live size, and the system would kill the process.
func (m *Main) prepare() error {
	if m.getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memlimit.Bytes() / 10 * 9)
	}
	if m.getenv("GOMAXPROCS") == "" {
		cores.FitRuntime()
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
	return m.trustDirs()
}

// trustDirs lets models and runs link into the directories that the user has named. A relative path is rejected, since
// it would trust whatever directory a command is started in.
func (m *Main) trustDirs() error {
	var dirs []string
	for _, dir := range filepath.SplitList(m.getenv(files.TrustVariable)) {
		if dir == "" {
			continue
		}
		if !filepath.IsAbs(dir) {
			return usage("%s: %q is a relative path (specify absolute paths)", files.TrustVariable, dir)
		}
		dirs = append(dirs, dir)
	}
	files.Trust(dirs)
	return nil
}

// getenv returns the value of an environment variable, "" if it is not set. The last
// definition counts, as in the environment of a process.
func (m *Main) getenv(key string) string {
	for _, pair := range slices.Backward(m.env) {
		if name, value, _ := strings.Cut(pair, "="); shell.Local().SameVariable(name, key) {
			return value
		}
	}
	return ""
}

// dataEnv returns where datasets are cached, and shows the progress of reading them. Relative paths in a job file start at the
// working directory.
func (m *Main) dataEnv() dataset.Env {
	return dataset.Env{CacheDir: m.getenv("DLNODE_DATA"), Progress: m.meter.show, Buckets: func(address string) (dataset.Source, error) {
		b, err := bucket.Open(address)
		return bucket.Source{Bucket: b, Log: m.remarkLog()}, err
	}}
}

// cacheDir returns the directory of downloaded datasets.
func (m *Main) cacheDir() (string, error) {
	if dir := m.dataEnv().CacheDir; dir != "" {
		return dir, nil
	}
	return dataset.DefaultCacheDir()
}
