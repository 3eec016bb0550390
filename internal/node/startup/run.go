// Package startup starts a node for a job, and restarts it if the other nodes require that. It gets the task from package run, or from
// other nodes, and passes it to package agent.
package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/internal/testutil/brake"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// Config is the internal form of train.Config, which documents the fields.
type Config struct {
	agent.Config
	Loader        run.Loader
	Job           *job.Job // modified by Run; nil if the caller provides Task or FromPeers
	Fork          string
	DataFromPeers bool
	OwnDataAfter  time.Duration // if no peer has the data after this time, the node tries the job's own; 0 is never
	Joined        *agent.Joined // set if Job is the JoinedJob of an invitation
	LabelByRun    bool          // the label of the cluster is the run fingerprint
	ReserveProc   bool
	BaseName      string           // if not empty, a node whose name is taken restarts as BaseName-2, BaseName-3, ...
	Built         func(*step.Task) // called with each task that is built from Job
}

// Options are the hidden part of a train.Config (see package bridge): the settings that only this module's packages
// use. Fields without a comment are as in [Config].
type Options struct {
	Loader       *run.Loader // replaces the default loader
	Joined       *agent.Joined
	LabelByRun   bool
	BaseName     string
	Built        func(*step.Task)
	OwnDataAfter time.Duration
	Locked       bool
	Sweeps       func() bool
	Busy         func() bool
	Earlier      agent.Peers
	Met          func(agent.Peers)
	Scoring      func(*agent.Scoring)
	Past         *agent.Past         // replaces the default agent.Past
	SharePast    []func(*agent.Past) // each registers a payload that nodes exchange
	Faults       Faults
}

// Faults are the faults that tests inject into a node.
type Faults struct {
	Flip  *fault.Flip
	Even  bool // slow nodes get as many microbatches as fast nodes
	Brake brake.File
}

// With returns c with the options.
func (c Config) With(o Options) (Config, error) {
	if o.Loader != nil {
		c.Loader = *o.Loader
	}
	c.Joined, c.LabelByRun, c.BaseName, c.Sweeps, c.Busy = o.Joined, o.LabelByRun, o.BaseName, o.Sweeps, o.Busy
	c.Earlier, c.Met, c.Scoring = o.Earlier, o.Met, o.Scoring
	c.Locked, c.Past, c.OwnDataAfter = c.Locked || o.Locked, cmp.Or(o.Past, c.Past), o.OwnDataAfter
	for _, share := range o.SharePast {
		share(c.Past)
	}
	if observe := c.Built; o.Built != nil {
		c.Built = func(t *step.Task) {
			if observe != nil {
				observe(t)
			}
			o.Built(t)
		}
	}
	c.Flip, c.Even = cmp.Or(o.Faults.Flip, c.Flip), c.Even || o.Faults.Even
	err := agent.Brake(&c.Config, o.Faults.Brake)
	return c, err
}

// node is a call of Run.
type node struct {
	Config
	opened []dataset.Dataset
	ledger *ledger.Ledger // of a run that begins from another run
}

// Run is like agent.Run, but first builds the task of Config.Job, if that is set. It restarts the node if the other nodes train the
// job under a different numerics version, or if its default name is taken.
func Run(ctx context.Context, cfg Config) (result report.Result, err error) {
	log, flush := repeat.Logger(cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)))
	defer flush()
	cfg.Log = log
	if cfg.Job == nil {
		return cfg.train(ctx)
	}
	n := &node{Config: cfg}
	defer func() {
		_ = dataset.Close(n.opened...) // they were only read
		var left error
		if n.DataFromPeers && isFinal(err) {
			left = files.RemoveAll(rundir.Dir(n.Dir).Cache())
		} else if n.DataFromPeers && n.Joined == nil && result.Finished { // a joined node scores the model first
			left = removeSamples(n.Dir)
		}
		if left != nil {
			n.Log.Warn("cannot remove the copy of the data", "error", left)
		}
	}()
	if err := n.setDefaults(); err != nil {
		return result, &run.ConfigError{Err: err}
	}
	if err := n.setFirstTask(ctx); err != nil {
		return result, err
	}
	if n.Task != nil && ctx.Err() != nil { // building the model and loading weights ignore ctx
		return result, run.DataError{Err: context.Cause(ctx)}
	}
	if err := n.setLabel(); err != nil {
		return result, err
	}
	result, err = n.train(ctx)
	if other, ok := errors.AsType[*replica.IncompatibleError](err); ok && n.Joined == nil && n.Job.CanResume(other.Numerics) {
		n.Log.Info("the other nodes use a different numerics version; restarting with it", "numerics", other.Numerics)
		n.Job.Resume(other.Numerics)
		if err := n.setTask(ctx); err != nil {
			return result, err
		}
		result, err = n.train(ctx)
	}
	for i := 2; n.BaseName != "" && errors.As(err, new(*agent.NameTakenError)); i++ {
		n.Gossip.Name = rundir.Numbered(n.BaseName, i)
		n.Log.Info("another node has the same name; restarting with a numbered name", "name", n.Gossip.Name)
		result, err = n.train(ctx)
	}
	return result, err
}

// isFinal reports whether an error means that the node can't continue its run, even after a restart.
func isFinal(err error) bool {
	return errors.As(err, new(*step.FatalError)) || errors.As(err, new(*replica.ExpelledError)) || errors.Is(err, agent.ErrTooLate)
}

// train calls agent.Run, with GOMAXPROCS raised if ReserveProc is set.
func (c Config) train(ctx context.Context) (report.Result, error) {
	procs := runtime.GOMAXPROCS(0)
	if c.Threads = cmp.Or(c.Threads, cores.Threads()); c.ReserveProc && c.Threads >= procs {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(c.Threads + 1))
	}
	return agent.Run(ctx, c.Config)
}

func (n *node) setDefaults() error {
	switch {
	case n.Task != nil || n.FromPeers != nil:
		return errors.New("set exactly one of Job, Task and FromPeers")
	case n.Dir == "":
		return errors.New("a node with a Job needs a run directory: set Dir")
	case n.Checkpoints == "":
		var url string
		if n.Checkpoints, url = run.CheckpointDir(n.Job, n.Dir); url != "" && n.Mirror == nil {
			return fmt.Errorf("checkpoint.dir is the bucket %s: set Mirror to upload checkpoints, or Checkpoints to keep them locally", url)
		}
	}
	if n.Gossip.Name == "" {
		n.Gossip.Name, _ = os.Hostname() // agent.Run rejects an empty name
		n.BaseName = n.Gossip.Name
	}
	if n.Loader.Notify == nil {
		n.Loader.Notify = func(text string) { n.Log.Info(text) }
	}
	n.Accepted = func(ctx context.Context, t *step.Task) {
		if err := run.KeepLedger(ctx, n.Checkpoints, t, n.ledger); err != nil && ctx.Err() == nil {
			n.Log.Warn("cannot store the list of the trained records; dlnode eval will need the unchanged data", "error", err)
		}
	}
	n.Loader.Fits = n.Config.CheckJobMemory
	n.Loader.Env = DataEnv(n.Loader.Env, n.Dir, n.DataFromPeers)
	if err := adoptOldCopy(n.Dir, n.Loader.Env.KeepDir); err != nil {
		n.Log.Warn("cannot use the data that an earlier release has cached", "error", err)
	}
	return nil
}

// setLabel applies LabelByRun. Joined nodes keep training, and keep contacting the address of the first node, after that has ended.
// If they reached its next run, which may differ only in data or weights, the nodes of one of the runs would exit.
func (n *node) setLabel() error {
	switch {
	case !n.LabelByRun:
	case n.Task == nil:
		return &run.ConfigError{Err: errors.New("--listen needs the data and the weights on this machine: use 'dlnode join' instead, or set --label on all nodes")}
	default:
		n.Gossip.Label = fmt.Sprintf("run %x", n.Task.Trajectory)
	}
	return nil
}

// setFirstTask is setTask, during which a node with a fixed port answers "dlnode status".
func (n *node) setFirstTask(ctx context.Context) error {
	if n.GRPC != "" && n.Joined == nil {
		// agent.Run reports a wrong address, after it has checked for the more likely cause: that the run directory is in use.
		if stop, err := agent.ServeIdle(n.Config.Config, n.Job.Name, "starting", func() string { return "the data and the model to load" }); err == nil {
			defer stop()
		}
	}
	return n.setTask(ctx)
}

// setTask sets Task, or FromPeers if the dataset or the initial state has to come from other nodes.
func (n *node) setTask(ctx context.Context) error {
	if n.Joined != nil {
		return cmp.Or(n.setJoinedTask(), n.CheckJobMemory(n.Job))
	}
	existing, err := n.Loader.FindRun(ctx, n.Job, n.Checkpoints)
	if err != nil {
		return err
	}
	from, err := n.Loader.InitialState(existing, n.Fork)
	if err != nil {
		return err
	}
	awaits := from == nil && len(n.Gossip.Join) > 0 && run.LacksWeightsFile(n.Job)
	open := func(ctx context.Context, others dataset.Source) (*step.Task, error) {
		if !awaits {
			return n.open(ctx, others, existing, from, n.Fork)
		}
		start, err := agent.CopyStart(ctx, others)
		if err != nil {
			return nil, err
		}
		return n.open(ctx, others, existing, start, "")
	}
	n.Reopen = func(ctx context.Context, start *checkpoint.Snapshot) (*step.Task, error) {
		return n.open(ctx, nil, existing, start, "")
	}
	n.Task, n.FromPeers = nil, nil
	if !n.DataFromPeers && !awaits {
		n.Task, err = open(ctx, nil)
		if errors.As(err, new(*run.ConfigError)) && len(n.Gossip.Join) > 0 && from == nil {
			return fmt.Errorf("%w\nIf the other nodes train a fork, this node needs its preprocessing: add --fork with a copy of the checkpoint, or --data peers", err)
		}
		return err
	}
	var fallback func(context.Context) *step.Task
	if n.OwnDataAfter > 0 && !awaits {
		fallback = func(ctx context.Context) *step.Task { return n.openOwn(ctx, existing, from) }
		if files.Exists(n.ownDataMark()) {
			if n.Task = fallback(ctx); n.Task != nil {
				return nil
			}
		}
	}
	spec, ok := n.Job.Data.(dataset.Spec)
	if !ok {
		return &run.ConfigError{Err: fmt.Errorf("--data peers: %T is not a dataset type from package dataset", n.Job.Data)}
	}
	if awaits {
		n.Log.Info("the weights are not on this machine; copying the initial state from another node")
	}
	n.FromPeers = &agent.FromPeers{
		Job: n.Job, Open: open, Kept: dataset.KeptFromPeers(n.Loader.Env.KeepDir, spec) && !awaits, OwnData: !n.DataFromPeers,
		Forget: func() error { return dataset.ForgetPeers(n.Loader.Env.KeepDir) }, Fallback: fallback, FallbackAfter: n.OwnDataAfter,
	}
	return nil
}

// open builds and announces the task of the node. others serves the dataset if the node has none.
func (n *node) open(ctx context.Context, others dataset.Source, e run.Existing, from *checkpoint.Snapshot, fork string) (t *step.Task, err error) {
	l := n.Loader
	if n.DataFromPeers {
		l.Env.Peers = others
	}
	if t, n.ledger, err = l.Begin(ctx, n.Job, e, from, fork); err != nil {
		return nil, err
	}
	n.opened = append(n.opened, t.Train, t.Test)
	return t, n.announce(ctx, t)
}

// announce passes a task to Built, and logs the summary of its dataset.
func (n *node) announce(ctx context.Context, t *step.Task) error {
	notes, err := t.Notes()
	if err != nil {
		return run.DataError{Err: err}
	}
	if n.Built != nil {
		n.Built(t)
	}
	summary, details := diag.Summary(notes)
	for _, note := range summary {
		level := slog.LevelInfo
		if note.Warning {
			level = slog.LevelWarn
		}
		n.Log.Log(ctx, level, note.Text)
	}
	for _, note := range details {
		n.Log.Info(note.Text, "event", diag.Detail) // a terminal omits it
	}
	return nil
}
