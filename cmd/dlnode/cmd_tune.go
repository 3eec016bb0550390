package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/tune"
)

// tuneCommand is dlnode tune.
type tuneCommand struct {
	*Main
	machines                               machineFlags
	elsewhere                              *dispatch.Options // the hosts or pods that search; nil if this machine searches
	init                                   initCommand
	workers, threads                       int
	dir, bind, advertise, name, secretFile string
	grpc                                   string // accepted, so that the flags of train for a firewall also work here
	join                                   []string
	insecure, networked                    bool // networked: --join or --bind is there
	tensorboard                            bool
	command                                advice.Command // resumes the search
}

func newTuneCommand(m *Main) *cobra.Command {
	cmd := &tuneCommand{Main: m}
	c := &cobra.Command{
		Use:   "tune DATA|search.yaml",
		Short: "Run a hyperparameter search",
		Long: "Train a job with many hyperparameter values, and find the best. The search file is a job file with\n" +
			"ranges in place of values, and a tune section. The result is the same for any number of workers.\n\n" +
			"For DATA, a small search around the job of 'dlnode train' is written to NAME-tune.yaml, where you can\n" +
			"edit it. At the end, the best model is scored on held-out records, and compared with the\n" +
			"first trial.\n\n" +
			"With --hosts or --kubernetes, other machines share the trials, and this one gets the result.\n\n" +
			"The same command resumes a search that was interrupted, killed, or given more trials or choices.",
		RunE: func(c *cobra.Command, args []string) error {
			cmd.networked = c.Flags().Changed("join") || c.Flags().Changed("bind")
			if err := invalid(checkCount("--workers", cmd.workers, "the number of CPUs"), checkCount("--threads", cmd.threads, "a share of the CPUs")); err != nil {
				return err
			}
			if err := cmd.checkMachines(c.Flags()); err != nil {
				return err
			}
			if cmd.grpc != "" {
				cmd.notef("--grpc has no effect on a search: the machines share the trials through the port " +
					"of --bind, and need all ports only to train one trial together")
			}
			if !draft.IsJobFile(args[0]) { // writing a search for data may take long
				likelyDir := rundir.ForJob(rundir.Name(args[0]) + "-tune")
				logOut, err := cmd.prepareHosts(c.Context(), cmd.elsewhere, cmp.Or(cmd.dir, string(likelyDir)))
				if err != nil {
					return err
				}
				defer logOut()
			}
			file, err := cmd.searchFile(c, args[0])
			if err != nil {
				return err
			}
			cmd.command = commandLine(c, file, tuneInitFlags...)
			return cmd.run(c.Context(), file)
		},
	}
	host, _ := os.Hostname() // without one, the gossip asks for --name
	fl := c.Flags()
	fl.IntVarP(&cmd.workers, "workers", "n", 0, "`number` of trials to train in parallel, as far as memory allows (default the number of CPUs)")
	fl.IntVar(&cmd.threads, "threads", 0, "`number` of compute threads per trial (default its share of the CPUs)")
	fl.StringVar(&cmd.dir, "dir", "", "run `directory` of the search (default runs/NAME-tune, after the job or else the search file)")
	fl.StringSliceVar(&cmd.join, "join", nil, "`host:port` of other machines that run the same search, comma-separated")
	fl.StringVar(&cmd.bind, "bind", "", "`host:port` at which other machines reach this one; without it and --join, the search is local")
	fl.StringVar(&cmd.grpc, "grpc", "",
		"`host:port` as for train on hosts; it has no effect, since each trial takes free ports")
	fl.StringVar(&cmd.advertise, "advertise", "", "`host` or host:port at which other machines reach --bind, if different")
	fl.StringVar(&cmd.name, "name", host, "`name` of this machine, for messages")
	fl.StringVar(&cmd.secretFile, "secret-file", "", secretFileUsage)
	fl.BoolVar(&cmd.insecure, "insecure", false, insecureUsage)
	fl.BoolVar(&cmd.tensorboard, "tensorboard", false, tensorboardUsage+"; not with --hosts or --kubernetes")
	cmd.addInitFlags(c)
	cmd.machines.add(fl)
	c.AddCommand(newTuneShowCommand(m), newTuneBestCommand(m))
	return c
}

func (cmd *tuneCommand) run(ctx context.Context, path string) error {
	text, err := files.ReadFile(path, files.MaxText)
	if err != nil {
		return exit(codeUsage, err)
	}
	s, err := tune.Parse(path, text)
	if err != nil {
		return exit(codeUsage, err)
	}
	for _, j := range s.Probes() {
		if err := cmd.checkEpochReader(j); err != nil {
			return err
		}
	}
	if cmd.dir == "" {
		cmd.dir = string(rundir.ForSearch(s.Name(), s.File, func(d rundir.Search) bool { return tuner.Dir(d).Has(s) }))
	}
	logOut, err := cmd.prepareHosts(ctx, cmd.elsewhere, cmd.dir)
	if err != nil {
		return err
	}
	defer logOut()
	dir := tuner.Dir(cmd.dir)
	lock, err := dir.Open(s, text)
	if err != nil {
		return loadError(ctx, err)
	}
	defer lock.Release() // also released when the process exits
	if err := cmd.noteKeptTrials(s); err != nil {
		return err
	}
	cfg := tuner.Config{Search: s, Dir: dir, Workers: cmd.workers, Threads: cmd.threads, Data: cmd.loader()}
	if cmd.machines.printManifests {
		objects, err := dispatch.SearchManifests(ctx, cfg, cmd.machines.pods)
		cmd.stdout.printf("%s", objects)
		return err
	}
	d := cmd.stdout.display()
	cfg.Ended = func(e tuner.Ended) { d.Event(endedLine(s, e)) }
	if cmd.stdout.interactive() {
		cfg.Progress = func(ended int, running string) {
			d.Progress(ui.Progress{Title: "trials", Step: uint64(ended), Steps: uint64(s.Trials), Note: running, Periodic: true})
		}
	}
	search := cmd.searchHere
	if cmd.elsewhere != nil {
		search = cmd.searchElsewhere
	}
	results, err := search(ctx, cfg, d)
	if err == nil || len(results) > 0 {
		cmd.drawOptional("the plots of the search", func() error {
			_, err := chart.SaveSearch(cmd.dir, s, results)
			return err
		})
	}
	switch closeErr := d.Close(); {
	case errors.Is(err, runner.ErrLeft):
		cmd.stdout.printf("stopped; to resume:\n  %s\n", cmd.command)
		return closeErr
	case is[*dispatch.DetachedError](err):
		cmd.stderr.messagef("%v\n", err)
		return closeErr
	case err != nil || closeErr != nil:
		return errors.Join(err, closeErr)
	}
	if len(results) < s.Trials {
		cmd.stdout.printf("the search space is exhausted after %s\n", ui.Plural(len(results), "trial"))
	}
	if err := printBest(cmd.Main, s, results, cmd.dir); err != nil {
		return err
	}
	cmd.printModel(ctx, s, results)
	return nil
}

// searchHere runs the workers of this machine. The error is runner.ErrLeft after Ctrl-C.
func (cmd *tuneCommand) searchHere(ctx context.Context, cfg tuner.Config, d *ui.Display) (results []tune.Result, err error) {
	if cfg.Program, err = os.Executable(); err != nil {
		return nil, fmt.Errorf("cannot locate the dlnode executable to start trials: %w", err)
	}
	if cfg.Gossip, err = cmd.gossip(); err != nil {
		return nil, err
	}
	cfg.Env, cfg.Notify = cmd.env, d.Event
	cfg.Notes = func(notes []dataset.Note) {
		notes, _ = diag.Summary(notes) // the logs of the trials have the details
		for _, n := range notes {
			cmd.stderr.lines(run.NoteText(n))
		}
	}
	cfg.Started = func(p tuner.Parallelism) { cmd.announce(d, cfg.Search, p) }
	cfg.Warn = func(err error) { d.Event("warning: " + err.Error()) }
	if cmd.tensorboard {
		cfg.Args = []string{"--tensorboard"}
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	if results, err = tuner.Run(ctx, cfg); err == nil && ctx.Err() != nil {
		err = runner.ErrLeft
	}
	return results, loadError(ctx, err)
}

// announce prints how the search divides this machine.
func (cmd *tuneCommand) announce(d *ui.Display, s *tune.Search, p tuner.Parallelism) {
	d.Event(fmt.Sprintf("%s on %s, run directory %s", ui.Plural(s.Trials, "trial"), ui.Plural(p.Workers, "worker"), cmd.dir))
	if p.Workers < p.Wanted {
		d.Event(fmt.Sprintf("the free memory does not suffice for %d workers; a trial gets %s", p.Wanted, ui.Plural(p.Threads, "thread")))
	}
	noteLag(d, s, p.Workers)
}

// noteLag says so if the sampler can't give each of some workers its own trial.
func noteLag(d *ui.Display, s *tune.Search, workers int) {
	if workers > s.Lag && len(s.Needs(s.Lag)) > 0 {
		d.Event(fmt.Sprintf("at most %s at the same time (tune.lag); the other workers join them", ui.Plural(s.Lag, "trial")))
	}
}

// noteKeptTrials says so if some trials of the search are from before its ranges were edited.
func (cmd *tuneCommand) noteKeptTrials(s *tune.Search) error {
	origin, err := tuner.Dir(cmd.dir).Origin()
	if err != nil || len(origin.Kept) == 0 {
		return err
	}
	text := "the search keeps " + ui.Plural(origin.NumKept(), "trial") + " from before its ranges were edited"
	if s.Trials <= origin.NumKept() {
		text += "; to try the new values, increase tune.trials in " + s.File
	}
	cmd.notef("%s", text)
	return nil
}

// printModel ends a search as dlnode train ends a run: with the warnings about the best trial's model, the commands that use it, and its
// scores. The search has succeeded, so a failure here is only a warning.
func (cmd *tuneCommand) printModel(ctx context.Context, s *tune.Search, results []tune.Result) {
	dir := tuner.Dir(cmd.dir)
	best := s.Ranking(results)[0]
	if best.State != tune.Finished {
		return
	}
	if !dir.HasModel(best) {
		if cmd.networked {
			cmd.notef("the model of trial %d is not in %s, but on the machine that trained it", best.Trial, dir)
		} else {
			cmd.notef("warning: the model of trial %d is missing; the same command trains it again", best.Trial)
		}
		return
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	result, err := dir.OpenTrial(ctx, cmd.loader(), best)
	if err != nil {
		cmd.notef("warning: the model is saved, but not scored: %v", err)
		return
	}
	cmd.printWarnings(best.Trial, result.HasScores())
	if column := draft.HeldOutByTime(result.Job); column != "" {
		write := advice.Dlnode("tune best", cmd.dir).Into("best.yaml")
		printNewestRows(cmd.stderr, column, advice.To("the best job, and train it. To write that job", write))
	}
	outcome{job: result.Job, data: result.Data, model: cmd.dir, dir: strings.TrimSuffix(cmd.dir, "-tune"), solo: true}.printUses(cmd.stderr)
	asTrain := nodeFlags{Main: cmd.Main, node: runner.Options{Mode: runner.Solo}}
	asTrain.printFinalScores(ctx, result)
	if result.Saved.HeldOut == "validation" && strings.HasPrefix(s.Objective.Name, "val_") {
		cmd.stderr.messagef("The validation records also chose the trial, so scores on them are optimistic; the data has no test set.\n")
	}
	first, split := results[0], result.Saved.HeldOut
	hasReference := first.Trial != best.Trial && first.State == tune.Finished
	if hasReference && tuner.IsUnused(s, split, best, first) && ctx.Err() == nil {
		cmd.printComparison(ctx, best, first, split)
	}
}

// printComparison prints the scores of the best trial beside those of the first, on a split that has chosen neither.
func (cmd *tuneCommand) printComparison(ctx context.Context, best, first tune.Result, split string) {
	dir := tuner.Dir(cmd.dir)
	if !dir.HasModel(first) {
		cmd.notef("the best trial is not compared with the first, whose model is not in %s", dir)
		return
	}
	card, err := dir.Compare(ctx, best, first, split, cmd.evaluation())
	if card != nil {
		cmd.stderr.printf("\nThe best trial and the first, on records that chose neither:")
		printCard(cmd.stderr, card, "best trial")
	}
	if err != nil {
		cmd.notef("warning: comparing the best trial with the first: %v", err)
	}
}

// printWarnings prints the warnings with which the run of a trial has ended. If scores follow, it omits the estimate that answers may not
// stop, since the scores count the answers that do.
func (cmd *tuneCommand) printWarnings(trial int, scored bool) {
	warnings, err := tuner.Dir(cmd.dir).Warnings(trial)
	if err != nil {
		cmd.notef("warning: the journal of trial %d can't be read: %v", trial, err)
	}
	for _, text := range warnings {
		if !scored || !strings.Contains(text, "answers may not stop") {
			cmd.stderr.messagef("warning: %s\n", text)
		}
	}
}

// gossip returns how the search finds other machines, nil if it searches alone.
func (cmd *tuneCommand) gossip() (*cluster.Config, error) {
	if !cmd.networked {
		return nil, nil
	}
	secrets, err := cmd.credentials(cmd.secretFile).Secrets()
	if err != nil {
		return nil, err
	}
	if cmd.bind == "" && slices.ContainsFunc(cmd.join, func(host string) bool { return !isLoopback(host) }) {
		cmd.bind = ":0" // other machines don't reach loopback
	}
	cfg := &cluster.Config{
		Name: cmd.name, Incarnation: cluster.NewIncarnation(), Bind: cmd.bind, Advertise: cmd.advertise, Insecure: cmd.insecure, Join: cmd.join,
	}
	if len(secrets) > 0 {
		cfg.Secret, cfg.Accept = secrets[0], secrets[1:]
	}
	if *cfg, err = agent.WithLocalSecret(*cfg); err != nil {
		return nil, err
	}
	return cfg, exit(codeUsage, cfg.Validate())
}

// isLoopback reports whether an address is one of this machine alone.
func isLoopback(addr string) bool {
	host := access.HostOf(addr)
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return host == "localhost" || ip != nil && ip.IsLoopback()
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
