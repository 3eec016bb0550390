package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/rundir"
	"github.com/dlnode/dlnode/tune"
)

// tuneFlags are the flags of dlnode tune.
type tuneFlags struct {
	workers, threads                       int
	dir, bind, advertise, name, secretFile string
	join                                   []string
	insecure, networked                    bool // networked: --join or --bind is there
	tensorboard                            bool
	command                                string
}

func (m *Main) newTuneCommand() *cobra.Command {
	var f tuneFlags
	c := &cobra.Command{
		Use:   "tune search.yaml",
		Short: "Run a hyperparameter search",
		Long: "Train a job with many hyperparameter values, and find the best. The search file is a job file with\n" +
			"ranges in place of values, and a tune section. The result is the same for any number of workers.\n\n" +
			"The same command resumes a search that was interrupted, killed or given more trials.",
		Args: takes("search.yaml"),
		RunE: func(c *cobra.Command, args []string) error {
			f.networked = c.Flags().Changed("join") || c.Flags().Changed("bind")
			f.command = commandLine(c, args[0])
			return m.tune(c.Context(), args[0], f)
		},
	}
	host, _ := os.Hostname() // without one, the gossip asks for --name
	fl := c.Flags()
	fl.IntVarP(&f.workers, "workers", "n", 0, "`number` of trials to train in parallel (default the number of CPUs)")
	fl.IntVar(&f.threads, "threads", 0, "`number` of compute threads per trial (default its share of the CPUs)")
	fl.StringVar(&f.dir, "dir", "", "run `directory` of the search (default runs/NAME-tune, after the job or else the search file)")
	fl.StringSliceVar(&f.join, "join", nil, "`host:port` of other machines that run the same search, comma-separated")
	fl.StringVar(&f.bind, "bind", "", "`host:port` at which other machines reach this one; without it and --join, the search is local")
	fl.StringVar(&f.advertise, "advertise", "", "`host` or host:port at which other machines reach --bind, if different")
	fl.StringVar(&f.name, "name", host, "`name` of this machine, for messages")
	fl.StringVar(&f.secretFile, "secret-file", "", secretFileUsage)
	fl.BoolVar(&f.insecure, "insecure", false, "allow addresses other than loopback without a secret")
	fl.BoolVar(&f.tensorboard, "tensorboard", false, tensorboardUsage)
	c.AddCommand(m.newTuneShowCommand(), m.newTuneBestCommand())
	return c
}

func (m *Main) tune(ctx context.Context, path string, f tuneFlags) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return exit(codeUsage, err)
	}
	s, err := tune.Parse(path, text)
	if err != nil {
		return exit(codeUsage, err)
	}
	if f, err = f.settle(s); err != nil {
		return err
	}
	dir := tuner.Dir(f.dir)
	lock, err := dir.Open(s, text)
	if err != nil {
		return searchError(ctx, err)
	}
	defer lock.Release() // also released when the process exits
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("cannot locate the dlnode executable to start trials: %w", err)
	}
	gossip, err := m.tuneGossip(f)
	if err != nil {
		return err
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	d := m.display(m.Stdout)
	d.Event(fmt.Sprintf("%s on %s, run directory %s", ui.Plural(s.Trials, "trial"), ui.Plural(f.workers, "worker"), f.dir))
	if f.workers > s.Lag && len(s.Needs(s.Lag)) > 0 {
		d.Event(fmt.Sprintf("at most %s at the same time (tune.lag); the other workers join them", ui.Plural(s.Lag, "trial")))
	}
	var progress func(int, map[int]float64)
	if m.interactive(m.Stdout) {
		progress = func(ended int, running map[int]float64) { d.Progress(searchProgress(s, ended, running)) }
	}
	var more []string
	if f.tensorboard {
		more = append(more, "--tensorboard")
	}
	results, err := tuner.Run(ctx, tuner.Config{
		Search: s, Dir: dir, Workers: f.workers, Threads: f.threads, Program: program, Env: m.Env, Args: more, Gossip: gossip,
		Data:     m.loader(m.dataEnv(), uploads{}),
		Ended:    func(e tuner.Ended) { d.Event(endedLine(s, e)) },
		Progress: progress,
		Warn:     func(err error) { d.Event("warning: " + err.Error()) },
	})
	if err == nil || len(results) > 0 {
		m.drawSearch(s, results, f.dir)
	}
	if err = errors.Join(err, d.Close()); err != nil {
		return searchError(ctx, err)
	}
	if ctx.Err() != nil {
		fmt.Fprintf(m.Stdout, "stopped; to resume:\n  %s\n", f.command)
		return nil
	}
	if len(results) < s.Trials {
		fmt.Fprintf(m.Stdout, "the search space is exhausted after %s\n", ui.Plural(len(results), "trial"))
	}
	return m.printBest(s, results, f.dir)
}

// searchError gives an error of package tuner its exit code.
func searchError(ctx context.Context, err error) error {
	switch {
	case errors.As(err, new(*rundir.InUseError)):
		return exit(codeUsage, err)
	case errors.As(err, new(tuner.MismatchError)):
		return exit(codeForeign, err)
	}
	return runError(loadError(ctx, err))
}

// tuneGossip returns how the search finds other machines, nil if it searches alone.
func (m *Main) tuneGossip(f tuneFlags) (*cluster.Config, error) {
	if !f.networked {
		return nil, nil
	}
	secrets, err := m.secrets(f.secretFile)
	if err != nil {
		return nil, err
	}
	if f.bind == "" && slices.ContainsFunc(f.join, func(host string) bool { return !isLoopback(host) }) {
		f.bind = ":0" // other machines don't reach loopback
	}
	cfg := &cluster.Config{
		Name: f.name, Incarnation: cluster.NewIncarnation(), Bind: f.bind, Advertise: f.advertise, Insecure: f.insecure, Join: f.join,
	}
	if len(secrets) > 0 {
		cfg.Secret, cfg.Accept = secrets[0], secrets[1:]
	}
	return cfg, exit(codeUsage, cfg.Validate())
}

// isLoopback reports whether an address is one of this machine alone.
func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// settle fills in the defaults.
func (f tuneFlags) settle(s *tune.Search) (tuneFlags, error) {
	switch {
	case f.workers < 0:
		return f, usage("--workers: %d is not allowed (want at least 1, or 0 for the number of CPUs)", f.workers)
	case f.threads < 0:
		return f, usage("--threads: %d is not allowed (want at least 1, or 0 for a share of the CPUs)", f.threads)
	}
	f.workers, f.threads = tuner.Parallelism(s, f.workers, f.threads)
	if f.dir == "" {
		f.dir = searchDir(s)
	}
	return f, nil
}

// searchDir returns the run directory of a search without --dir.
func searchDir(s *tune.Search) string {
	if s.Name() != "" {
		return filepath.Join(runsDir, s.Name()+"-tune")
	}
	dir := filepath.Join(runsDir, runName(s.File)+"-tune")
	// Earlier versions called every search without a name "job".
	old := filepath.Join(runsDir, "job-tune")
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && tuner.Dir(old).Has(s) {
		return old
	}
	return dir
}

// searchProgress is the last line on a terminal.
func searchProgress(s *tune.Search, ended int, running map[int]float64) ui.Progress {
	var notes []string
	for _, t := range slices.Sorted(maps.Keys(running)) {
		notes = append(notes, fmt.Sprintf("trial %d: %.0f %%", t, 100*running[t]))
	}
	return ui.Progress{Title: "trials", Step: uint64(ended), Steps: uint64(s.Trials), Note: strings.Join(notes, ", ")}
}

// endedLine is the line for a trial that has ended.
func endedLine(s *tune.Search, e tuner.Ended) string {
	r := e.Result
	line := fmt.Sprintf("trial %d (%d/%d): ", r.Trial, e.Known, s.Trials)
	switch {
	case r.State == tune.Failed:
		line += "failed: " + r.Reason
	default:
		line += s.Objective.Name + " " + ui.Number(r.Score)
		if r.State == tune.Stopped {
			line += fmt.Sprintf(", stopped after epoch %d", r.Epochs)
		}
	}
	line += "  " + valuesText(s, r.Values)
	if e.Took > 0 {
		line += "  " + took(e.Took.Round(time.Millisecond))
	}
	if e.Best.State != tune.Failed {
		line += fmt.Sprintf("  best %s (trial %d)", ui.Number(e.Best.Score), e.Best.Trial)
	}
	return line
}

// valuesText writes the parameters of a trial.
func valuesText(s *tune.Search, v tune.Values) string {
	var parts []string
	for i, name := range s.ShortNames() {
		p := &s.Params[i]
		if x, ok := v[p.Name]; ok {
			parts = append(parts, name+" "+p.Text(x))
		}
	}
	return strings.Join(parts, ", ")
}

// commandLine returns the command with the flags that were given, for a shell.
func commandLine(c *cobra.Command, args ...string) string {
	return shellText(slices.Concat(strings.Fields(c.CommandPath()), givenFlags(c), args))
}

// givenFlags returns the flags that the command was given, as arguments, without those whose names are in but.
func givenFlags(c *cobra.Command, but ...string) (args []string) {
	c.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains(but, f.Name) {
			args = append(args, "--"+f.Name+"="+flagText(f))
		}
	})
	return args
}

// shellText joins words into a shell command, quoting them where necessary.
func shellText(words []string) string {
	quoted := slices.Clone(words)
	for i, w := range words {
		if !plainWord.MatchString(w) {
			quoted[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// plainWord matches words that need no quoting.
var plainWord = regexp.MustCompile(`^[\w./:,@%+=-]+$`)

// flagText returns the value of a flag as it can be given again.
func flagText(f *pflag.Flag) string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		return strings.Join(list.GetSlice(), ",")
	}
	return f.Value.String()
}
