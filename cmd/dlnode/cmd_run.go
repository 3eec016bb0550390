package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/bridge"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/observe/tensorboard"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// runFlags are the flags of dlnode run.
type runFlags struct {
	name, bind, grpc, advertise, advertiseGRPC, secretFile, label, zone string
	join                                                                []string
	emptyJoin                                                           bool // --join is given, but empty
	listen, insecure, events, supervised, tensorboard, noStandby        bool
	named, logFormatSet                                                 bool // --name, --log-format is given
	dir, fork, logFormat, logLevel                                      string
	checkpoints                                                         checkpointPlace
	threads, minNodes, expect                                           int
	expectFor                                                           time.Duration
	data                                                                dataFlags
	end                                                                 endFlags
	health                                                              healthFlags
	http                                                                httpFlags
	certs                                                               certFlags

	jobFile string        // "" for a joined node
	parent  string        // of the default run directory; "" is runs/JOB
	joined  *agent.Joined // set by dlnode join
}

func (m *Main) newRunCommand() *cobra.Command {
	var f runFlags
	c := &cobra.Command{
		Use:   "run job.yaml",
		Short: "Train as one node of a cluster",
		Long: "Train as one node of a data-parallel cluster. The node finds the others through --join, computes\n" +
			"its share of each step, and exits when the job is finished. Without --join it trains alone until\n" +
			"other nodes join it. With --join, the first step of a run waits until another node responds.\n\n" +
			"With --listen, the node prints the 'dlnode join' command for other machines, which then need neither the\n" +
			"job nor the data.\n\n" +
			"On SIGTERM or Ctrl-C the node completes the current step, saves a checkpoint and exits with code 0\n" +
			"(see --left-code). The same command resumes from there. A node that joins after the run has finished\n" +
			"copies the final state from the others, if one is still running: see --after-end.",
		Args: takes("job.yaml"),
		RunE: func(c *cobra.Command, args []string) error {
			f.resolve(c.Flags())
			return f.end.exit(m.run(c.Context(), args[0], f))
		},
	}
	f.add(c)
	return c
}

func (f *runFlags) add(c *cobra.Command) {
	host, _ := os.Hostname() // without one, train asks for --name
	fl := c.Flags()
	fl.StringVar(&f.name, "name", host, "`name` of this node, unique in the cluster and stable across restarts; a number is appended to the default if it is in use")
	fl.BoolVar(&f.listen, "listen", false, "let other machines join with 'dlnode join': listen on ports 7946 and 7947 of all interfaces, and generate a secret if there is none")
	fl.StringVar(&f.bind, "bind", "127.0.0.1:0", "`host:port` for gossip (UDP and TCP); port 0 selects a free one")
	fl.StringVar(&f.grpc, "grpc", "", "`host:port` of the gRPC server for other nodes and 'dlnode status' (default a free port on the host of --bind)")
	fl.StringVar(&f.advertise, "advertise", "", "`host` or host:port at which other nodes reach --bind, if different")
	fl.StringVar(&f.advertiseGRPC, "advertise-grpc", "", "`host:port` at which other nodes reach --grpc, if different")
	fl.StringSliceVar(&f.join, "join", nil, "gossip addresses of other nodes as `host:port`, comma-separated; a DNS name expands to all its addresses")
	fl.StringVar(&f.secretFile, "secret-file", "", secretFileUsage)
	fl.BoolVar(&f.insecure, "insecure", false, "allow addresses other than loopback without a secret")
	fl.StringVar(&f.label, "label", "", "`name` of the cluster, if several clusters share a network")
	fl.StringVar(&f.zone, "zone", "", "`name` of this node's rack or region; nodes in the same zone are neighbors in the all-reduce")
	fl.StringVar(&f.dir, "dir", "", "run `directory` of this node (default runs/JOB/NAME)")
	fl.Var(&f.checkpoints, "checkpoints", "`directory` for checkpoints, which several nodes may share (default the job's checkpoint.dir, in the run directory), or "+bucketUsage+"; repeat the flag to set both")
	fl.IntVar(&f.threads, "threads", 0, "`number` of compute threads (default the number of CPUs)")
	fl.IntVar(&f.minNodes, "min-nodes", 0, minNodesUsage)
	fl.IntVar(&f.expect, "expect", 0, "`number` of nodes to wait for before the first step")
	fl.DurationVar(&f.expectFor, "expect-for", expectFor, "timeout of --expect; if set, it also limits how long the first step waits for a response from --join")
	fl.BoolVar(&f.noStandby, "no-standby", false, noStandbyUsage)
	fl.StringVar(&f.fork, "fork", "", forkUsage)
	f.data.add(c, "the other nodes")
	f.end.add(c)
	f.certs.add(c)
	f.health.add(c)
	f.http.add(c)
	fl.StringVar(&f.logFormat, "log-format", "text", "log `format`: text or json; without this flag, a terminal shows plain messages and a progress bar")
	fl.StringVar(&f.logLevel, "log-level", "info", "minimum log `level`: debug, info, warn or error")
	fl.BoolVar(&f.events, "events", false, "print events, progress and the result as JSON lines to standard output")
	fl.BoolVar(&f.tensorboard, "tensorboard", false, tensorboardUsage)
	fl.BoolVar(&f.supervised, "supervised", false, "leave the cluster and exit when standard input is closed")
}

// resolve sets the fields that depend on which flags are given.
func (f *runFlags) resolve(fl *pflag.FlagSet) {
	if !fl.Changed("bind") {
		f.bind = "" // the loopback address of this machine, which may be IPv6-only
	}
	if fl.Changed("expect-for") {
		f.expectFor = cmp.Or(f.expectFor, expectFor)
	} else {
		f.expectFor = 0 // wait for --join without a limit
	}
	f.emptyJoin = fl.Changed("join") && len(f.join) == 0
	f.named, f.logFormatSet = fl.Changed("name"), fl.Changed("log-format")
}

// expectFor is the default of --expect-for.
const expectFor = 10 * time.Second

const (
	minNodesUsage  = "minimum `number` of nodes; training pauses with fewer (default the job's min_nodes)"
	noStandbyUsage = "train on all nodes even if fewer would be faster; by default, stragglers go on standby"
	forkUsage      = "start a new run from the weights and optimizer state of a checkpoint, or of the latest one in a run `directory`"
)

func (m *Main) run(ctx context.Context, path string, f runFlags) error {
	if err := f.validate(); err != nil {
		return err
	}
	j, err := loadJob(path)
	if err != nil {
		return err
	}
	f.jobFile = path
	ctx, stop := m.untilStopped(ctx, f.supervised)
	defer stop()
	return m.runNode(ctx, j, f)
}

// runNode trains a job as one node. If ctx ends first, the error is errLeft or errInterrupted.
func (m *Main) runNode(ctx context.Context, j *job.Job, f runFlags) error {
	out, err := m.openConsole(f)
	if err != nil {
		return err
	}
	defer out.close()
	log := out.log
	if f.listen {
		if err := m.setListening(&f); err != nil {
			return err
		}
	}
	cfg, release, err := m.ownConfig(j, f, log)
	if err != nil {
		return err
	}
	defer release() // also released when the process exits
	if f.joined != nil && !f.named {
		f.name = joinedName(cfg.Gossip)
		cfg.Gossip.Name = f.name
	}
	if out.live {
		log.Info(fmt.Sprintf("%s: node %s, run directory %s", j.Name, cfg.Gossip.Name, cfg.Dir))
	}
	if f.emptyJoin {
		log.Warn("--join is empty: this node trains alone until others join it")
	}
	var ended atomic.Bool // and the node stays
	defer context.AfterFunc(ctx, func() {
		if !ended.Load() {
			log.Info("stopping after the current step")
		}
	})()
	health, stopHealth, err := f.health.serve(log)
	if err != nil {
		return err
	}
	defer stopHealth()
	cfg.Health = health
	past := agent.NewPast()
	bridge.Of(&cfg).Add(func(c *startup.Config) error { c.Past = past; return nil })
	live, err := m.openPage(ctx, f, past, &cfg)
	if err != nil {
		return err
	}
	defer live.close()
	_, address := f.checkpoints.of(j, cfg.Dir)
	bucketLog := out.eventLog(report.EventBucket)
	uploads, err := m.openUploads(ctx, address, cfg.Checkpoints, j.Checkpoint.Keep, bucketLog)
	if err != nil {
		return err
	}
	cfg.Mirror = uploads.mirror
	bridge.Of(&cfg).Add(func(c *startup.Config) error {
		c.Loader, c.Joined, c.LabelByRun = m.loader(cfg.Data, uploads), f.joined, f.listen && f.label == ""
		if !f.named {
			c.BaseName = f.name
		}
		if err := m.configureFlips(&c.Config); err != nil {
			return usage("DLNODE_FLIP: %w", err)
		}
		return agent.Brake(&c.Config, m.brake)
	})
	var task *train.Task
	kernels := sync.OnceFunc(func() { logKernels(log, out.live) })
	cfg.Observers = append(cfg.Observers, describeRun(j, cfg.Dir, log, live.describe), train.Observer{
		Task: func(t *train.Task) { kernels(); task = t },
		Line: func(l train.Line) {
			switch {
			case l.Ready != nil:
				kernels()
				logReady(log, l.Ready)
				if f.listen {
					f.logHowToJoin(log, l.Ready.GRPC)
				}
				if f.supervised || f.jobFile == "" { // launch has a directory for all its nodes
					return
				}
				if err := rememberJobFile(cfg.Dir, f.jobFile); err != nil {
					log.Warn("cannot record the path of the job file in the run directory", "err", err)
				}
			case l.Event != nil && l.Event.EventKind() == report.EventFinished:
				ended.Store(true)
				if !f.supervised {
					m.drawOwnCurves(cfg.Dir)
				}
			}
		},
	}, train.Observer{Line: out.line})
	var events *tensorboard.Writer
	if f.tensorboard {
		events = writeEventFiles(&cfg, j)
	}
	start := time.Now()
	result, err := train.Run(ctx, cfg)
	if f.data.source == "" && errors.As(err, new(startup.DataError)) && dataset.Missing(err) {
		err = fmt.Errorf("%w (use --data peers to get the data from other nodes)", err)
	}
	err = loadError(ctx, err)
	if events != nil {
		events.Close(result.Finished)
	}
	left := uploads.close(ctx, result.Finished, bucketLog)
	if err = errors.Join(err, out.close()); err != nil {
		return runError(err)
	}
	if result.Finished && !f.supervised { // launch draws the curves of all its nodes
		m.drawOwnCurves(cfg.Dir)
	}
	o := outcome{job: j, model: cfg.Dir, resume: shellText(append([]string{"dlnode"}, m.args...))}
	o.Finished, o.Result, o.Took, o.Nodes = result.Finished, result, time.Since(start), map[string]*train.Result{cfg.Gossip.Name: &result}
	if cfg.Checkpoints != fleet.Layout(cfg.Dir).Checkpoints() {
		o.model = cmp.Or(result.Checkpoint, cfg.Checkpoints)
	}
	if task != nil && !cfg.DataFromPeers {
		o.data = task.Train
		if skipped := dataset.SkippedText(task.Train); skipped != "" {
			log.Warn(skipped)
		}
	}
	if out.live {
		left = errors.Join(left, m.printOutcome(m.Stderr, o))
	} else {
		logResult(log, j, result)
	}
	if ctx.Err() != nil && !result.Finished {
		return errLeft
	}
	return left
}

// logResult logs the result of a run.
func logResult(log *slog.Logger, j *job.Job, r train.Result) {
	if best := bestEpoch(j, r); best != "" {
		log.Info("best epoch: " + best)
	}
	if why := stoppedEarly(j, r); why != "" {
		log.Info("stopped early " + why)
	}
	if r.Speedup != nil {
		log.Info("speedup: " + r.Speedup.Summary())
		if advice := r.Speedup.Advice(); advice != "" {
			log.Info("advice: " + advice)
		}
	}
	log.Info(r.Reason, "step", r.Step, "model_sha256", r.ModelSHA256, "waited_for_data", percent(r.Phases.Waiting()))
}

// logReady logs the addresses of a node.
func logReady(log *slog.Logger, r *train.Ready) {
	log.Info("listening", "gossip", r.Gossip, "grpc", r.GRPC)
	if r.HTTP != "" {
		log.Info("live page", "url", r.HTTP)
	}
}

// logKernels logs which kernels are in use, as a warning if this CPU supports only the slow ones. quiet omits all but that warning.
func logKernels(log *slog.Logger, quiet bool) {
	if kernel.Lacks() != "" {
		log.Warn("kernels: " + kernels())
	} else if !quiet {
		log.Info("kernels: " + kernels())
	}
}

// validate checks the numeric flags. 0 selects the default.
func (f runFlags) validate() error {
	for _, n := range []struct {
		flag  string
		value int
	}{{"threads", f.threads}, {"min-nodes", f.minNodes}, {"expect", f.expect}} {
		if n.value < 0 {
			return usage("--%s: %d is not allowed (want at least 1, or 0 for the default)", n.flag, n.value)
		}
	}
	return f.end.validate()
}

// runError gives an error of train.Run its exit code.
func runError(err error) error {
	switch {
	case errors.As(err, new(*train.StrangerError)), errors.As(err, new(*train.OtherTrajectoryError)), errors.Is(err, cluster.ErrSecret):
		return exit(codeForeign, err)
	case errors.As(err, new(*train.FatalError)):
		return exit(codeFatal, err)
	case errors.As(err, new(*train.ExpelledError)):
		return exit(codeExpelled, err)
	case errors.As(err, new(*train.ConfigError)), errors.As(err, new(*train.NameTakenError)), errors.Is(err, cluster.ErrLoopback):
		return exit(codeUsage, err)
	}
	return err
}

func (m *Main) runConfig(j *job.Job, f runFlags, log *slog.Logger) (train.Config, error) {
	secrets, err := m.secrets(f.secretFile)
	if err != nil {
		return train.Config{}, err
	}
	warnWeak(log, secrets)
	warnReadable(log, f.secretFile)
	protection, err := f.certs.config(log)
	if err != nil {
		return train.Config{}, err
	}
	dir := f.dir
	if dir == "" {
		dir = filepath.Join(cmp.Or(f.parent, filepath.Join(runsDir, j.Name)), f.name)
	}
	checkpoints, _ := f.checkpoints.of(j, dir)
	gossip := cluster.Config{Name: f.name, Bind: f.bind, Advertise: f.advertise, Insecure: f.insecure, Label: f.label, Join: f.join}
	if len(secrets) > 0 {
		gossip.Secret, gossip.Accept = secrets[0], secrets[1:]
	}
	return train.Config{
		Job: j, Data: f.data.env(m.dataEnv(), dir), DataFromPeers: f.data.source == fromPeers, Fork: f.fork, Gossip: gossip, TLS: protection,
		GRPC: f.grpc, AdvertiseGRPC: f.advertiseGRPC, Zone: f.zone, Dir: dir, Checkpoints: checkpoints, Threads: f.threads,
		MinNodes: f.minNodes, Expect: f.expect, ExpectFor: f.expectFor, Stay: f.end.stays(), NoStandby: f.noStandby,
		Log: log, ReserveProc: m.getenv("GOMAXPROCS") == "", // launch sets it for nodes that share a machine
	}, nil
}

// untilStopped returns a context that ends when the process is asked to stop: by SIGTERM, by Ctrl-C
// or, if it is supervised, by the end of its supervisor.
func (m *Main) untilStopped(ctx context.Context, supervised bool) (context.Context, context.CancelFunc) {
	ctx, stop := untilInterrupted(ctx)
	if !supervised {
		return ctx, stop
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() { // ends with standard input: a read of it can't be interrupted
		supervise.AwaitParent(m.Stdin)
		cancel()
	}()
	return ctx, stop
}
