package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/launch/slurm"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
)

// runCommand is dlnode run.
type runCommand struct {
	*Main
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
	health                                                              string
	http                                                                httpFlags
	certs                                                               certFlags

	shared, sharedSet bool       // --shared, and whether it is given
	slurm             slurm.Task // zero for a node that another dlnode process supervises
	group             *sharedRun // set by share

	solo    bool          // set by dlnode train: the output is for people, and mentions no cluster while the node is alone
	jobFile string        // "" for a joined node
	parent  string        // of the default run directory; "" is runs/JOB
	joined  *agent.Joined // set by dlnode join

	started func(*step.Task) // with solo, it is called when the run has been started or resumed
}

func newRunCommand(m *Main) *cobra.Command {
	cmd := &runCommand{Main: m}
	c := &cobra.Command{
		Use:   "run job.yaml",
		Short: "Train as one node of a cluster",
		Long: "Train as one node of a data-parallel cluster. The node finds the others through --join, computes\n" +
			"its share of each step, and exits when the job is finished. Without --join it trains alone until\n" +
			"other nodes join it. With --join, the first step of a run waits until another node responds.\n\n" +
			"With --listen, the node prints the 'dlnode join' command for other machines, which then need neither the\n" +
			"job nor the data. The tasks of srun, and nodes with --shared, find each other in their run directory.\n\n" +
			"On SIGTERM or Ctrl-C the node saves a checkpoint of the last completed step and exits with code 0\n" +
			"(see --left-code). The same command resumes from there. A node that joins after the run has finished\n" +
			"copies the final state from the others, if one is still running: see --after-end.",
		RunE: func(c *cobra.Command, args []string) error {
			cmd.resolve(c.Flags())
			err := cmd.run(c.Context(), args[0])
			if other, ok := errors.AsType[*train.OtherTrajectoryError](err); ok && !cmd.supervised {
				words := append([]string{"run"}, givenFlags(c, "dir", "checkpoints", "fork")...)
				err = withForkCommand(err, words, other.Dir, cmp.Or(cmd.dir, filepath.Dir(other.Dir)), args[0])
			}
			return cmd.end.exit(err)
		},
	}
	cmd.add(c)
	return c
}

func (cmd *runCommand) add(c *cobra.Command) {
	host, _ := os.Hostname() // without one, train asks for --name
	fl := c.Flags()
	fl.StringVar(&cmd.name, "name", host, "`name` of this node, unique in the cluster and stable across restarts; a number is appended to the default if it is in use")
	fl.BoolVar(&cmd.listen, "listen", false, "let other machines join with 'dlnode join': listen on ports 7946 and 7947 of all interfaces, and generate a secret if there is none")
	fl.BoolVar(&cmd.shared, "shared", false, sharedUsage)
	fl.StringVar(&cmd.bind, "bind", "127.0.0.1:0", "`host:port` for gossip (UDP and TCP); port 0 selects a free one")
	fl.StringVar(&cmd.grpc, "grpc", "", "`host:port` of the gRPC server for other nodes and 'dlnode status' (default a free port on the host of --bind)")
	fl.StringVar(&cmd.advertise, "advertise", "", "`host` or host:port at which other nodes reach --bind, if different")
	fl.StringVar(&cmd.advertiseGRPC, "advertise-grpc", "", "`host:port` at which other nodes reach --grpc, if different")
	fl.StringSliceVar(&cmd.join, "join", nil, "gossip addresses of other nodes as `host:port`, comma-separated; a DNS name expands to all its addresses")
	fl.StringVar(&cmd.secretFile, "secret-file", "", secretFileUsage)
	fl.BoolVar(&cmd.insecure, "insecure", false, "allow addresses other than loopback without a secret")
	fl.StringVar(&cmd.label, "label", "", "`name` of the cluster, if several clusters share a network")
	fl.StringVar(&cmd.zone, "zone", "", "`name` of this node's rack or region; nodes in the same zone are neighbors in the all-reduce")
	fl.StringVar(&cmd.dir, "dir", "", "run `directory` of this node (default runs/JOB/NAME, or runs/JOB with --shared)")
	fl.Var(&cmd.checkpoints, "checkpoints", "`directory` for checkpoints, which several nodes may share (default the job's checkpoint.dir, in the run directory), or "+bucketUsage+"; repeat the flag to set both")
	fl.IntVar(&cmd.threads, "threads", 0, "`number` of compute threads (default the number of physical cores)")
	fl.IntVar(&cmd.minNodes, "min-nodes", 0, minNodesUsage)
	fl.IntVar(&cmd.expect, "expect", 0, "`number` of nodes to wait for before the first step")
	fl.DurationVar(&cmd.expectFor, "expect-for", expectFor, "timeout of --expect; if set, it also limits how long the first step waits for a response from --join")
	fl.BoolVar(&cmd.noStandby, "no-standby", false, noStandbyUsage)
	fl.StringVar(&cmd.fork, "fork", "", forkUsage)
	cmd.data.add(c, "the other nodes")
	cmd.end.add(c)
	cmd.certs.add(c)
	fl.StringVar(&cmd.health, "health", "", "`host:port` for health checks (grpc.health.v1), which need no secret: \"live\" if the node works, \"ready\" if it trains with the others")
	cmd.http.add(c)
	fl.StringVar(&cmd.logFormat, "log-format", "text", "log `format`: text or json; without this flag, a terminal shows plain messages and a progress bar")
	fl.StringVar(&cmd.logLevel, "log-level", "info", "minimum log `level`: debug, info, warn or error")
	fl.BoolVar(&cmd.events, "events", false, "print events, progress and the result as JSON lines to standard output")
	fl.BoolVar(&cmd.tensorboard, "tensorboard", false, tensorboardUsage)
	fl.BoolVar(&cmd.supervised, "supervised", false, "leave the cluster and exit when standard input is closed")
}

// resolve sets the fields that depend on which flags are given.
func (cmd *runCommand) resolve(fl *pflag.FlagSet) {
	if !fl.Changed("bind") {
		cmd.bind = "" // the loopback address of this machine, which may be IPv6-only
	}
	if fl.Changed("expect-for") {
		cmd.expectFor = cmp.Or(cmd.expectFor, expectFor)
	} else {
		cmd.expectFor = 0 // wait for --join without a limit
	}
	cmd.emptyJoin = fl.Changed("join") && len(cmd.join) == 0
	cmd.named, cmd.logFormatSet = fl.Changed("name"), fl.Changed("log-format")
	cmd.sharedSet = fl.Changed("shared")
	if !cmd.supervised {
		cmd.slurm = slurm.Read(cmd.getenv)
	}
}

// expectFor is the default of --expect-for.
const expectFor = 10 * time.Second

const (
	minNodesUsage  = "minimum `number` of nodes; training pauses with fewer (default the job's min_nodes)"
	noStandbyUsage = "train on all nodes even if fewer would be faster; by default, stragglers go on standby"
	forkUsage      = "start a new run from the weights and optimizer state of a checkpoint, or of the latest one in a run `directory`"
)

// check checks the flags that need no job.
func (cmd *runCommand) check() error {
	if cmd.shared && (cmd.listen || len(cmd.join) > 0) {
		return usage("--shared cannot be combined with --listen or --join: the nodes find each other in the run directory")
	}
	return invalid(checkCount("--threads", cmd.threads, "the default"), checkCount("--min-nodes", cmd.minNodes, "the default"),
		checkCount("--expect", cmd.expect, "the default"), cmd.end.check())
}

func (cmd *runCommand) run(ctx context.Context, path string) (err error) {
	if err := cmd.check(); err != nil {
		return err
	}
	j, err := loadJob(path)
	if err != nil {
		return err
	}
	cmd.jobFile = path
	ctx, stop := cmd.untilStopped(ctx, cmd.supervised)
	defer stop()
	cmd.followAllocation()
	if usual := string(rundir.ForJob(j.Name)); cmd.shares(usual) {
		defer func() { cmd.group.leave(err) }()
		if err := cmd.share(ctx, usual, path); err != nil {
			return err
		}
	}
	return (&node{runCommand: *cmd, job: j}).train(ctx)
}

// endFlags control how a node exits.
type endFlags struct {
	after    string // afterExit or afterStay
	leftCode int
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
	c := f.leftCode
	return cmp.Or(field.Check(f.after == afterExit || f.after == afterStay, "--after-end", f.after, "%s or %s", afterExit, afterStay),
		field.Check(c == codeDone || c > codeExpelled && c <= lastFreeCode, "--left-code", c, "0, or %d to %d: other codes are reserved", codeExpelled+1, lastFreeCode))
}

// exit gives the error of a node that was asked to stop before the end its exit code. Without --left-code, a node that left has
// none.
func (f *endFlags) exit(err error) error {
	switch {
	case f.leftCode != codeDone && (errors.Is(err, errLeft) || errors.Is(err, errInterrupted)):
		return exit(f.leftCode, err)
	case errors.Is(err, errLeft):
		return nil
	}
	return err
}
