package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/rendezvous"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/jsonfile"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/observe/tensorboard"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// A node is one run of dlnode run or dlnode join. It has its own copy of the flags, in which it fills in the defaults.
type node struct {
	runCommand
	job       *job.Job
	successor string // the command that writes and trains a new job for the same data; "" if unknown

	probes   *train.Health   // set by dlnode join, which answers health checks between runs, too
	takePage func(*livePage) // see keepPage
	result   train.Result    // set when train returns

	runDir string // the run directory: cfg.Dir, or its parent if nodes share that
	out    *console
	cfg    train.Config
	page   *livePage   // nil without --http
	task   *train.Task // nil until the data is open
	ended  atomic.Bool // the run is finished, and the node stays
}

// train trains the job. If ctx ends first, the error is errLeft or errInterrupted.
func (n *node) train(ctx context.Context) (err error) {
	if n.out, err = n.openConsole(); err != nil {
		return err
	}
	defer n.out.close()
	if n.listen {
		if err := n.setListening(); err != nil {
			return err
		}
	}
	n.reportIdleMachines()
	release, err := n.claimName()
	if err != nil {
		return err
	}
	defer release() // also released when the process exits
	if n.joined != nil && !n.named {
		n.name = joinedName(n.cfg.Gossip)
		n.cfg.Gossip.Name = n.name
	}
	defer n.announce(ctx)()
	n.cfg.Health = n.probes
	if n.health != "" && n.probes == nil {
		if n.cfg.Health, err = serveHealth(n.health, n.out.log); err != nil {
			return err
		}
		defer n.cfg.Health.Close()
	}
	past := agent.NewPast()
	bridge.Of(&n.cfg).Add(func(c *startup.Config) error { c.Past = past; return nil })
	if err := n.openPage(ctx, past); err != nil {
		return err
	}
	if n.takePage != nil {
		n.takePage(n.page)
	} else {
		defer n.page.close()
	}
	defer n.page.closeExamples()
	defer n.shareComputer()()
	return n.trainAndUpload(ctx)
}

// configure sets n.cfg from the flags, for a node of the given name.
func (n *node) configure(name string) error {
	j, log := n.job, n.out.log
	secrets, err := n.secrets(n.secretFile)
	if err != nil {
		return err
	}
	warnWeak(log, secrets)
	warnReadable(log, n.secretFile)
	protection, err := n.certs.config(log)
	if err != nil {
		return err
	}
	dir := n.dir
	if dir == "" {
		dir = filepath.Join(cmp.Or(n.parent, string(rundir.ForJob(j.Name))), name)
	}
	checkpoints, _ := n.checkpoints.of(j, dir)
	gossip := cluster.Config{Name: name, Bind: n.bind, Advertise: n.advertise, Insecure: n.insecure, Label: n.label, Join: n.join}
	if len(secrets) > 0 {
		gossip.Secret, gossip.Accept = secrets[0], secrets[1:]
	}
	n.cfg = train.Config{
		Job: j, Data: n.data.env(n.dataEnv(), dir), DataFromPeers: n.data.source == fromPeers, Fork: n.fork, Gossip: gossip, TLS: protection,
		GRPC: n.grpc, AdvertiseGRPC: n.advertiseGRPC, Zone: n.zone, Dir: dir, Checkpoints: checkpoints, Threads: n.threads,
		MinNodes: n.minNodes, Expect: n.expect, ExpectFor: n.expectFor, Stay: n.end.after == afterStay, NoStandby: n.noStandby,
		Log: log, ReserveProc: n.getenv("GOMAXPROCS") == "", // launch sets it for nodes that share a machine
	}
	n.runDir = dir
	if n.group != nil {
		n.group.configure(n)
	}
	return nil
}

// claimName configures a node that may have neither name nor directory of its own. If another node of this machine has the default
// ones, this one gets the next number: host, host-2, ... Its directory is locked then, and release unlocks it.
func (n *node) claimName() (release func() error, err error) {
	if n.named || n.dir != "" {
		return func() error { return nil }, n.configure(n.name) // package train locks the directory
	}
	for i, name := 2, n.name; ; i++ {
		if err := n.configure(name); err != nil {
			return nil, err
		}
		lock, err := rundir.Acquire(n.cfg.Dir, "node "+name)
		if err == nil {
			bridge.Of(&n.cfg).Add(func(c *startup.Config) error { c.Locked = true; return nil })
			return lock.Release, nil
		}
		used, ok := errors.AsType[*rundir.InUseError](err)
		if !ok {
			return nil, err
		}
		name = rundir.Numbered(n.name, i)
		n.out.log.Warn("the default run directory is in use by another node; using a different node name and run directory", // it may be meant to resume that run
			"dir", used.Dir, "used_by", used.Holder, "name", name)
	}
}

// announce logs that the node starts and, when ctx ends, that it stops. stop cancels the latter, or waits until it is logged.
func (n *node) announce(ctx context.Context) (stop func()) {
	log := n.out.log
	if n.solo {
		log.Info("run directory: " + n.runDir)
	} else if n.out.live {
		log.Info(fmt.Sprintf("%s: node %s, run directory %s", n.job.Name, n.cfg.Gossip.Name, n.cfg.Dir))
	}
	if n.emptyJoin {
		log.Warn("--join is empty: this node trains alone until others join it")
	}
	logged := make(chan struct{})
	cancel := context.AfterFunc(ctx, func() {
		defer close(logged)
		if !n.ended.Load() {
			log.Info("stopping after the current step, or without it if it takes long")
		}
	})
	return func() {
		if !cancel() {
			<-logged
		}
	}
}

// serveHealth starts serving health checks at the address of --health.
func serveHealth(addr string, log *slog.Logger) (*train.Health, error) {
	h, err := train.ServeHealth(addr, log)
	if is[*train.ConfigError](err) {
		return nil, usage("--health: %w", err)
	}
	if err == nil {
		log.Info("answering health checks", "addr", h.Addr())
	}
	return h, err
}

// trainAndUpload runs the configured node, waits until its checkpoints are in their bucket, and reports the result.
func (n *node) trainAndUpload(ctx context.Context) error {
	_, address := n.checkpoints.of(n.job, n.runDir)
	bucketLog := n.out.eventLog(report.EventBucket)
	uploads, err := openUploads(ctx, address, n.cfg.Checkpoints, n.job.Checkpoint.Keep, bucketLog)
	if err != nil {
		return err
	}
	n.cfg.Mirror = uploads.mirror
	bridge.Of(&n.cfg).Add(func(c *startup.Config) error {
		c.Loader, c.Joined, c.LabelByRun = n.loaderWith(n.cfg.Data, uploads), n.joined, n.listen && n.label == ""
		if !n.named {
			c.BaseName = n.name
		}
		if n.solo {
			n.announceNeeds(c)
		}
		if err := n.configureFlips(&c.Config); err != nil {
			return usage("DLNODE_FLIP: %w", err)
		}
		return agent.Brake(&c.Config, n.brake)
	})
	n.cfg.Observers = append(n.cfg.Observers, describeRun(n.job, n.cfg.Dir, n.out.log, n.page.describe), n.observer(), train.Observer{Line: n.out.line})
	var events *tensorboard.Writer
	if n.tensorboard {
		events = writeEventFiles(&n.cfg, n.job)
	}
	start := time.Now()
	result, err := train.Run(ctx, n.cfg)
	if n.data.source == "" && is[run.DataError](err) && dataset.Missing(err) {
		err = fmt.Errorf("%w (use --data peers to get the data from other nodes)", err)
	}
	n.result, err = result, loadError(ctx, err)
	if events != nil {
		events.Close(result.Finished)
	}
	notUploaded := uploads.close(ctx, result.Finished, bucketLog)
	if err = errors.Join(err, n.out.close()); err != nil {
		return err
	}
	took := time.Since(start)
	if n.group != nil && result.Finished {
		n.group.Await(ctx, rendezvous.Ended) // the leader may have died
	}
	n.report(result, took)
	if ctx.Err() != nil && !result.Finished {
		return errLeft
	}
	return notUploaded
}

// observer returns an observer that acts when the node has its data, when it is ready, and when the run is finished.
func (n *node) observer() train.Observer {
	log := n.out.log
	var unrecorded *train.Ready // until the node leads
	kernels := sync.OnceFunc(func() { logKernels(log, n.out.live) })
	return train.Observer{
		Task: func(t *train.Task) { kernels(); n.task = t },
		Line: func(l train.Line) {
			switch {
			case l.Ready != nil:
				kernels()
				n.logReady(l.Ready)
				if n.listen && !n.solo { // see announceNeeds
					n.logHowToJoin(log, l.Ready.GRPC)
				}
				if !n.supervised { // launch has a directory for all its nodes
					unrecorded = l.Ready
				}
			case l.Result != nil && n.group.leads():
				unrecorded = nil
				_ = files.Remove(rundir.Dir(n.runDir).Roster()) // a killed node leaves it behind too
			case l.Event != nil && l.Event.EventKind() == report.EventFinished:
				n.ended.Store(true)
				if n.cfg.Stay && !n.supervised && n.group.leads() { // otherwise report draws them
					n.drawOwnCurves(n.runDir)
				}
			}
			if unrecorded != nil && n.group.leads() {
				n.record(*unrecorded)
				unrecorded = nil
			}
		},
	}
}

// record writes to the run directory where dlnode status finds this node, and where other commands find the job.
func (n *node) record(ready train.Ready) {
	self := fleet.Roster{PID: ready.PID, Job: n.job.Name, Started: time.Now(), Nodes: []train.Ready{ready}}
	if err := jsonfile.Write(rundir.Dir(n.runDir).Roster(), self); err != nil {
		n.out.log.Warn("'dlnode status' will need the address of this node", "err", err)
	}
	if n.jobFile == "" {
		return
	}
	if err := rundir.Dir(n.runDir).RememberJob(n.jobFile); err != nil {
		n.out.log.Warn("cannot record the job file in the run directory", "err", err)
	}
}

// resumeCommand returns the command that resumes the run.
func (cmd *runCommand) resumeCommand() string {
	words := append([]string{"dlnode"}, cmd.args...)
	if tasks := cmd.slurm.Tasks; cmd.group != nil && tasks > 0 {
		words = append([]string{"srun", "-n", strconv.Itoa(tasks)}, words...)
	}
	return shellText(words)
}

// report prints or logs the result of the run.
func (n *node) report(result train.Result, took time.Duration) {
	if result.Finished && !n.supervised && n.group.leads() { // launch draws the curves of all its nodes
		n.drawOwnCurves(n.runDir)
	}
	o := outcome{solo: n.solo, job: n.job, model: n.runDir, dir: n.runDir, resume: n.resumeCommand()}
	o.Finished, o.Result, o.Took, o.Nodes = result.Finished, result, took, map[string]*train.Result{n.cfg.Gossip.Name: &result}
	if n.cfg.Checkpoints != rundir.Dir(n.runDir).Checkpoints() {
		o.model = cmp.Or(result.Checkpoint, n.cfg.Checkpoints)
	}
	if n.task != nil && !n.cfg.DataFromPeers {
		o.data = n.task.Train
		if skipped := dataset.SkippedText(o.data); skipped != "" {
			n.out.log.Warn(skipped)
		}
	}
	if n.out.live {
		o.print(n.stderr)
	} else {
		logResult(n.out.log, n.job, result)
	}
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
func (n *node) logReady(r *train.Ready) {
	log := n.out.log
	if !n.solo {
		log.Info("listening", "gossip", r.Gossip, "grpc", r.GRPC)
	}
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
