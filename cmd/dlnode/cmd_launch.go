package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/remote"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// launchCommand is dlnode launch. Other commands that train with local processes fill in its fields.
type launchCommand struct {
	*Main
	loaded                                func() // ends the line that shows the time of loading; nil if there is none
	nodes, maxRestarts, threads, minNodes int
	dir, fork, logLevel, http             string
	leaveGrace                            time.Duration
	pin, tensorboard, noStandby           bool
	allReduce                             allreduce.Algorithm
	device                                devices.Choice
	cards                                 int  // the number that the nodes find; 0 for the CPU
	fitsCards                             bool // each card gets a node, since --nodes is not given
	transport                             rpc.Transport
	data                                  runner.DataSource
	checkpoints                           remote.Place
	uploads                               remote.Uploads // of the checkpoints, while the data is prepared
	others                                []string       // the flags given besides those that resumeCommand writes itself, as arguments
}

func newLaunchCommand(m *Main) *cobra.Command {
	cmd := &launchCommand{Main: m}
	var program programFlags
	c := &cobra.Command{
		Use:   "launch job.yaml",
		Short: "Train with several processes on this machine",
		Long: "Start several nodes as local processes for data-parallel training. A node that dies is restarted\n" +
			"and rejoins the others. Logs, checkpoints and journals are written to the run directory.\n\n" +
			"On Ctrl-C all nodes save a checkpoint of the last completed step and exit. The same command\n" +
			"with --dir resumes from there, with any number of nodes.",
		RunE: func(c *cobra.Command, args []string) error {
			if !c.Flags().Changed("http") {
				cmd.http = loopbackPage()
			}
			cmd.fitsCards = !c.Flags().Changed("nodes")
			cmd.others = givenFlags(c, "nodes", "dir", "checkpoints", "fork")
			return program.serve(c.Context(), m, func(ctx context.Context, m *Main) error {
				cmd.Main = m
				err := cmd.run(ctx, args[0])
				if m.lifeline.hasRequest() && isStop(err) { // a program cannot know whether the nodes have started
					return nil
				}
				return err
			})
		},
	}
	fl := c.Flags()
	fl.IntVarP(&cmd.nodes, "nodes", "n", 4, "`number` of nodes to start; with GPUs, the default is one for each")
	fl.StringVar(&cmd.dir, "dir", "", "run `directory`; if it contains an earlier run, that run is resumed (default runs/JOB-TIME)")
	fl.IntVar(&cmd.maxRestarts, "max-restarts", 3,
		"maximum `number` of restarts of a node that dies; the count is reset when the node has run for an hour")
	fl.IntVar(&cmd.threads, "threads", 0, threadsUsage)
	addDeviceFlag(fl, &cmd.device, deviceUsage)
	fl.BoolVar(&cmd.pin, "pin", true, pinUsage)
	fl.IntVar(&cmd.minNodes, "min-nodes", 0, minNodesUsage)
	fl.BoolVar(&cmd.noStandby, "no-standby", false, noStandbyUsage)
	addAllReduceFlag(c, &cmd.allReduce)
	fl.StringVar(&cmd.fork, "fork", "", forkUsage)
	addDataFlags(c, &cmd.data, "the first node, which reads the job's dataset")
	fl.Var((*checkpointPlace)(&cmd.checkpoints), "checkpoints", "bucket `URL`, s3://BUCKET/PREFIX, to upload checkpoints to; a launch with an empty --dir resumes from there")
	fl.StringVar(&cmd.http, "http", "127.0.0.1:0", "`host:port` of the first node's live page; the others use the following ports. Port 0 selects free ones, 'off' disables the pages")
	fl.BoolVar(&cmd.tensorboard, "tensorboard", false, tensorboardUsage)
	fl.StringVar(&cmd.logLevel, "log-level", "info", "minimum log `level` of the nodes: debug, info, warn or error")
	fl.DurationVar(&cmd.leaveGrace, "leave-grace", 0, "grace period for a node to shut down before it is killed (default 10m after Ctrl-C, 30s after the end of the run)")
	addTransportFlag(fl, &cmd.transport)
	program.add(fl)
	return c
}

const (
	threadsUsage = "`number` of compute threads per node (default its share of the CPUs)"
	pinUsage     = "pin each node to its own CPUs if the total number of threads equals the number of CPUs (Linux only)"
)

func (cmd *launchCommand) run(ctx context.Context, path string) error {
	j, err := loadJob(path)
	if err != nil {
		return err
	}
	if err := cmd.countCards(j); err != nil {
		return err
	}
	if err := cmd.check(j); err != nil {
		return err
	}
	if cmd.dir == "" {
		cmd.dir = string(rundir.ForLaunch(j.Name, time.Now()))
	}
	if err := cmd.checkUnused(ctx, cmd.dir); err != nil {
		return err
	}
	lock, err := rundir.Acquire(cmd.dir, "launch") // the nodes lock their own directories
	if err != nil {
		return err
	}
	defer lock.Release() // also released when the process exits
	dir := rundir.Dir(cmd.dir).Checkpoints()
	cmd.checkpoints.Bucket = cmd.checkpoints.Of(j, cmd.dir).Bucket
	cmd.uploads, err = remote.Open(ctx, cmd.checkpoints.Bucket, dir, j, nil)
	if err != nil {
		return err
	}
	cmd.loaded = cmd.meter.loading()
	defer cmd.loaded()
	data, err := cmd.prepareData(ctx, j)
	if err = errors.Join(err, cmd.uploads.Close(ctx, false, nil)); err != nil { // the nodes open it again
		return err
	}
	if !data.foreign {
		if err := rundir.Dir(cmd.dir).RememberJob(path); err != nil {
			return err
		}
	}
	debug.FreeOSMemory() // the model that prepareData has loaded; an idle process would keep it for minutes
	if data.forked {
		cmd.fork = ""
	}
	d := cmd.stdout.display()
	for _, n := range data.notes {
		d.Event(run.NoteText(n))
	}
	endStates := cmd.printEpochStates(j, dir, nil)
	o, err := cmd.train(ctx, j, path, d, nil)
	if err = errors.Join(err, endStates(), d.Close()); err != nil {
		return err
	}
	if o.Finished {
		cmd.drawOwnCurves(cmd.dir)
	}
	bucket, resume := cmd.checkpoints.Bucket, cmd.resumeCommand(path)
	if cmd.stream != nil {
		cmd.stream.Result(runner.Result{Result: o.Result, Checkpoints: dir})
	} else {
		outcome{
			Outcome: o, job: j, data: data.info, model: cmd.dir, dir: cmd.dir,
			bucket: bucket, resume: resume, assessment: o.Result.Assessment,
		}.print(cmd.stdout)
	}
	if o.Finished && bucket != "" && o.Unconfirmed != nil {
		return fmt.Errorf("the run is finished, but the upload to %s did not complete: %w\nTo try again:\n  %s", bucket, o.Unconfirmed, resume)
	}
	return nil
}

// countCards finds the cards once, so that an error appears once. The nodes say why they use none.
func (cmd *launchCommand) countCards(j *job.Job) error {
	found, err := devices.Find(cmd.device, devices.Share{}, j)
	if cmd.cards = len(found.Cards); cmd.cards > 0 && cmd.fitsCards {
		cmd.nodes = cmd.cards
	}
	return err
}

// check returns an error if the nodes could never train the job.
func (cmd *launchCommand) check(j *job.Job) error {
	need := cmp.Or(max(cmd.minNodes, 0), j.MinNodes)
	return invalid(
		field.AtLeast("--nodes", cmd.nodes, 1),
		field.AtLeast("--max-restarts", cmd.maxRestarts, 0),
		checkCount("--threads", cmd.threads, "a share of the CPUs"),
		field.Check(isPage(cmd.http), "--http", cmd.http, "host:port, or off"),
		field.Check(cmd.checkpoints.Dir == "", "--checkpoints", cmd.checkpoints.Dir, "s3://BUCKET/PREFIX; the local checkpoints are in the directory of --dir"),
		field.Check(cmd.nodes >= need, "--nodes", cmd.nodes, "at least min_nodes, which is %d: training waits for that many nodes", need),
		cmd.checkEpochReader(j),
	)
}

// nodeThreads returns the number of compute threads of each node.
func (cmd *launchCommand) nodeThreads() int {
	if cmd.cards > 0 {
		return cmp.Or(cmd.threads, devices.Threads(cores.Among(supervise.Processors()), cmd.nodes))
	}
	return cmp.Or(cmd.threads, max(1, cores.Among(supervise.Processors())/cmd.nodes))
}

// loopbackPage returns an address for a live page that only this machine can read. The machine may be IPv6-only.
func loopbackPage() string { return net.JoinHostPort(supervise.Loopback(), "0") }

// isPage reports whether addr is a valid value of --http.
func isPage(addr string) bool {
	_, port, err := net.SplitHostPort(addr)
	return addr == "" || addr == "off" || err == nil && port != ""
}

// checkUnused returns an error if another launch uses a run directory.
func (cmd *launchCommand) checkUnused(ctx context.Context, dir string) error {
	r, err := fleet.ReadRoster(rundir.Dir(dir))
	if err != nil {
		return nil // no launch is running, or its file is corrupt
	}
	client, err := cmd.credentials("").Client()
	if err != nil {
		return err
	}
	defer client.Close()
	for _, n := range r.Nodes {
		if s, err := client.NodeStatus(ctx, n.GRPC); err == nil && s.Incarnation == n.Incarnation && n.PID != r.PID { // a single node has locked it
			return usage("--dir: %s is in use by the launch with process id %d: stop it, or choose another directory", dir, r.PID)
		}
	}
	return nil
}

// printStart prints what is started, and warns of idle nodes and slow kernels.
func (cmd *launchCommand) printStart(d *ui.Display, j *job.Job) {
	d.Event(fmt.Sprintf("%s: %s on this machine, run directory %s", j.Name, ui.Plural(cmd.nodes, "node"), cmd.dir))
	if at := cmd.checkpoints.Bucket; at != "" {
		d.Event("checkpoints are uploaded to " + at)
	}
	if v := j.Units(); v < cmd.nodes && j.Sync != nil && (j.Sync.LocalSteps > 1 || v < j.Batch.Microbatches()) {
		d.Event(fmt.Sprintf("%d of %d nodes will be idle: the job has only %s (sync.virtual_workers)", cmd.nodes-v, cmd.nodes, ui.Plural(v, "virtual worker")))
	} else if v < cmd.nodes {
		d.Event(fmt.Sprintf("%d of %d nodes will be idle: a step has only %s (batch.global / batch.microbatch)", cmd.nodes-v, cmd.nodes, ui.Plural(v, "microbatch")))
	}
	if kernel.Lacks() != "" {
		d.Event("kernels: " + runner.Kernels())
	}
}

// train runs the nodes until all have ended. watch, if not nil, is called with each progress of the run.
func (cmd *launchCommand) train(ctx context.Context, j *job.Job, path string, d *ui.Display, watch func(*fleet.Fleet, train.Progress)) (fleet.Outcome, error) {
	cfg, err := cmd.fleetConfig(j, path, d)
	if err != nil {
		return fleet.Outcome{}, err
	}
	cfg.Watch, cfg.UntilGivenUp = watch, cmd.lifeline.untilGivenUp
	if cmd.stream != nil {
		cfg.Stream, cfg.Args = cmd.stream, append(cfg.Args, "--no-scores")
	}
	if ready := cfg.Ready; cmd.loaded != nil {
		cfg.Ready = func(r train.Ready) { cmd.loaded(); ready(r) }
	}
	cmd.printStart(d, j)
	o, err := fleet.Run(ctx, cfg)
	if failed, ok := errors.AsType[*fleet.Failure](err); ok {
		if failed.Status == codeForeign {
			err = withForkCommand(err, cmd.withNodes().With(cmd.others...), cmd.dir, cmd.dir, path)
		}
		return o, exit(failed.Status, fmt.Errorf("%w\nLogs: %s", err, cfg.Dir.Logs()))
	}
	return o, err
}

// fleetConfig returns the nodes to start for the flags of launch.
func (cmd *launchCommand) fleetConfig(j *job.Job, path string, d *ui.Display) (fleet.Config, error) {
	program, err := os.Executable()
	if err != nil {
		return fleet.Config{}, fmt.Errorf("cannot locate the dlnode executable to start nodes: %w", err)
	}
	args := []string{"--log-level", cmd.logLevel, "--all-reduce", cmd.allReduce.String()}
	if cmd.minNodes > 0 {
		args = append(args, "--min-nodes", strconv.Itoa(cmd.minNodes))
	}
	if cmd.fork != "" {
		args = append(args, "--fork", cmd.fork)
	}
	if cmd.transport != rpc.SharedMemory {
		args = append(args, "--transport", transportFlag(cmd.transport).String())
	}
	if cmd.noStandby {
		args = append(args, "--no-standby")
	}
	if cmd.tensorboard {
		args = append(args, "--tensorboard")
	}
	args = append(args, checkpointPlace(cmd.checkpoints).args()...)
	http := cmd.http
	if http == "off" {
		http = ""
	}
	return fleet.Config{
		HTTP: http, Ready: printPage(d, cmd.credentials("")),
		Program: program, Env: cmd.env, Job: path, JobName: j.Name, Dir: rundir.Dir(cmd.dir),
		Nodes: cmd.nodes, Threads: cmd.nodeThreads(), Pin: cmd.pin && cmd.getenv("GOMAXPROCS") == "",
		Args: args, ArgsOf: cmd.nodeArgs, Display: d,
		Policy: supervise.Policy{
			MaxRestarts: cmd.maxRestarts, LeaveGrace: cmd.leaveGrace, Permanent: []int{codeUsage, codeData, codeForeign, codeFatal, codeExpelled},
		},
	}, nil
}

// nodeArgs returns the flags that differ between the nodes.
func (cmd *launchCommand) nodeArgs(node string) []string {
	args := cmd.dataArgs(node)
	if !cmd.device.WantsCards() {
		return args
	}
	for i := range cmd.nodes {
		if node == rundir.NodeName(i+1) { // it takes one card, even if there are more cards than nodes
			args = append(args, "--device-share", fmt.Sprintf("%d/%d", i, max(cmd.nodes, cmd.cards)))
		}
	}
	return append(args, "--device", string(cmd.device))
}

// dataArgs returns a node's flags for its data. With --data peers, the first node reads the data and serves it to the
// others.
func (cmd *launchCommand) dataArgs(node string) (args []string) {
	if cmd.data.From == runner.Peers && node == rundir.NodeName(1) {
		return nil
	}
	if cmd.data.From != "" {
		args = append(args, "--data", cmd.data.From)
	}
	if cmd.data.CacheBytes != 0 {
		args = append(args, "--data-cache", new(size(cmd.data.CacheBytes)).String())
	}
	return args
}

// printPage returns a function that prints the link to the first node's live page, which has the port of --http.
func printPage(d *ui.Display, c access.Credentials) func(train.Ready) {
	printed := false
	return func(r train.Ready) {
		if r.HTTP == "" || r.Node != rundir.NodeName(1) || printed {
			return
		}
		printed = true
		link, err := c.Link(r.HTTP)
		if err != nil {
			d.Event("warning: the link to the live page lacks its token: " + err.Error())
			link = r.HTTP
		}
		d.Event("live page: " + link)
	}
}

// resumeCommand returns the shell command that resumes a launch. It omits --fork, since the run has started.
func (cmd *launchCommand) resumeCommand(path string) advice.Command {
	return cmd.withNodes().Flag("dir", cmd.dir).With(checkpointPlace(cmd.checkpoints).args()...).With(cmd.others...).Arg(path)
}

// withNodes returns the start of a command that launches as many nodes as this one.
func (cmd *launchCommand) withNodes() advice.Command {
	return advice.Dlnode("launch").With("-n", strconv.Itoa(cmd.nodes))
}

// preparedData is what launch reports about the data, before the first step and at the end.
type preparedData struct {
	info    *dataset.Info // nil if the data was not opened
	notes   []dataset.Note
	hasTest bool
	foreign bool // the directory holds another run, which the nodes report
	forked  bool // the run is a fork, and the nodes find its starting state without --fork
}

// prepareData downloads and decodes the data of a job into the cache, so that the nodes don't all do
// it, builds the model and checks that all nodes fit into memory, so that an error appears once.
// With --data-cache each node has a cache of its own.
func (cmd *launchCommand) prepareData(ctx context.Context, j *job.Job) (data preparedData, err error) {
	if cmd.data.From != runner.Peers && cmd.data.CacheBytes != 0 {
		return data, nil
	}
	l := cmd.uploads.Resuming(cmd.loader())
	l.Env = cmd.data.Env(l.Env, cmd.dir)
	if cmd.nodes > 0 {
		l.Fits = func(j *job.Job) error { return step.CheckJobMemory(j, cmd.nodeThreads(), cmd.nodes, cmd.nodes) }
	}
	origin, err := l.FindOrigin(ctx, j, rundir.Dir(cmd.dir).Checkpoints(), cmd.fork)
	if err != nil {
		return data, loadError(ctx, err)
	}
	ctx, stop := interruptible(ctx)
	defer stop()
	p, err := l.Prepare(ctx, j, origin)
	if err != nil {
		return data, loadError(ctx, err)
	}
	defer p.Close()
	t := p.Task
	data.info, data.hasTest = new(t.Train.Info()), t.Test != nil
	data.notes, _ = diag.Summary(p.Notes) // the logs of the nodes have the details
	data.foreign = !p.Accepts(t)
	data.forked = t.ForkStart() != nil && !data.foreign
	if cmd.nodes > 0 {
		if err := cmd.checkMemory(t); err != nil {
			return data, err
		}
	}
	begins, err := journal.BeginsNight(cmd.dir, t)
	if err := errors.Join(err, cmd.rotateLogsIf(begins)); err != nil {
		return data, err
	}
	return data, loadError(ctx, p.Keep(ctx))
}

// checkMemory returns an error if this machine cannot hold the nodes.
func (cmd *launchCommand) checkMemory(t *step.Task) (err error) {
	if cmd.cards > 0 {
		if t, err = step.WithDevice(t, nil); err != nil {
			return err
		}
	}
	return t.CheckMemory(cmd.nodeThreads(), cmd.nodes)
}

// rotateLogsIf gives the nodes new logs if a night begins.
func (cmd *launchCommand) rotateLogsIf(begins bool) error {
	if !begins {
		return nil
	}
	if err := rundir.Dir(cmd.dir).RotateLogs(); err != nil {
		return fmt.Errorf("the logs of the previous run can't be rotated: %w", err)
	}
	return nil
}

// withForkCommand adds a command to the error about a directory that has another run: it trains the job from that run's last checkpoint,
// which is in from, in a directory next to dir. command has the other flags.
func withForkCommand(err error, command advice.Command, from, dir, jobFile string) error {
	fork := command.Flag("fork", from).Flag("dir", rundir.Dir(dir).Beside("-fork")).Arg(jobFile)
	return fmt.Errorf("%w\n%s", err, advice.To("To fork the run", fork))
}
