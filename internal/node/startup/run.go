// Package startup starts a node for a job. It gets the task from package run, or from other nodes, and passes it to
// package agent.
package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// Config describes a node whose task may still have to be built from a job. Every way of starting a node ends in a
// Config. Fields without a comment are as in train.Config.
type Config struct {
	agent.Config
	Loader        run.Loader
	Job           *job.Job // nil if the caller provides Task or FromPeers; with Joined, its JoinedJob
	Fork          string
	DataFromPeers bool
	OwnDataAfter  time.Duration    // if no peer has the data after this time, the node tries the job's own; 0 is never
	ShareFit      bool             // of the new nodes that read a table in place, only one reads its sample
	LabelByRun    bool             // the label of the cluster is the run fingerprint
	InProgram     bool             // as in run.Origin
	Built         func(*step.Task) // called with each task that is built from Job
	Warn          func(string)     // if not nil, receives the warnings on the task, as Log does

	// EarlierCheckpoints, if not empty, is where earlier releases have put the checkpoints of Job by default.
	EarlierCheckpoints string

	fitLimits agent.FitLimits // for tests: replaces defaultFitLimits
}

// Private is the part of a train.Config that only this module can set: see package bridge.
type Private struct {
	// Node is the node of a dlnode command. If it is set, train.Run only adds the observers to it.
	Node *Config
	// SharePast has a function for each observer that exchanges its history with other nodes.
	SharePast []func(*agent.Past)
}

// DecodedDir returns the node's directory of decoded data, or "" if it has no cache directory.
func (c *Config) DecodedDir() string {
	if cache := cmp.Or(c.Loader.Env.CacheDir, defaultCache()); cache != "" {
		return decoded.Dir(cache)
	}
	return ""
}

// node is a call of Run.
type node struct {
	Config
	opened   []dataset.Dataset
	ledger   *ledger.Ledger             // of a run that begins from another run
	fitFrom  *replica.IncompatibleError // names the node whose fit the task has; may be nil
	found    run.Origin                 // Existing and Parts, as setTask has found them
	ownParts []byte                     // Loader.Env.Parts before any adoption
}

// Run is like agent.Run, but first builds the task of Config.Job, if that is set.
func Run(ctx context.Context, cfg Config) (result report.Result, err error) {
	log, flush := repeat.Logger(cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)))
	defer flush()
	cfg.Log = log
	cfg.Decoded = cfg.DecodedDir()
	if cfg.Job == nil {
		return (&node{Config: cfg}).runOwnTask(ctx)
	}
	if err := cfg.Device.CheckJob(cfg.Job); err != nil { // before the data is read
		return result, err
	}
	cfg.Job = new(*cfg.Job) // opening a job modifies it
	n := &node{Config: cfg, ownParts: cfg.Loader.Env.Parts}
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
	if cfg.Checkpoints == "" && n.EarlierCheckpoints != "" {
		n.preferStarted(ctx, n.Job, n.EarlierCheckpoints)
	}
	if err := n.setFirstTask(ctx); err != nil {
		return result, err
	}
	if err := n.setLabel(); err != nil {
		return result, err
	}
	result, err = agent.Run(ctx, n.Config.Config)
	return result, n.refuseOtherSample(err)
}

// rebuild implements agent.Hooks.Rebuild.
func (n *node) rebuild(ctx context.Context, adopted *agent.Adopted) (*step.Task, *agent.FromPeers, error) {
	if adopted.Take.Numerics {
		n.Log.Info("the other nodes use a different numerics version; restarting with it", "numerics", adopted.Numerics)
		n.Job.Resume(adopted.Numerics)
		n.Loader.Env.Parts, n.fitFrom = n.ownParts, nil // a fit holds for one version
	}
	if adopted.Take.Parts {
		n.Log.Info("the run began with other parts than are there now; restarting with those of the run")
		n.Loader.Env.Parts, n.fitFrom = adopted.Parts, adopted.IncompatibleError
	}
	if !adopted.Take.Start {
		err := n.setTask(ctx)
		return n.Task, n.FromPeers, err
	}
	origin := n.found
	origin.From = adopted.Start
	if task.JobHasPeriods(&n.Job.Maths) { // each night has its own parts
		origin.Parts = step.DataUseOf(adopted.Start).Parts
	}
	t, err := n.open(ctx, nil, origin)
	return t, nil, err
}

// isFinal reports whether an error means that the node can't continue its run, even after a restart.
func isFinal(err error) bool {
	return errors.As(err, new(*step.FatalError)) || errors.As(err, new(*replica.ExpelledError)) || errors.Is(err, agent.ErrTooLate)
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
	n.setDefaultName()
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

// defaultCache returns the user's cache directory, or "" if there is none.
func defaultCache() string {
	dir, err := dataset.DefaultCacheDir()
	if err != nil {
		return ""
	}
	return dir
}

func (n *node) setDefaultName() {
	if n.Gossip.Name == "" {
		n.Gossip.Name, _ = os.Hostname() // agent.Run rejects an empty name
		n.BaseName = n.Gossip.Name
	}
}

func (n *node) hasPeers() bool {
	joins := len(n.Gossip.Join) > 0 || n.Gossip.Discover != nil
	return joins || max(n.Expect, n.MinNodes) > 1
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
		waiting := func() string { return "the data and the model to load" }
		if stop, err := agent.ServeIdle(n.Config.Config, n.Job.Name, "starting", waiting, nil); err == nil {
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
	origin, err := n.Loader.FindOrigin(ctx, n.Job, n.Checkpoints, n.Fork)
	if err != nil {
		return err
	}
	n.found = run.Origin{Existing: origin.Existing, Parts: origin.Parts} // origin.From must not stay in memory
	n.Rebuild, n.Interrupted = n.rebuild, origin.InterruptedNights()
	awaits := n.mayJoinFork(origin) && run.LacksWeightsFile(n.Job)
	mayBeOutdated := n.DataFromPeers && task.JobHasPeriods(&n.Job.Maths) // the cached index may be of an earlier night
	open := func(ctx context.Context, others dataset.Source) (_ *step.Task, err error) {
		if mayBeOutdated {
			if err := files.IgnoreMissing(dataset.ForgetPeers(n.Loader.Env.KeepDir)); err != nil {
				return nil, err
			}
		}
		origin := origin // a later call must copy the state again
		if awaits {
			if origin.From, err = agent.CopyStart(ctx, others); err != nil {
				return nil, err
			}
		}
		return n.open(ctx, others, origin)
	}
	n.Task, n.FromPeers = nil, nil
	if !n.DataFromPeers && !awaits {
		if n.sharesFit(origin) {
			n.shareFit(origin, nil)
			return nil
		}
		n.Task, err = n.openAlone(ctx, origin)
		if missing, ok := errors.AsType[*supply.MissingStartError](err); ok && n.hasPeers() && !n.LabelByRun {
			n.shareFit(origin, func(other step.Identity) bool { return missing.Allows(other.Night) })
			return nil
		}
		return err
	}
	var fallback func(context.Context) *step.Task
	if n.OwnDataAfter > 0 && !awaits {
		fallback = func(ctx context.Context) *step.Task { return n.openOwn(ctx, origin) }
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
	isKept := dataset.KeptFromPeers(n.Loader.Env.KeepDir, spec) && !awaits && !mayBeOutdated
	n.FromPeers = &agent.FromPeers{
		Job: n.Job, Open: open, Kept: isKept, OwnData: !n.DataFromPeers,
		Forget: func() error { return dataset.ForgetPeers(n.Loader.Env.KeepDir) }, Fallback: fallback, FallbackAfter: n.OwnDataAfter,
	}
	return nil
}

func (n *node) mayJoinFork(origin run.Origin) bool {
	return origin.From == nil && !origin.HasNights() && len(n.Gossip.Join) > 0
}

// openAlone is open for a node that takes nothing from the others.
func (n *node) openAlone(ctx context.Context, origin run.Origin) (*step.Task, error) {
	t, err := n.open(ctx, nil, origin)
	if errors.As(err, new(*run.ConfigError)) && n.mayJoinFork(origin) {
		const text = "%w\nIf the other nodes train a fork, this node needs its preprocessing: " +
			"add --fork with a copy of the checkpoint, or --data peers"
		return nil, fmt.Errorf(text, err)
	}
	return t, err
}

// isReadDuringTraining reports whether the data of a job is a table in place, or packed data in a bucket.
func isReadDuringTraining(j *job.Job) bool {
	switch data := j.Data.(type) {
	case *dataset.CSV:
		return data.InPlace
	case *dataset.Packed:
		return urls.IsBucket(data.Path)
	}
	return false
}

// open builds and announces the task of the node. others serves the dataset if the node has none.
func (n *node) open(ctx context.Context, others dataset.Source, origin run.Origin) (*step.Task, error) {
	l := n.Loader
	if n.DataFromPeers {
		l.Env.Peers = others
	}
	if isReadDuringTraining(n.Job) { // its problems show only then
		l.Env.Log = cmp.Or(l.Env.Log, n.Log)
	}
	origin.HasPeers = n.hasPeers()
	origin.InProgram = n.InProgram
	p, err := l.Prepare(ctx, n.Job, origin)
	if err != nil {
		return nil, err
	}
	n.ledger = p.Ledger
	n.opened = append(n.opened, p.Task.Train, p.Task.Test)
	if err := p.Task.Model.CheckBackward(); err != nil {
		return nil, &run.ConfigError{Err: err}
	}
	if err := n.checkCache(p.Task); err != nil {
		return nil, err
	}
	n.announce(p.Task, p.Notes)
	return p.Task, nil
}

// checkCache fails if the node's shards will not fit in its cache. It only warns if the number of nodes is unknown.
func (n *node) checkCache(t *step.Task) error {
	nodes := max(1, n.Expect, n.MinNodes)
	if n.Joined != nil {
		nodes = max(nodes, n.Joined.Nodes)
	}
	err := t.CheckCache(nodes)
	if err == nil {
		return nil
	}
	if nodes == 1 && (n.hasPeers() || n.Joined != nil) {
		n.warn("while this node trains alone, " + err.Error())
		return nil
	}
	return &run.ConfigError{Err: err}
}

// announce passes a task to Built, and logs the notes on it.
func (n *node) announce(t *step.Task, notes []dataset.Note) {
	if n.Built != nil {
		n.Built(t)
	}
	n.logNotes(notes)
}

func (n *node) warn(text string) {
	n.Log.Warn(text)
	if n.Warn != nil {
		n.Warn(text)
	}
}

func (n *node) logNotes(notes []dataset.Note) {
	summary, details := diag.Summary(notes)
	for _, note := range summary {
		if note.Warning {
			n.warn(note.Text)
		} else {
			n.Log.Info(note.Text)
		}
	}
	for _, note := range details {
		n.Log.Info(note.Text, "event", diag.Detail) // a terminal omits it
	}
}
