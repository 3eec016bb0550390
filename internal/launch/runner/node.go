package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/remote"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/rendezvous"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/internal/sys/retry"
	"github.com/dlnode/dlnode/observe/tensorboard"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// A node holds the state of one call of Run, with its own copy of the request, in which it fills in the defaults.
type node struct {
	Request
	guest    Guest // zero unless the node has joined by invitation
	out      Reporter
	log      *slog.Logger // of out
	flushLog func()       // logs the warnings that were only counted

	cfg    startup.Config // what the request becomes
	watch  train.Config   // has only the observers, which package train adds to cfg
	page   *livePage      // may be nil
	ended  atomic.Bool    // the run is finished, and the node stays
	result Result

	unjournaled []byte // what the disk has rejected of the journal
	parent      int    // the ID of the process that has started this one

	stopExamples func() // cancels the example predictions of the page
}

func newNode(request Request, r Reporter) *node {
	n := &node{Request: request, out: r, result: Result{Job: request.Job}, parent: os.Getppid()}
	procs := runtime.GOMAXPROCS(0) // as it is before ReserveProc raises it
	n.result.threads = scoreThreads{during: cmp.Or(n.Threads, procs), after: procs}
	n.log, n.flushLog = repeat.Logger(r.Log())
	return n
}

// observe adds observers, which are called after the earlier ones.
func (n *node) observe(observers ...train.Observer) {
	n.watch.Observers = append(n.watch.Observers, observers...)
}

func (n *node) run(ctx context.Context) (Result, error) {
	defer n.out.Close() // train reports its error
	err := n.serve(ctx)
	return n.result, err
}

// serve starts the services that accompany training, and then trains.
func (n *node) serve(ctx context.Context) (err error) {
	if n.Listen {
		if err := n.setListening(); err != nil {
			return err
		}
	}
	if n.invites() {
		n.ReportIdleMachines(n.log)
	}
	if err := n.configure(); err != nil {
		return err
	}
	release, err := n.claimDir(ctx)
	if err != nil {
		return err
	}
	defer release() // also released when the process exits
	if n.guest.Claimed != nil {
		n.guest.Claimed(n.Dir)
	}
	defer n.announce(ctx)()
	if n.cfg.Health == nil { // a guest has that of its process
		if n.cfg.Health, err = ServeHealth(n.Health, n.log); err != nil {
			return err
		}
		defer n.cfg.Health.Close()
	}
	examples, stopExamples := context.WithCancel(ctx)
	defer stopExamples()
	n.stopExamples = stopExamples
	if n.page, err = n.openPage(examples); err != nil {
		return err
	}
	if n.endsWithScores() {
		n.result.page = n.page
	} else {
		defer n.page.close()
	}
	defer n.page.closeExamples()
	defer n.shareComputer()()
	err = n.train(ctx)
	n.endPage(err)
	return err
}

// configure sets the fields of n.cfg that don't depend on the run directory.
func (n *node) configure() error {
	secrets, err := n.Access.Secrets()
	if err != nil {
		return err
	}
	access.WarnIfWeak(n.log, secrets)
	if n.cfg.TLS, err = n.Access.TLS(n.log); err != nil {
		return err
	}
	n.cfg.Gossip = cluster.Config{
		Name:      n.Name,
		Bind:      n.Bind,
		Advertise: n.Advertise,
		Insecure:  n.Access.Insecure,
		Label:     n.Label,
		Join:      n.Join,
		Discover:  n.guest.Discover,
	}
	if len(secrets) > 0 {
		n.cfg.Gossip.Secret, n.cfg.Gossip.Accept = secrets[0], secrets[1:]
	}
	n.cfg.Settings, n.cfg.Faults = n.Settings, n.Faults
	n.cfg.Job, n.cfg.Fork = n.Job, n.Fork
	n.cfg.GRPC, n.cfg.AdvertiseGRPC = n.GRPC, n.AdvertiseGRPC
	n.cfg.DataFromPeers = n.Data.From == Peers
	n.cfg.ShareFit = n.Mode == Operated
	n.cfg.Supervised = n.Mode == Supervised
	n.cfg.LabelByRun = n.Listen && n.Label == ""
	n.cfg.Past = agent.NewPast()
	n.cfg.Log = n.log
	if n.Mode != Supervised { // launch chooses the node that reads the data
		n.cfg.OwnDataAfter = DefaultExpectFor
	}
	return nil
}

// claimDir sets the directories and the final name of the node. release unlocks a default directory; package agent
// locks any other directory.
func (n *node) claimDir(ctx context.Context) (release func() error, err error) {
	release = func() error { return nil }
	parent := cmp.Or(n.guest.Parent, rundir.ForJob(n.Job.Name))
	if !n.Named && n.Dir == "" {
		if release, err = n.lockDefaultDir(ctx, parent); err != nil {
			return nil, err
		}
	}
	n.Dir = cmp.Or(n.Dir, string(parent.Node(n.cfg.Gossip.Name)))
	if files.Exists(rundir.Dir(n.Dir).Machines()) {
		stop := advice.Dlnode("stop", n.Dir)
		return nil, errors.Join(release(), run.Invalid("the run in %s is on other machines. To attach to it, repeat its command with --hosts or --kubernetes. "+
			"To continue it here, first stop and fetch it:\n  %s", n.Dir, stop))
	}
	n.Checkpoints = n.Checkpoints.Of(n.Job, n.Dir)
	n.cfg.Dir, n.cfg.Checkpoints = n.Dir, n.Checkpoints.Dir
	if n.cfg.Joined != nil && !n.Named {
		n.Name = joinedName(n.cfg.Gossip)
		n.cfg.Gossip.Name = n.Name
	}
	if !n.Named {
		n.cfg.BaseName = n.Name
	}
	if n.Group != nil {
		n.joinGroup()
	}
	n.result.Name, n.result.Dir, n.result.Checkpoints = n.cfg.Gossip.Name, n.Dir, n.Checkpoints.Dir
	return release, nil
}

// lockDefaultDir gives the node the first of the names host, host-2, ... whose directory no other node of this machine uses.
// If the machine has trained the job under another name, the node keeps that directory instead.
func (n *node) lockDefaultDir(ctx context.Context, parent rundir.Dir) (release func() error, err error) {
	if release := n.lockFormerDir(ctx, parent); release != nil {
		return release, nil
	}
	for i := 1; ; i++ {
		name := rundir.Numbered(n.Name, i)
		if err := files.Root(parent).CheckLinks(name); err != nil {
			return nil, fmt.Errorf("run directory: %w", err)
		}
		lock, err := rundir.Acquire(string(parent.Node(name)), "node "+name)
		if err == nil {
			n.cfg.Gossip.Name, n.cfg.Locked = name, true
			return lock.Release, nil
		}
		used, ok := errors.AsType[*rundir.InUseError](err)
		if !ok {
			return nil, err
		}
		n.log.Warn("the default run directory is in use by another node; using a different node name and run directory", // it may be meant to resume that run
			"dir", used.Dir, "used_by", used.Holder, "name", rundir.Numbered(n.Name, i+1))
	}
}

// ServeHealth serves health checks at the address of --health. Without an address, the result only records the health.
func ServeHealth(addr string, log *slog.Logger) (*agent.Health, error) {
	if addr == "" {
		return agent.NewHealth(), nil
	}
	h, err := agent.ServeHealth(addr, log)
	if errors.As(err, new(*run.ConfigError)) {
		return nil, run.Invalid("--health: %w", err)
	}
	if err == nil {
		log.Info("answering health checks", "addr", h.Addr())
	}
	return h, err
}

// isOfCluster reports whether the node is meant to train with others. It then waits for an outage at its start to end,
// since its exits would use up the restarts that a supervisor allows.
func (n *node) isOfCluster() bool {
	findsOthers := len(n.Join) > 0 || n.cfg.Joined != nil || n.Group != nil
	awaitsOthers := n.Listen || max(n.Expect, n.MinNodes, n.Job.MinNodes) > 1
	return findsOthers || awaitsOthers || n.Mode == Supervised
}

// train runs the configured node, waits until its checkpoints are in their bucket, and reports the result.
func (n *node) train(ctx context.Context) error {
	bucketLog := eventLog(n.out, report.EventBucket)
	if n.isOfCluster() {
		ctx = retry.WithPatience(ctx, n.log)
	}
	uploads, err := remote.Open(ctx, n.Checkpoints.Bucket, n.Checkpoints.Dir, n.Job, bucketLog)
	if err != nil {
		return err
	}
	n.Loader.Env = n.Data.Env(n.Loader.Env, n.Dir)
	n.cfg.Mirror, n.cfg.Loader = uploads.Mirror, uploads.Resuming(n.Loader)
	n.observe(describeRun(ctx, n.Job, n.cfg.Dir, n.log, n.page.describe))
	n.observe(n.observer(), train.Observer{Line: n.out.Line})
	var events *tensorboard.Writer
	if n.TensorBoard {
		events = n.writeEventFiles()
	}
	if n.Mode == Solo {
		n.narrate(ctx)
	}
	n.rememberPeers()
	n.takePartInScoring()
	start := time.Now()
	bridge.Of(&n.watch).Node = &n.cfg
	if n.guest.Unjournaled == nil {
		n.cfg.Unjournaled = func(text []byte) { n.unjournaled = text }
	}
	result, err := train.Run(ctx, n.watch)
	err = n.awaitDisk(&result, err)
	hasDataFlag := n.Mode != Solo // the advice would not work for dlnode train
	if hasDataFlag && n.Data.From == "" && errors.As(err, new(run.DataError)) && dataset.Missing(err) {
		err = fmt.Errorf("%w (use --data peers to get the data from other nodes)", err)
	}
	if events != nil {
		events.Close(result.Finished)
	}
	uploadErr := uploads.Close(ctx, result.Finished, bucketLog)
	n.flushLog()
	if err = errors.Join(err, n.out.Close()); err != nil {
		return err
	}
	if result.Finished && n.result.Saved != nil {
		n.result.Saved.Keep(*bridge.Of(&result))
	}
	*bridge.Of(&result) = nil // releases the optimizer state
	n.result.Result, n.result.Took = result, time.Since(start)
	if result.Finished && result.ModelSHA256 == "" { // the node was stopped meanwhile, and scores are stored under that hash
		n.result.Saved = nil
	}
	n.finish(ctx)
	if ctx.Err() != nil && !result.Finished {
		return ErrLeft
	}
	return uploadErr
}

// finish draws the curves of a finished run, and reports the result.
func (n *node) finish(ctx context.Context) {
	if n.result.Finished {
		if n.Group != nil {
			n.helpLeader(ctx)
			n.Group.member.Await(ctx, rendezvous.Ended) // the leader may have died
		}
		n.drawCurves()
	}
	if n.result.Finished || n.result.Stopped {
		n.forgetPeers()
	}
	n.out.Result(n.result)
}

// ownsRunFiles reports whether the node writes the files of the run as a whole.
func (n *node) ownsRunFiles() bool { return n.Mode != Supervised && n.Group.Leads() }

func (n *node) drawCurves() {
	if n.NoCurves || !n.ownsRunFiles() {
		return
	}
	if err := chart.SaveRun(rundir.Dir(n.Dir)); err != nil {
		n.Loader.Notify(err.Error())
	}
}

// observer returns an observer that acts when the node has its data, when it is ready, and when the run is finished.
func (n *node) observer() train.Observer {
	var unrecorded *train.Ready // until the node leads
	kernels := sync.OnceFunc(func() { logKernels(n.log, n.out.Interactive()) })
	return train.Observer{
		Task: func(t *train.Task) {
			kernels()
			n.result.Built = true
			if !n.cfg.DataFromPeers {
				n.result.Data = new(t.Train.Info())
			}
		},
		Line: func(l train.Line) {
			switch {
			case l.Ready != nil:
				kernels()
				n.logReady(l.Ready)
				unrecorded = l.Ready
			case l.Result != nil && n.Group.Leads():
				unrecorded = nil
				_ = files.Remove(rundir.Dir(n.Dir).Roster()) // a killed node leaves it behind too
			case l.Event != nil && l.Event.EventKind() == report.EventStopped:
				n.result.Stopped = true
				n.stopExamples()
			case l.Event != nil && l.Event.EventKind() == report.EventFinished:
				n.ended.Store(true)
				if n.Stay { // otherwise finish draws the curves
					n.drawCurves()
				}
			}
			if unrecorded != nil && n.ownsRunFiles() {
				n.record(*unrecorded)
				unrecorded = nil
			}
		},
	}
}

// record writes to the run directory where dlnode status finds this node, and where other commands find the job.
func (n *node) record(ready train.Ready) {
	dir, self := rundir.Dir(n.Dir), fleet.Roster{PID: ready.PID, Job: n.Job.Name, Started: time.Now(), Nodes: []train.Ready{ready}}
	if err := files.WriteJSON(dir.Roster(), self); err != nil {
		n.log.Warn("'dlnode status' will need the address of this node", "err", err)
	}
	if n.JobFile == "" {
		return
	}
	if err := dir.RememberJob(n.JobFile); err != nil {
		n.log.Warn("cannot record the job file in the run directory", "err", err)
	}
}
