package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/slurm"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/node/devices"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// nodeFlags are the flags of dlnode run, some of which train and join share. Most set an option of the node.
type nodeFlags struct {
	*Main
	node               runner.Options // without the options of the process: see the method options
	group              *runner.Group  // nil unless the node shares its run directory
	shared, supervised bool
	joins              bool // the command is dlnode join
	end                endFlags
	ephemeral          string      // a directory that does not outlast the node; "" if there is none
	parts              []byte      // of the table, as in dataset.Env; nil except for a trial with periods
	inputs             *run.Inputs // replace the files that the job names; nil except for a trial on a host

	events, logFormatSet bool
	logFormat, logLevel  string
	level                slog.Level // the parsed logLevel
}

// These lists name the flags of dlnode run that other commands have.
var (
	// trainNodeFlags are those of dlnode train.
	trainNodeFlags = strings.Fields(`dir threads device fork http tensorboard listen expect expect-for wait-for-state
		bind grpc advertise advertise-grpc secret-file shared left-code all-reduce no-standby data-cache`)
	// dlnode join has all but notForJoin, whose values a joined node takes from the cluster, or doesn't need.
	notForJoin = strings.Fields("listen join label dir checkpoints expect expect-for fork data after-end")
)

func newRunCommand(m *Main) *cobra.Command {
	cmd := &nodeFlags{Main: m}
	c := &cobra.Command{
		Use:   "run job.yaml",
		Short: "Train as one node of a cluster",
		Long: "Train as one node of a data-parallel cluster. The node finds the others through --join, computes\n" +
			"its share of each step, and exits when the job is finished. Without --join it trains alone until\n" +
			"other nodes join it. With --join, the first step of a run waits until another node responds.\n\n" +
			"With --listen, the node prints the 'dlnode join' command for other machines, which then need neither the\n" +
			"job nor the data. The tasks of srun, and nodes with --shared, find each other in their run directory.\n\n" +
			"On SIGTERM or Ctrl-C the node saves a checkpoint of the last completed step and exits with code 0\n" +
			"(see --left-code). The same command resumes from there. If the node is still loading its data or\n" +
			"waiting for a bucket, the code is 1 instead of 0. A node that joins after the run has finished\n" +
			"copies the final state from the others, if one is still running: see --after-end.",
		RunE: func(c *cobra.Command, args []string) error {
			cmd.resolve(c.Flags())
			err := runNode(c.Context(), cmd, args[0])
			if other, ok := errors.AsType[*train.OtherTrajectoryError](err); ok && !cmd.supervised {
				command := advice.Dlnode("run").With(givenFlags(c, "dir", "checkpoints", "fork")...)
				err = withForkCommand(err, command, other.Dir, cmp.Or(cmd.node.Dir, filepath.Dir(other.Dir)), args[0])
			}
			return cmd.end.exit(err)
		},
	}
	cmd.add(c)
	readInputs := func(path string) (err error) {
		cmd.inputs, err = files.ReadJSON[*run.Inputs](path)
		return err
	}
	c.Flags().VarPF(funcFlag{"file", readInputs}, "inputs", "", "`file` that locates the data and weights that 'dlnode tune --hosts' has sent").Hidden = true
	readOrigin := func(path string) error {
		origin, err := files.ReadJSON[tuner.Origin](path)
		cmd.parts = origin.Parts
		return err
	}
	const originUsage = "`file` that lists the parts of the table which all trials of a search read"
	c.Flags().VarPF(funcFlag{"file", readOrigin}, "search-origin", "", originUsage).Hidden = true
	c.Flags().StringVar(&cmd.ephemeral, "ephemeral", "", ephemeralUsage)
	c.Flags().IntVar(&cmd.end.stoppedCode, "stopped-code", codeDone, stoppedCodeUsage)
	addTransportFlag(c.Flags(), &cmd.node.Transport)
	addDeviceShareFlag(c.Flags(), &cmd.node.DeviceShare)
	c.Flags().BoolVar(&cmd.node.NoScores, "no-scores", false, "skip the assessment of the final model")
	return c
}

func (f *nodeFlags) add(c *cobra.Command) {
	host, _ := os.Hostname() // without one, train asks for --name
	fl := c.Flags()
	fl.StringVar(&f.node.Name, "name", host, "`name` of this node, unique in the cluster and stable across restarts; a number is appended to the default if it is in use")
	fl.BoolVar(&f.node.Listen, "listen", false, "let other machines join with 'dlnode join': listen on ports 7946 and 7947 of all interfaces, and generate a secret if there is none")
	fl.BoolVar(&f.shared, "shared", false, sharedUsage)
	fl.StringVar(&f.node.Bind, "bind", "127.0.0.1:0", "`host:port` for gossip (UDP and TCP); the host may be an interface or a subnet, such as ib0 or 10.1.0.0/16; port 0 selects a free one")
	fl.StringVar(&f.node.GRPC, "grpc", "", "`host:port` of the gRPC server for other nodes and 'dlnode status' (default a free port on the host of --bind)")
	fl.StringVar(&f.node.Advertise, "advertise", "", "`host` or host:port at which other nodes reach --bind, if different")
	fl.StringVar(&f.node.AdvertiseGRPC, "advertise-grpc", "", "`host:port` at which other nodes reach --grpc, if different")
	fl.StringSliceVar(&f.node.Join, "join", nil, "gossip addresses of other nodes as `host:port`, comma-separated; a DNS name expands to all its addresses")
	f.addAccessFlags(c, &f.node.Access)
	fl.BoolVar(&f.node.Access.Insecure, "insecure", false, insecureUsage)
	fl.StringVar(&f.node.Label, "label", "", "`name` of the cluster, if several clusters share a network")
	fl.StringVar(&f.node.Zone, "zone", "", "`name` of this node's rack or region; nodes in the same zone are neighbors in the all-reduce")
	addAllReduceFlag(c, &f.node.AllReduce)
	fl.StringVar(&f.node.Dir, "dir", "", "run `directory` of this node (default runs/JOB/NAME, or runs/JOB with --shared)")
	fl.Var((*checkpointPlace)(&f.node.Checkpoints), "checkpoints", "`directory` for checkpoints, which several nodes may share (default the job's checkpoint.dir, in the run directory), or "+bucketUsage+"; repeat the flag to set both")
	fl.IntVar(&f.node.Threads, "threads", 0,
		"`number` of compute threads (default the number of physical cores, and up to 4 with a GPU)")
	addDeviceFlag(fl, &f.node.Device, deviceUsage)
	fl.IntVar(&f.node.MinNodes, "min-nodes", 0, minNodesUsage)
	fl.IntVar(&f.node.Expect, "expect", 0, "`number` of nodes to wait for before the first step")
	fl.DurationVar(&f.node.ExpectFor, "expect-for", runner.DefaultExpectFor, "timeout of --expect; if set, it also limits how long the first step waits for a response from --join")
	fl.DurationVar(&f.node.WaitForState, "wait-for-state", 10*time.Minute, "how long to wait for an absent node that has a later state than all others, before its steps are recomputed")
	fl.BoolVar(&f.node.NoStandby, "no-standby", false, noStandbyUsage)
	fl.StringVar(&f.node.Fork, "fork", "", forkUsage)
	addDataFlags(c, &f.node.Data, "the other nodes")
	f.end.add(c)
	fl.StringVar(&f.node.Health, "health", "", "`host:port` for health checks (grpc.health.v1), which need no secret: \"live\" if the node works, \"ready\" if it trains with the others")
	fl.StringVar(&f.node.Page.Addr, "http", "", "`host:port` of a live page of the run, such as 127.0.0.1:7001, or off; programs need the token that 'dlnode secret --http-token' prints")
	fl.StringVar(&f.node.Page.Advertise, "advertise-http", "", advertiseHTTPUsage)
	fl.StringVar(&f.logFormat, "log-format", "text", "log `format`: text or json; without this flag, a terminal shows plain messages and a progress bar")
	fl.StringVar(&f.logLevel, "log-level", "info", "minimum log `level`: debug, info, warn or error")
	fl.BoolVar(&f.events, "events", false, "print events, progress and the result as JSON lines to standard output")
	fl.BoolVar(&f.node.TensorBoard, "tensorboard", false, tensorboardUsage)
	fl.BoolVar(&f.supervised, "supervised", false, "leave the cluster and exit when standard input is closed")
}

// resolve sets the fields that depend on which flags are given.
func (f *nodeFlags) resolve(fl *pflag.FlagSet) {
	if !fl.Changed("bind") {
		f.node.Bind = "" // the loopback address of this machine, which may be IPv6-only
	}
	if fl.Changed("expect-for") {
		f.node.ExpectFor = cmp.Or(f.node.ExpectFor, runner.DefaultExpectFor)
	} else {
		f.node.ExpectFor = 0 // wait for --join without a limit
	}
	f.node.WaitForState = cmp.Or(f.node.WaitForState, -1) // a node takes 0 for the default
	f.node.EmptyJoin = fl.Changed("join") && len(f.node.Join) == 0
	f.node.Named, f.logFormatSet = fl.Changed("name"), fl.Changed("log-format")
	if fl.Changed("shared") {
		f.node.Shared = new(f.shared)
	}
	if f.supervised {
		f.node.Mode = runner.Supervised
	} else {
		f.node.Slurm = slurm.Read(f.getenv)
	}
	if t := f.node.Slurm; t.OnHost > 1 && !t.OwnsGPUs {
		f.node.DeviceShare = devices.Share{Index: t.LocalIndex, Of: t.OnHost}
	}
}

const (
	minNodesUsage    = "minimum `number` of nodes; training pauses with fewer (default the job's min_nodes)"
	noStandbyUsage   = "train on all nodes even if fewer would be faster; by default, stragglers go on standby"
	sharedUsage      = "form one cluster with all nodes that have this flag and the same run directory, on a shared file system (default true for the tasks of srun)"
	tensorboardUsage = "write event files for TensorBoard: 'tensorboard --logdir runs' shows all runs"
	forkUsage        = "start a new run from the weights and optimizer state of a checkpoint, or of the latest one in a run `directory`"
	ephemeralUsage   = "`directory` that is lost with this node, such as the volume of a Job's pod; " +
		"the node does not start if its checkpoints would be only there"
	stoppedCodeUsage = "exit `code` if 'dlnode stop' stops an unfinished run, " +
		"so that a supervisor can tell it from success"
)

// check checks the flags that need no job, and resolves network interfaces.
func (f *nodeFlags) check() error {
	if f.shared && (f.node.Listen || len(f.node.Join) > 0) {
		return usage("--shared cannot be combined with --listen or --join: the nodes find each other in the run directory")
	}
	if err := f.node.ResolveInterfaces(); err != nil {
		return err
	}
	return invalid(checkCount("--threads", f.node.Threads, "the default"), checkCount("--min-nodes", f.node.MinNodes, "the default"),
		checkCount("--expect", f.node.Expect, "the default"), f.end.check(), f.checkLogging())
}

// options returns the node's options, from the flags and from the process.
func (f *nodeFlags) options() (o runner.Options, err error) {
	o = f.node
	o.Loader = f.loader().With(f.inputs)
	o.Loader.Env.Parts = f.parts
	o.Stay = f.end.after == afterStay
	o.Background = f.background
	o.AwaitsDisk = f.stderr.interactive()
	o.UntilGivenUp = f.lifeline.untilGivenUp
	o.Version = release()
	o.NoCurves = f.noCurves
	o.ReserveProc = f.getenv("GOMAXPROCS") == "" // launch sets it for nodes that share a machine
	o.Faults, err = f.faults()
	return o, err
}

func runNode(ctx context.Context, f *nodeFlags, jobFile string) (err error) {
	if err := f.check(); err != nil {
		return err
	}
	j, err := loadJob(jobFile)
	if err != nil {
		return err
	}
	if err := f.checkEpochReader(j); err != nil && !f.supervised {
		return err
	}
	if err := cmp.Or(f.checkDurable(j), f.inputs.Adopt(j)); err != nil {
		return err
	}
	ctx, stop := f.untilStopped(ctx, f.supervised)
	defer stop()
	f.followAllocation()
	if usual := rundir.ForJob(j.Name); f.node.Shares(usual, f.Remark) {
		defer func() { f.leave(err) }()
		if err := f.enter(ctx, jobFile, usual); err != nil {
			return err
		}
	}
	o, err := f.options()
	if err != nil {
		return err
	}
	result, err := f.train(ctx, runner.Request{Options: o, Job: j, JobFile: jobFile, Group: f.group})
	result.Close(ctx)
	if err == nil && result.Stopped && !result.Finished && f.end.stoppedCode != codeDone {
		return exit(f.end.stoppedCode, errors.New("the run was stopped before its end"))
	}
	return err
}

// checkDurable returns an error if all checkpoints of a job would be lost with the directory of --ephemeral.
func (f *nodeFlags) checkDurable(j *job.Job) error {
	place := f.node.Checkpoints.Of(j, cmp.Or(f.node.Dir, string(rundir.ForJob(j.Name))))
	if place.Bucket != "" || !covers(f.ephemeral, place.Dir) {
		return nil
	}
	return usage("all checkpoints would be lost with this node, since %s is in %s (--ephemeral).\n"+
		"Add 'checkpoint: {dir: s3://BUCKET/PREFIX}' to the job, or give the nodes volumes that last, "+
		"as deploy/k8s/statefulset does", place.Dir, f.ephemeral)
}

// train runs a node on this machine. The caller closes the result.
func (f *nodeFlags) train(ctx context.Context, request runner.Request) (runner.Result, error) {
	checkpoints := request.Checkpoints.Of(request.Job, request.Dir).Dir
	endStates := f.printEpochStates(request.Job, checkpoints, f.group)
	result, err := runUnlessStarting(ctx, f.newReporter(), func(r runner.Reporter) (runner.Result, error) {
		return runner.Run(ctx, request, r)
	})
	return result, cmp.Or(loadError(ctx, err), endStates())
}

// followAllocation limits the process to its share of a Slurm allocation, which not every site enforces.
func (f *nodeFlags) followAllocation() {
	t := f.node.Slurm
	if t.CPUs > 0 && f.getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), max(t.CPUs, f.node.Threads)))
	}
	if t.InJob && f.getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(min(memlimit.Soft(), cmp.Or(t.Memory, memlimit.Bytes()/int64(t.OnHost))/10*9))
	}
}

// enter registers the node in a shared run directory. From then on, the command prints only while its node is the
// leader.
func (f *nodeFlags) enter(ctx context.Context, jobFile string, usual rundir.Dir) (err error) {
	f.group, err = f.node.Enter(ctx, jobFile, usual, f.Remark)
	if f.group != nil {
		f.Main = f.whileLeading(f.group, f.events)
	}
	if errors.Is(err, context.Canceled) {
		return errInterrupted
	}
	return err
}

// leave leaves a shared run directory. err is the result of the command.
func (f *nodeFlags) leave(err error) { f.group.Leave(err, codeOf(err) > codeFailed) }

// resumeCommand returns the command that resumes the run.
func (f *nodeFlags) resumeCommand() advice.Command {
	if tasks := f.node.Slurm.Tasks; f.group != nil && tasks > 0 {
		return advice.Program("srun", "-n", strconv.Itoa(tasks)).With(f.command().Words()...)
	}
	return f.command()
}

// endFlags control how a node exits.
type endFlags struct {
	after                 string // afterExit or afterStay
	leftCode, stoppedCode int
}

// Values of --after-end.
const (
	afterExit = "exit"
	afterStay = "stay"
)

// lastFreeCode is the greatest exit code that a shell doesn't use for something else.
const lastFreeCode = 125

func (f *endFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.after, "after-end", afterExit, "`action` when the run is finished, or stopped by 'dlnode stop': exit, or stay until SIGTERM to serve the final state to late nodes and to 'dlnode status'")
	fl.IntVar(&f.leftCode, "left-code", codeDone, "exit `code` if a signal or Ctrl-C stops an unfinished run, such as 75, so that a supervisor can tell it from success")
}

func (f *endFlags) check() error {
	return cmp.Or(field.Check(f.after == afterExit || f.after == afterStay, "--after-end", f.after, "%s or %s", afterExit, afterStay),
		checkFreeCode("--left-code", f.leftCode), checkFreeCode("--stopped-code", f.stoppedCode))
}

// checkFreeCode rejects an exit code that has another meaning.
func checkFreeCode(flag string, code int) error {
	isFree := code == codeDone || code > codeExpelled && code <= lastFreeCode
	return field.Check(isFree, flag, code, "0, or %d to %d: other codes are reserved", codeExpelled+1, lastFreeCode)
}

// exit gives the error of a node that was asked to stop before the end its exit code. Without --left-code, a node that left has
// none.
func (f *endFlags) exit(err error) error {
	switch {
	case f.leftCode != codeDone && isStop(err):
		return exit(f.leftCode, err)
	case errors.Is(err, runner.ErrLeft):
		return nil
	}
	return err
}
